//! Counts what happens to messages, in their queue's ledger and in the broker's totals.

use tanda_model::ids::QueueIndex;
use tanda_model::stats::expired_queues::ExpiredQueue;
use tanda_model::{DepartureReason, PublishError, PublishResult};

use super::QueueStore;
use super::accounting::Accounting;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::record::ledger;
use crate::state::messages::MessageChange;
use crate::state::queue::ledger::LedgerChange;

/// The ledgers that one pass writes.
const WRITES_MAX: usize = 1024;

/// The leader's access to the ledgers. The replicated state counts the arrivals by itself.
#[derive(derive_more::Constructor)]
pub(crate) struct Ledgers<'a> {
    store: &'a mut QueueStore,
}

impl Ledgers<'_> {
    pub(super) fn on_departed(&mut self, index: QueueIndex, reason: DepartureReason, count: usize) {
        self.store
            .metrics
            .totals
            .add_departures(reason, count as u64);
        self.apply(index, LedgerChange::Departed(Some(reason), count as u64));
    }

    /// Counts a rejected publish that was dead-lettered at once, like one that had to be stored.
    pub(crate) fn on_passed_through(&mut self, index: QueueIndex, reason: DepartureReason) {
        self.store.metrics.totals.add_departures(reason, 1);
        self.apply_unlogged(index, LedgerChange::Arrived(1));
        self.apply_unlogged(index, LedgerChange::Departed(Some(reason), 1));
    }

    /// Counts a publish to one queue if it was refused or is a duplicate.
    #[inline]
    pub(crate) fn on_publish(
        &mut self,
        index: QueueIndex,
        result: &Result<PublishResult, PublishError>,
    ) {
        match result {
            Ok(PublishResult::Duplicate(_)) => self.on_duplicate(index),
            Ok(_) => {}
            Err(error) => self.on_refused(&[index], 1, *error),
        }
    }

    /// Counts publishes that each of these queues has refused.
    #[cold]
    pub(crate) fn on_refused(&mut self, queues: &[QueueIndex], count: usize, error: PublishError) {
        for index in queues {
            let (queue, now) = (
                self.store.state.queues.at_mut(*index),
                self.store.metrics.now,
            );
            Activity::on_refused(queue, now, error);
            Accounting::new(self.store).count_queue(*index);
            self.store.metrics.totals.refused += count as u64;
            self.apply_unlogged(*index, LedgerChange::Refused(count as u64));
        }
    }

    #[cold]
    pub(crate) fn on_duplicate(&mut self, index: QueueIndex) {
        self.store.metrics.totals.duplicates += 1;
        self.apply_unlogged(index, LedgerChange::Duplicate);
    }

    /// Counts the messages of a queue that is being deleted, apart from its dead letters, which
    /// may still be sent. Call before its subscriptions end.
    pub(crate) fn on_queue_deleted(&mut self, cx: &Cx<'_>, index: QueueIndex) {
        let queue = self.store.queue(index);
        let messages = queue.messages() - queue.pending_dead_letters.len() as u64;
        // Otherwise they are the spare copies of a move.
        if messages == 0 || !queue.placement().is_here() {
            return;
        }
        let mut reason = DepartureReason::QueueDeleted;
        if queue.unused_until().is_some_and(|at| at <= cx.now) {
            reason = DepartureReason::QueueExpired;
            let expired = ExpiredQueue {
                vhost: self.store.lookup().vhost_text(queue.identity().vhost),
                name: queue.identity().name.clone(),
                messages,
            };
            self.store.dead_letter_reports.expired_queues.add(expired);
        }
        self.store.metrics.totals.add_departures(reason, messages);
    }

    /// Schedules the record of a ledger that replay could not derive from the other records.
    pub(crate) fn write_later(&mut self, index: QueueIndex) {
        let queue = self.store.queue(index);
        if !queue.is_transient() || self.store.config.is_replicated {
            let id = queue.identity().id;
            self.store.agenda.ledgers.insert(id, self.store.metrics.now);
        }
    }

    /// Writes some of the records that are due.
    pub(crate) fn write_due(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..WRITES_MAX {
            let Some(id) = self.store.agenda.ledgers.pop_due(cx.now) else {
                break;
            };
            let queue = self.store.index_of(id).map(|it| self.store.queue(it));
            let Some(queue) = queue.filter(|it| it.is_listed()) else {
                continue;
            };
            // Refused publishes must not use up the disk space that acknowledgements need.
            if self.store.space.is_full && !self.store.space.lacks_only_memory {
                self.store.agenda.ledgers.insert(id, cx.now);
            } else {
                cx.journal
                    .append(&ledger::encode(queue.ledger(), id, cx.now));
            }
        }
    }

    fn apply_unlogged(&mut self, index: QueueIndex, change: LedgerChange) {
        self.apply(index, change);
        self.write_later(index);
        Accounting::new(self.store).count_queue(index);
    }

    #[inline(always)]
    fn apply(&mut self, index: QueueIndex, change: LedgerChange) {
        self.store.apply(index, MessageChange::Counted(change));
    }
}
