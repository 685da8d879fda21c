//! Writes the leases and throttle charges of one turn, and decides what its deliveries wait for.

use tanda_model::ids::QueueIndex;
use tanda_model::{DepartureReason, Lsn, Millis, Ordering};

use crate::leader::consumers::turn::PassScratch;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::store::dedup_keys::{DedupKeys, KeyFate};
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::store::messages::Messages;
use crate::leader::throttle::above_limit::AboveLimit;
use crate::record::lease::LoggedLease;

/// Logs what a turn has delivered.
#[derive(derive_more::Constructor)]
pub(crate) struct TurnLog<'a> {
    core: &'a mut LeaderCore,
}

impl TurnLog<'_> {
    /// Logs the turn's throttle charges and leases. Returns the log position its deliveries wait
    /// for.
    pub(super) fn write_leases(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        pass: &mut PassScratch,
    ) -> Lsn {
        pass.cached = 0..0;
        let charged = !pass.throttle.charged.is_empty();
        if charged {
            // Fast queues too: a crash must not allow deliveries beyond the limits.
            let permits = core::mem::take(&mut pass.throttle.permits);
            self.core.throttles.write_charges(
                &mut cx.writer(self.core.store.record_mut()),
                &mut pass.throttle.charged,
                permits,
            );
            self.core.queue_mut(index).last_lsn = cx.journal.end();
        }
        let queue = self.core.store.queue(index);
        let fast = queue.is_fast();
        if !pass.gone.is_empty() {
            if fast && queue.remembers_deliveries() {
                LeaseLog::new(self.core).journal_removed(cx, index, &pass.gone);
            }
            Messages::new(self.core).remove_all(
                cx,
                index,
                &pass.gone,
                DepartureReason::DeliveredNoAck,
            );
            pass.gone.clear();
        }
        if !pass.cancelled.is_empty() {
            let slots = core::mem::take(&mut pass.cancelled);
            DedupKeys(self.core).cancel_messages(cx, index, &slots, KeyFate::Forget);
        }
        if !pass.throttle.above_limit.is_empty() {
            AboveLimit::dead_letter(self.core, cx, index, &mut pass.throttle);
        }
        let queue = self.core.store.queue(index);
        if !queue.remembers_deliveries() {
            pass.positions.clear();
            pass.untimed.clear();
            pass.custom_leases.clear();
        }
        let before = queue.last_lsn;
        self.write_leased(cx, index, pass);
        let queue = self.core.store.queue_mut(index);
        if !fast {
            return queue.last_lsn;
        }
        // Nothing waits for a fast queue's lease records.
        queue.last_lsn = before;
        if queue.settings().ordering == Ordering::None && !charged {
            queue.stored_lsn
        } else {
            // A group's next message may be sent only once its predecessor's removal is durable.
            queue.last_lsn
        }
    }

    fn write_leased(&mut self, cx: &mut Cx<'_>, index: QueueIndex, pass: &mut PassScratch) {
        let timed_end = cx.now.after_ms(self.core.queue(index).settings().lease_ms);
        self.write(
            cx,
            index,
            LoggedLease::until(timed_end),
            &mut pass.positions,
        );
        self.write(
            cx,
            index,
            LoggedLease::until(Millis::NEVER),
            &mut pass.untimed,
        );
        pass.custom_leases.sort_unstable();
        for run in pass.custom_leases.chunk_by(|a, b| a.0 == b.0) {
            pass.positions.extend(run.iter().map(|it| it.1));
            if let Some((lease, _)) = run.first() {
                self.write(cx, index, *lease, &mut pass.positions);
            }
        }
        pass.custom_leases.clear();
    }

    /// Logs that the messages at `positions` have this lease, and empties that list.
    fn write(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lease: LoggedLease,
        positions: &mut Vec<u64>,
    ) {
        if positions.is_empty() {
            return;
        }
        positions.sort_unstable();
        LeaseLog::new(self.core).put_leased(cx, index, lease, positions);
        positions.clear();
        let end = self.core.append(cx);
        if self.core.queue(index).is_fast() {
            cx.journal.journal_deliveries(self.core.record());
        }
        self.core.queue_mut(index).last_lsn = end;
    }
}
