//! Applies one ack, nack, reject or extension to its lease.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::manage::monitor::Counter;
use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{
    DeadLetterReason, DepartureReason, Millis, SettleItem, SettleResult, Settlement,
};

use super::requeues::Requeues;
use super::results::Results;
use super::settled_lease;
use crate::leader::classify::Classifier;
use crate::leader::classify::causes::Causes;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::Activity;
use crate::leader::inspect::activity::failures::FailureWatch;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::inspect::activity::tally::JobEnd;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::queue::leases::{Holder, LEASE_MS_MAX, Lease};
use crate::leader::queue::tenants::TenantGate;
use crate::leader::queue::tenants::cooldown::Outcome;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::lease_log::{LeaseLog, Timed};
use crate::leader::store::messages::{Messages, Move, Retry};
use crate::leader::store::recorder::Recorder;
use crate::leader::x_death::death::Reason;
use crate::record::{Kind, MoveReason};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Slot;

/// Settlements of one queue, written as one record of each kind.
#[derive(Debug, Default)]
pub(crate) struct SettleScratch {
    pub(super) acked: Vec<Slot>,
    /// Acknowledged jobs that are not in `acked`, because they have a result.
    pub(super) results: Results,
    /// No-ack deliveries that their session has sent.
    sent: Vec<Slot>,
    /// Rejected messages of a queue without a dead-letter target.
    dropped: Vec<Slot>,
    dead: Vec<Slot>,
    pub(crate) causes: Causes,
    /// Messages over the delivery limit.
    pub(super) spent: Vec<Slot>,
    pub(super) requeues: Requeues,
    extended: Timed,
    /// Messages whose delivery is not counted.
    uncounted: Vec<u64>,
    /// Whether any message was requeued.
    pub(crate) any_requeued: bool,
}

impl SettleScratch {
    /// Records a failure with its retry time. A transient message has no position and is not
    /// logged.
    pub(crate) fn push_failed(&mut self, position: Option<u64>, due: Millis) {
        self.requeues.failed.push(position, due);
    }

    /// Records a message that is over the delivery limit, with its consumer's error.
    fn push_spent(&mut self, queue: &Queue, slot: Slot, settlement: Settlement, data: &[u8]) {
        self.spent.push(slot);
        let error = settlement.error(data);
        if matches!(settlement, Settlement::Fail { .. })
            && !error.is_empty()
            && (queue.settings().has_dead_letter_target() || notifies(queue, slot))
        {
            self.causes
                .push(slot, DeadLetterReason::DeliveryLimit, error);
        }
    }
}

/// Ends leases, and collects the changes in a [`SettleScratch`] until they are logged.
#[derive(derive_more::Constructor)]
pub(crate) struct LeaseOutcomes<'a> {
    core: &'a mut LeaderCore,
}

impl LeaseOutcomes<'_> {
    #[expect(clippy::too_many_lines, reason = "one arm for each settlement")]
    pub(crate) fn settle_one(
        &mut self,
        now: Millis,
        index: QueueIndex,
        (item, end): (&SettleItem, Option<JobEnd>),
        data: &[u8],
        scratch: &mut SettleScratch,
    ) -> SettleResult {
        let mut queue = self.core.store.queue_mut(index);
        let lease = settled_lease(queue, item)
            .inspect_err(|_| self.core.consumers.cancelled.on_settled(item))?;
        let (slot, position) = (lease.slot, queue.logged_position(lease.slot));
        if let Some(end) = end.filter(|_| lease.holder != Holder::NO_ACK) {
            Jobs::on_end(queue, now, lease, end);
        }
        if !is_routine_ack(queue, slot, item.settlement) {
            Self::watch_failures(queue, now, lease, item.settlement, data);
            self.record(index, lease, item.settlement, data);
            queue = self.core.store.queue_mut(index);
        }
        if queue.tenants.is_some() || matches!(item.settlement, Settlement::Postpone { .. }) {
            if let Some(tenants) = queue.tenants.as_mut().filter(|_| end.is_some()) {
                tenants.on_finish(slot);
            }
            self.count_for_cooldown(now, index, lease, Outcome::of(item.settlement, data));
            queue = self.core.store.queue_mut(index);
        }
        let cause = RequeueCause::of(item.settlement);
        match item.settlement {
            Settlement::Oversized { .. } | Settlement::Release => {
                if let Settlement::Oversized { frame_limit, .. } = item.settlement {
                    // The lease is counted in the lane that the message now leaves.
                    queue.end_lease(item.id);
                    (queue.lanes).set_oversized(&mut queue.state, slot, frame_limit);
                }
                Messages::new(self.core).requeue(index, slot, LeaseChange::Returned);
                scratch.uncounted.extend(position);
                scratch.any_requeued = true;
            }
            Settlement::Ack if lease.holder == Holder::NO_ACK => {
                queue.end_lease(item.id);
                JobTypes::on_sent(queue, now, slot);
                scratch.sent.push(slot);
            }
            Settlement::Ack | Settlement::Complete { .. } => {
                // Remove the lease now, so that a repeated id in the batch is not found.
                queue.end_lease(item.id);
                scratch.acked.push(slot);
                self.core.count(index, Counter::Ack, 1);
            }
            Settlement::Requeue
            | Settlement::RejectAndRequeue
            | Settlement::Nack { .. }
            | Settlement::Fail { .. }
                if RetryRules(queue).is_over_delivery_limit(slot, cause) =>
            {
                queue.end_lease(item.id);
                scratch.push_spent(queue, slot, item.settlement, data);
            }
            Settlement::Fail { retry_after_ms, .. } => {
                let retry = Retry {
                    now,
                    delay_ms: retry_after_ms.or_else(|| lease.is_reclaim().then_some(0)),
                    has_own_limit: item.settlement.has_own_limit(data),
                };
                self.fail(index, slot, retry, item.settlement.error(data), scratch);
            }
            Settlement::Reject | Settlement::Abandon { .. } => {
                let error = item.settlement.error(data);
                self.set_dead(index, slot, DeadLetterReason::Rejected, error, scratch)
            }
            Settlement::Unsent { .. } => {
                Messages::new(self.core).requeue(index, slot, LeaseChange::Requeued);
                scratch.requeues.ready.extend(position);
                scratch.any_requeued = true;
            }
            Settlement::Requeue | Settlement::RejectAndRequeue | Settlement::Nack { .. } => {
                (scratch.requeues).requeue(self.core, now, index, slot, cause);
                scratch.any_requeued = true;
            }
            Settlement::Postpone { delay_ms, .. } => {
                (scratch.requeues).postpone(self.core, now, (index, slot), delay_ms);
                scratch.any_requeued = true;
            }
            Settlement::Extend { by_ms } | Settlement::Progress { by_ms, .. } => {
                let expires_at = now.after_ms(by_ms.min(LEASE_MS_MAX));
                if let Some(tenants) = &mut queue.tenants {
                    tenants.on_extend(slot, now);
                }
                self.extend(index, lease, expires_at, scratch);
                return Ok(expires_at);
            }
            Settlement::Refused(_) => {}
        }
        if lease.consumer != 0 {
            self.core.flow().on_settled(lease.consumer, slot);
        }
        Ok(Millis(0))
    }

    #[cold]
    fn watch_failures(
        queue: &mut Queue,
        now: Millis,
        lease: Lease,
        settlement: Settlement,
        data: &[u8],
    ) {
        if lease.holder == Holder::NO_ACK || matches!(settlement, Settlement::Ack) {
            return;
        }
        if let Some(end) = JobEnd::of(settlement) {
            FailureWatch::on_answer(queue, now, lease.slot, end, settlement.error(data));
        } else if matches!(settlement, Settlement::Requeue)
            && RetryRules(queue).uses_attempt(RequeueCause::of(settlement))
        {
            Jobs::on_unanswered(queue, now, lease, b"the worker requeued the job");
        }
    }

    /// Call before the lease ends.
    #[inline(never)]
    pub(super) fn count_for_cooldown(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lease: Lease,
        outcome: Option<Outcome<'_>>,
    ) {
        if let Some(outcome) = outcome {
            TenantGate(self.core.queue_mut(index)).on_outcome(now, lease, outcome);
        }
    }

    /// Notes a settlement in the message's history, and its holder against late settlements.
    #[cold]
    pub(super) fn record(
        &mut self,
        index: QueueIndex,
        lease: Lease,
        settlement: Settlement,
        data: &[u8],
    ) {
        let queue = self.core.store.queue(index);
        if !matches!(settlement, Settlement::Ack | Settlement::Extend { .. }) {
            self.core
                .consumers
                .holders
                .on_ended(queue, queue.entries.at(lease.slot).id, lease);
        }
        let kind = match settlement {
            Settlement::Ack | Settlement::Complete { .. } => EventKind::Acked,
            Settlement::Fail { .. } | Settlement::Nack { .. } | Settlement::RejectAndRequeue => {
                EventKind::Nacked
            }
            Settlement::Reject | Settlement::Abandon { .. } => EventKind::Rejected,
            Settlement::Requeue | Settlement::Release => EventKind::Returned,
            Settlement::Postpone { .. } => EventKind::Postponed,
            Settlement::Unsent { .. }
            | Settlement::Oversized { .. }
            | Settlement::Extend { .. }
            | Settlement::Progress { .. }
            | Settlement::Refused(_) => return,
        };
        let consumer = self.core.consumers.identify(lease.consumer);
        Recorder::new(self.core, index).record_by(
            lease.slot,
            kind,
            consumer,
            settlement.error(data),
        );
    }

    /// Retries a failed delivery, or dead-letters the message after its last attempt.
    fn fail(
        &mut self,
        index: QueueIndex,
        slot: Slot,
        retry: Retry,
        error: &[u8],
        scratch: &mut SettleScratch,
    ) {
        let position = self.core.queue(index).logged_position(slot);
        let Some(due) = Messages::new(self.core).fail(index, slot, retry) else {
            return self.set_dead(index, slot, DeadLetterReason::MaxAttempts, error, scratch);
        };
        scratch.push_failed(position, due);
        scratch.any_requeued = true;
    }

    /// A lease that lasts as long as its connection stays as it is.
    fn extend(
        &mut self,
        index: QueueIndex,
        lease: Lease,
        until: Millis,
        scratch: &mut SettleScratch,
    ) {
        if lease.expires_at != Millis::NEVER {
            let (queue, slot) = (self.core.queue_mut(index), lease.slot);
            scratch.extended.push(queue.logged_position(slot), until);
            let id = queue.entries.at(slot).id;
            queue.leases.extend(id, lease, until);
            self.core
                .change_lease(index, slot, LeaseChange::Extended(until));
        }
    }

    /// Ends a message's lease, if it has one, and sends the message to the dead-letter queue or
    /// exchange, or drops it if there is neither.
    pub(crate) fn set_dead(
        &mut self,
        index: QueueIndex,
        slot: Slot,
        reason: DeadLetterReason,
        error: &[u8],
        scratch: &mut SettleScratch,
    ) {
        let queue = self.core.queue_mut(index);
        queue.end_lease(queue.state.entries.at(slot).id);
        if !queue.settings().has_dead_letter_target() {
            if notifies(queue, slot) {
                scratch.causes.push(slot, reason, error);
            }
            Recorder::new(self.core, index).record(&[slot], EventKind::Dropped(reason));
            return scratch.dropped.push(slot);
        }
        // `x-death` says all about a rejection without an error.
        if queue.settings().moves_dead_letters()
            || reason != DeadLetterReason::Rejected
            || !error.is_empty()
        {
            scratch.causes.push(slot, reason, error);
        }
        scratch.dead.push(slot);
        JobTypes::on_failed_for_good(self.core.queue_mut(index), slot);
        Accounting::new(self.core).on_dead_letters(index, reason, 1);
        Recorder::new(self.core, index).record(&[slot], EventKind::DeadLettered(reason));
    }

    pub(crate) fn finish_settle(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        scratch: &mut SettleScratch,
    ) {
        // Extensions go first: a message may be extended and then settled, but not the reverse.
        if !self.core.queue(index).is_fast() {
            LeaseLog::new(self.core).write_timed(cx, index, Kind::Extended, &mut scratch.extended);
        }
        scratch.extended = Timed::default();
        Classifier::new(self.core).store_causes(cx, index, &mut scratch.causes);
        scratch.results.write(cx, self.core, index);
        for (slots, reason) in [
            (&mut scratch.acked, DepartureReason::Acknowledged),
            (&mut scratch.sent, DepartureReason::DeliveredNoAck),
            (&mut scratch.dropped, DepartureReason::DroppedRejected),
        ] {
            if !slots.is_empty() {
                Messages::new(self.core).remove_all(cx, index, slots, reason);
                slots.clear();
            }
        }
        if !scratch.dead.is_empty() && self.core.lookup().open_partner(index).is_none() {
            Messages::new(self.core).set_aside(index, &scratch.dead, Reason::Rejected);
            scratch.dead.clear();
        }
        Messages::new(self.core).dead_letter_messages(
            cx,
            index,
            &scratch.spent,
            Reason::DeliveryLimit,
        );
        scratch.spent.clear();
        scratch.requeues.write(self.core, cx, index);
        LeaseLog::new(self.core).write_returned(cx, index, &mut scratch.uncounted);
        if let Some(to) = self.core.dead_letters_of(index)
            && !scratch.dead.is_empty()
        {
            let how = Move {
                from: index,
                to,
                reason: MoveReason::DeadLetter,
            };
            Messages::new(self.core).move_all(
                cx,
                how,
                &scratch.dead,
                DepartureReason::DeadLetteredRejected,
            );
            scratch.dead.clear();
        }
        scratch.requeues.write_postponements(self.core, cx, index);
    }
}

/// Whether a notice will read the cause from the message's content.
fn notifies(queue: &Queue, slot: Slot) -> bool {
    let table = queue.reports.as_ref();
    let row = table.and_then(|it| it.of_job(queue.entries.at(slot).id));
    row.is_some_and(|it| it.notifies)
}

/// Whether a first delivery succeeds, which a history of failures omits.
#[inline(always)]
fn is_routine_ack(queue: &Queue, slot: Slot, settlement: Settlement) -> bool {
    let entry = queue.entries.at(slot);
    matches!(settlement, Settlement::Ack)
        && entry.deliveries <= 1
        && entry.redrives == 0
        && !Recorder::may_record_all(queue)
        // A postponement undoes its delivery.
        && Activity::rare(queue).postponed == 0
}
