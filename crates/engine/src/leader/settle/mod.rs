//! Handles settlements: ack, nack, reject, requeue and lease extension.

mod requeues;
mod returns;
mod unsubscribe;

use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;

use self::requeues::Requeues;
use crate::leader::classify::causes::Causes;
use crate::leader::context::Cx;
use crate::leader::deferred::{PendingItem, ReplyBuilder};
use crate::leader::queue::Queue;
use crate::leader::queue::hooks::Failing;
use crate::leader::queue::leases::{Holder, LEASE_MS_MAX, Lease};
use crate::leader::queue::retry::RetryRules;
use crate::leader::store::lease_log::Timed;
use crate::leader::store::messages::{Move, Retry};
use crate::leader::x_death::death::Reason;
use crate::manage::monitor::Counter;
use crate::record::{Kind, MoveReason, POSITIONS_MAX};
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Slot;
use crate::{
    DeadLetterReason, Engine, FailureReason, Lsn, Millis, Ordering, ReplyTo, SettleBatch,
    SettleError, SettleItem, SettleResult, Settlement,
};

/// Settlements of one queue, written as one record of each kind.
#[derive(Debug, Default)]
pub(crate) struct SettleScratch {
    acked: Vec<Slot>,
    dead: Vec<Slot>,
    pub(crate) causes: Causes,
    /// Rejected messages of a queue with a dead-letter exchange; `spent` holds those over the
    /// delivery limit.
    rejected: Vec<Slot>,
    spent: Vec<Slot>,
    requeues: Requeues,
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
        if let Settlement::Fail { error, .. } = settlement
            && error.len > 0
            && queue.dead_letters.is_some()
        {
            self.causes
                .push(slot, DeadLetterReason::DeliveryLimit, error.of(data));
        }
    }
}

/// The reply to a settle request, while it is built.
struct SettleReplies {
    /// `None` while some nodes cannot decode [`SettleError::Superseded`].
    sender: Option<Holder>,
    results: Vec<SettleResult>,
    answer: ReplyBuilder,
}

impl Engine {
    pub(crate) fn on_settle(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, batch: &SettleBatch) {
        let sender = self.consumers.conn(reply.conn).map(|it| it.holder);
        let mut replies = SettleReplies {
            sender: sender.filter(|_| self.config.cluster_version >= 2),
            results: Vec::with_capacity(batch.items.len()),
            answer: ReplyBuilder::new(reply),
        };
        self.pass.settle.causes.begin_step();
        let mut after = Lsn::ZERO;
        let mut rest = batch.items.as_slice();
        while let Some(first) = rest.first() {
            let same = |item: &&SettleItem| batch.is_same_queue(first.queue, item.queue);
            let run = rest.iter().take_while(same).count();
            let (items, others) = rest.split_at(run);
            let index = self.settle_queue(first, batch);
            after = after.max(self.settle_run(cx, index, items, &batch.data, &mut replies));
            rest = others;
        }
        self.scripts
            .deferred_replies
            .reply_to_settle(cx, replies.answer, replies.results, after);
    }

    pub(crate) fn missing_lease(&self, index: Option<QueueIndex>) -> SettleError {
        match self.is_elsewhere(index) {
            true => SettleError::Elsewhere,
            false => SettleError::MessageNotFound,
        }
    }

    /// Settles items of one queue and returns the log position the reply waits for.
    fn settle_run(
        &mut self,
        cx: &mut Cx<'_>,
        index: Option<QueueIndex>,
        items: &[SettleItem],
        data: &[u8],
        replies: &mut SettleReplies,
    ) -> Lsn {
        let SettleReplies {
            sender,
            results,
            answer,
        } = replies;
        let missing = self.missing_lease(index);
        let Some(index) = index.filter(|_| missing != SettleError::Elsewhere) else {
            results.extend(items.iter().map(|item| match item.settlement {
                // Do not reveal to an unauthorized client whether the queue exists.
                Settlement::Refused(error) => Err(error),
                Settlement::Ack
                | Settlement::Fail { .. }
                | Settlement::Requeue
                | Settlement::Release
                | Settlement::Unsent { .. }
                | Settlement::Oversized { .. }
                | Settlement::Reject
                | Settlement::RejectAndRequeue
                | Settlement::Nack { .. }
                | Settlement::Extend { .. } => Err(missing),
            }));
            return self.catalog_lsn;
        };
        let mut scratch = core::mem::take(&mut self.pass.settle);
        for items in items.chunks(POSITIONS_MAX) {
            for item in items {
                let (queue, holders) = (self.state.queues.at(index), &self.consumers.holders);
                if sender.is_some_and(|it| holders.is_superseded(it, queue, item)) {
                    results.push(Err(SettleError::Superseded));
                    continue;
                }
                let item = &RetryRules(queue).interpret(item);
                if let Some(lease) = self.lease_for_script(index, item) {
                    let pending_item = self.scripts.deferred_replies.defer(answer, results.len());
                    self.defer_nack_to_script(index, lease, pending_item, item, data);
                    // Placeholder until the script decides.
                    results.push(Ok(Millis(0)));
                    continue;
                }
                results.push(self.settle_one(cx.now, index, item, data, &mut scratch));
            }
            self.finish_settle(cx, index, &mut scratch);
        }
        let any_requeued = core::mem::take(&mut scratch.any_requeued);
        self.pass.settle = scratch;
        if any_requeued {
            self.trim_after_requeue(cx, index);
        }
        self.touch(index);
        let queue = self.state.queues.at(index);
        if queue.is_fast() && queue.config().ordering == Ordering::None {
            Lsn::ZERO
        } else {
            queue.last_lsn
        }
    }

    pub(crate) fn settle_one(
        &mut self,
        now: Millis,
        index: QueueIndex,
        item: &SettleItem,
        data: &[u8],
        scratch: &mut SettleScratch,
    ) -> SettleResult {
        let queue = self.state.queues.at_mut(index);
        let lease = settled_lease(queue, item)?;
        let position = queue.logged_position(lease.slot);
        if !matches!(item.settlement, Settlement::Ack | Settlement::Extend { .. }) {
            self.consumers.holders.on_ended(queue, item.id, lease);
        }
        match item.settlement {
            Settlement::Oversized { .. } | Settlement::Release => {
                if let Settlement::Oversized { frame_limit, .. } = item.settlement {
                    queue.set_oversized(lease.slot, frame_limit);
                }
                self.requeue(index, lease.slot, LeaseChange::Returned);
                scratch.uncounted.extend(position);
                scratch.any_requeued = true;
            }
            Settlement::Ack => {
                // Remove the lease now, so that a repeated id in the batch is not found.
                queue.leases.remove(item.id);
                scratch.acked.push(lease.slot);
                self.monitor.count(queue, Counter::Ack, 1);
            }
            Settlement::Requeue
            | Settlement::RejectAndRequeue
            | Settlement::Nack { .. }
            | Settlement::Fail { .. }
                if queue.is_over_delivery_limit(lease.slot) =>
            {
                queue.leases.remove(item.id);
                scratch.push_spent(queue, lease.slot, item.settlement, data);
            }
            Settlement::Fail {
                error,
                retry_after_ms,
            } => {
                let delay_ms = retry_after_ms.or_else(|| lease.is_reclaim().then_some(0));
                if let Some(due) = self.fail(index, lease.slot, Retry { now, delay_ms }) {
                    scratch.push_failed(position, due);
                    scratch.any_requeued = true;
                } else {
                    let reason = DeadLetterReason::MaxAttempts;
                    self.set_dead(index, lease.slot, reason, error.of(data), scratch);
                }
            }
            Settlement::Reject => {
                self.set_dead(index, lease.slot, DeadLetterReason::Rejected, &[], scratch)
            }
            Settlement::Unsent { .. } => {
                self.requeue(index, lease.slot, LeaseChange::Requeued);
                scratch.requeues.ready.extend(position);
                scratch.any_requeued = true;
            }
            Settlement::Requeue | Settlement::RejectAndRequeue | Settlement::Nack { .. } => {
                let cause = RequeueCause::of(item.settlement);
                (scratch.requeues).requeue(self, now, index, lease.slot, cause);
                scratch.any_requeued = true;
            }
            Settlement::Extend { by_ms } => {
                let expires_at = now.after_ms(by_ms.min(LEASE_MS_MAX));
                if lease.expires_at != Millis::NEVER {
                    queue.extend_lease(item.id, lease, expires_at);
                    self.change_lease(index, lease.slot, LeaseChange::Extended(expires_at));
                    scratch.extended.push(position, expires_at);
                }
                return Ok(expires_at);
            }
            Settlement::Refused(_) => {}
        }
        if lease.consumer != 0 {
            self.on_settled(lease.consumer, lease.slot);
        }
        Ok(Millis(0))
    }

    /// The failed lease, if `on_failure` decides what happens to it.
    fn lease_for_script(&self, index: QueueIndex, item: &SettleItem) -> Option<Lease> {
        let queue = self.state.queues.at(index);
        let fails = matches!(item.settlement, Settlement::Fail { .. });
        (fails && queue.decides_failures()).then(|| queue.lease_for(item))?
    }

    fn defer_nack_to_script(
        &mut self,
        index: QueueIndex,
        lease: Lease,
        pending_item: PendingItem,
        item: &SettleItem,
        data: &[u8],
    ) {
        let Settlement::Fail {
            error,
            retry_after_ms,
        } = item.settlement
        else {
            return;
        };
        let queue = self.state.queues.at_mut(index);
        self.consumers.holders.on_ended(queue, item.id, lease);
        let Some(hooks) = &mut queue.hooks else {
            return;
        };
        let error = hooks.keep_error(error.of(data));
        let retry_after_ms = if lease.is_reclaim() {
            retry_after_ms.or(Some(0))
        } else {
            retry_after_ms
        };
        queue.defer_failure_to_script(Failing {
            slot: lease.slot,
            id: item.id,
            reason: FailureReason::Nack,
            error,
            retry_after_ms,
            pending_item: Some(pending_item),
        });
        self.on_settled(lease.consumer, lease.slot);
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
        let queue = self.state.queues.at_mut(index);
        queue.leases.remove(queue.state.entries.at(slot).id);
        if self.state.queues.dead_letters_of(index).is_some() {
            scratch.causes.push(slot, reason, error);
            scratch.dead.push(slot);
            let queue = self.state.queues.at_mut(index);
            self.monitor.on_dead_letters(queue, reason, 1);
        } else if self.state.queues.at(index).dead_letters.is_some() {
            scratch.rejected.push(slot);
        } else {
            scratch.acked.push(slot);
        }
    }

    pub(crate) fn finish_settle(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        scratch: &mut SettleScratch,
    ) {
        // Extensions go first: a message may be extended and then settled, but not the reverse.
        if !self.state.queues.at(index).is_fast() {
            self.write_timed(cx, index, Kind::Extended, &mut scratch.extended);
        }
        scratch.extended = Timed::default();
        self.store_causes(cx, index, &mut scratch.causes);
        self.remove_all(cx, index, &scratch.acked);
        scratch.acked.clear();
        self.dead_letter_messages(cx, index, &scratch.rejected, Reason::Rejected);
        scratch.rejected.clear();
        self.dead_letter_messages(cx, index, &scratch.spent, Reason::DeliveryLimit);
        scratch.spent.clear();
        scratch.requeues.write(self, cx, index);
        self.write_returned(cx, index, &mut scratch.uncounted);
        if let Some(to) = self.state.queues.dead_letters_of(index)
            && !scratch.dead.is_empty()
        {
            let how = Move {
                from: index,
                to,
                reason: MoveReason::DeadLetter,
            };
            self.move_all(cx, how, &scratch.dead);
            scratch.dead.clear();
        }
    }

    /// Fails at most `budget` expired leases. Reclaim-grace leases end without counting a failure.
    pub(crate) fn expire_leases(&mut self, cx: &mut Cx<'_>, index: QueueIndex, budget: usize) {
        let mut scratch = core::mem::take(&mut self.pass.settle);
        scratch.causes.begin_step();
        let mut any_requeued = false;
        for _ in 0..budget {
            let queue = self.state.queues.at_mut(index);
            let Some(slot) = queue.leases.pop_ended(&queue.state.entries, cx.now) else {
                break;
            };
            let (id, position) = (queue.entries.at(slot).id, queue.logged_position(slot));
            let Some(lease) = queue.leases.find(id) else {
                continue;
            };
            if lease.is_reclaim() && !self.config.is_replicated {
                queue.requeue(slot, None);
                continue;
            }
            if lease.is_reclaim() && !queue.is_over_delivery_limit(slot) {
                (scratch.requeues).requeue(self, cx.now, index, slot, RequeueCause::Failed);
                any_requeued = true;
                continue;
            }
            self.consumers.on_lease_ended(lease.consumer);
            self.consumers.holders.on_ended(queue, id, lease);
            if queue.decides_failures() && !lease.is_reclaim() {
                queue.defer_failure_to_script(Failing {
                    slot,
                    id,
                    reason: FailureReason::LeaseExpired,
                    error: bytes::Bytes::new(),
                    retry_after_ms: None,
                    pending_item: None,
                });
                continue;
            }
            if queue.is_over_delivery_limit(slot) {
                queue.leases.remove(id);
                scratch.spent.push(slot);
                continue;
            }
            let (now, delay_ms) = (cx.now, None);
            match self.fail(index, slot, Retry { now, delay_ms }) {
                Some(due) => {
                    scratch.push_failed(position, due);
                    any_requeued = true;
                }
                None => {
                    let reason = DeadLetterReason::LeaseExpired;
                    self.set_dead(index, slot, reason, &[], &mut scratch);
                }
            }
        }
        self.finish_settle(cx, index, &mut scratch);
        self.pass.settle = scratch;
        if any_requeued {
            self.trim_after_requeue(cx, index);
        }
    }
}

/// The lease that `item` settles. A settlement that names a delivery does not match a later one.
#[inline]
fn settled_lease(queue: &Queue, item: &SettleItem) -> Result<Lease, SettleError> {
    if let Settlement::Refused(error) = item.settlement {
        return Err(error);
    }
    let named = item.settlement.of_lease();
    queue
        .lease_for(item)
        .filter(|lease| named.is_none_or(|it| queue.is_delivery(*lease, it)))
        .ok_or(SettleError::MessageNotFound)
}
