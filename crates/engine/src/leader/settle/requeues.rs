//! Requeues messages, with a delay if their queue sets one, and logs them together.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;

use crate::leader::context::Cx;
use crate::leader::inspect::activity::timing::TimingWatch;
use crate::leader::queue::leases::LEASE_MS_MAX;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::store::QueueStore;
use crate::leader::store::lease_log::{LeaseLog, Timed};
use crate::record::Kind;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{NIL, Slot};

/// The requeues of one queue that are applied and not yet logged.
#[derive(Debug, Default)]
pub(super) struct Requeues {
    pub(super) failed: Timed,
    postponed: Timed,
    /// Postponed, without counting the delivery.
    uncounted: Timed,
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
        let delay_ms = RetryRules(queue).delayed_retry_ms(cause, queue.entries.at(slot).failures);
        self.requeue_after(store, now, (index, slot), cause, delay_ms);
    }

    /// Like [`Self::requeue`], for a consumer that has ended.
    pub(super) fn take_back(
        &mut self,
        store: &mut QueueStore,
        now: Millis,
        index: QueueIndex,
        slot: Slot,
        cause: RequeueCause,
    ) {
        let (queue, rules) = (store.queue(index), RetryRules(store.queue(index)));
        let delay_ms = rules.delayed_retry_ms(cause, queue.entries.at(slot).failures);
        let delay_ms = delay_ms.or_else(|| rules.separation_ms(slot));
        self.requeue_after(store, now, (index, slot), cause, delay_ms);
    }

    fn requeue_after(
        &mut self,
        store: &mut QueueStore,
        now: Millis,
        (index, slot): (QueueIndex, Slot),
        cause: RequeueCause,
        delay_ms: Option<u64>,
    ) {
        let queue = store.queue(index);
        let position = queue.logged_position(slot);
        let due = delay_ms.map(|ms| now.after_ms(ms));
        let is_failure = RetryRules(queue).uses_attempt(cause);
        let change = match due {
            None if !is_failure => {
                self.ready.extend(position);
                LeaseChange::Requeued
            }
            Some(due) if !is_failure => {
                self.postponed.push(position, due);
                LeaseChange::ConsumerDelay(due)
            }
            _ => {
                self.failed.push(position, due.unwrap_or(now));
                LeaseChange::Failed(due.unwrap_or(now))
            }
        };
        store.change_lease(index, slot, change);
        let queue = store.queue_mut(index);
        queue.requeue(slot, due);
        if due.is_some() {
            RetryRules::advance_jitter(queue, now);
        }
    }

    /// Ends a lease as if it had never begun, and delays the message.
    pub(super) fn postpone(
        &mut self,
        store: &mut QueueStore,
        now: Millis,
        (index, slot): (QueueIndex, Slot),
        delay_ms: u64,
    ) {
        let due = now.after_ms(delay_ms.min(LEASE_MS_MAX));
        store.change_lease(index, slot, LeaseChange::Returned);
        store.change_lease(index, slot, LeaseChange::ConsumerDelay(due));
        let queue = store.queue_mut(index);
        self.uncounted.push(queue.logged_position(slot), due);
        queue.requeue(slot, Some(due));
        let entry = queue.state.entries.at(slot);
        if queue.settings().debounce.is_some() && entry.group != NIL {
            queue.groups.bursts.on_postponed(entry);
        }
        TimingWatch::on_postponed(queue, now, slot);
    }

    /// `Returned` clears the due time, so it goes first, and a crash must not keep it alone.
    pub(super) fn write_postponements(
        &mut self,
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        index: QueueIndex,
    ) {
        if !self.uncounted.positions().is_empty() {
            store.atomically(cx, &[index], |store, cx| {
                LeaseLog::new(store).write_returned(
                    cx,
                    index,
                    &mut self.uncounted.positions().to_vec(),
                );
                LeaseLog::new(store).write_timed(
                    cx,
                    index,
                    Kind::ConsumerDelay,
                    &mut self.uncounted,
                );
            });
        }
    }

    pub(super) fn write(&mut self, store: &mut QueueStore, cx: &mut Cx<'_>, index: QueueIndex) {
        LeaseLog::new(store).write_timed(cx, index, Kind::Failed, &mut self.failed);
        LeaseLog::new(store).write_timed(cx, index, Kind::ConsumerDelay, &mut self.postponed);
        LeaseLog::new(store).write_requeued(cx, index, &mut self.ready);
    }
}
