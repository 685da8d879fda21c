//! Requeues messages, with a delay if their queue sets one, and logs them together.

use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{Feature, Millis};

use crate::leader::context::Cx;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::store::QueueStore;
use crate::leader::store::lease_log::{LeaseLog, Timed};
use crate::record::Kind;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Slot;

/// The requeues of one queue that are applied and not yet logged.
#[derive(Debug, Default)]
pub(super) struct Requeues {
    pub(super) failed: Timed,
    postponed: Timed,
    pub(super) ready: Vec<u64>,
}

impl Requeues {
    /// Ends a lease. The message is ready at once, unless the queue's delayed retry applies.
    pub(super) fn requeue(
        &mut self,
        store: &mut QueueStore,
        now: Millis,
        index: QueueIndex,
        slot: Slot,
        cause: RequeueCause,
    ) {
        let queue = store.queue(index);
        let position = queue.logged_position(slot);
        let retry = RetryRules(queue).delayed_retry();
        let delay_ms = retry.and_then(|it| it.delay_ms(cause, queue.entries.at(slot).failures));
        let due = delay_ms.map(|ms| now.after_ms(ms));
        // A failure lengthens the later delays, even if it has none itself.
        let counts_failures = retry.is_some() || queue.settings().counts_only_failures;
        let is_failure = counts_failures && cause == RequeueCause::Failed;
        let change = match due {
            None if !is_failure => {
                self.ready.extend(position);
                LeaseChange::Requeued
            }
            Some(due) if !is_failure && store.config().supports(Feature::ExtendedSettlements) => {
                self.postponed.push(position, due);
                LeaseChange::Postponed(due)
            }
            _ => {
                self.failed.push(position, due.unwrap_or(now));
                LeaseChange::Failed(due.unwrap_or(now))
            }
        };
        store.change_lease(index, slot, change);
        store.queue_mut(index).requeue(slot, due);
    }

    pub(super) fn write(&mut self, store: &mut QueueStore, cx: &mut Cx<'_>, index: QueueIndex) {
        LeaseLog::new(store).write_timed(cx, index, Kind::Failed, &mut self.failed);
        LeaseLog::new(store).write_timed(cx, index, Kind::Postponed, &mut self.postponed);
        LeaseLog::new(store).write_requeued(cx, index, &mut self.ready);
    }
}
