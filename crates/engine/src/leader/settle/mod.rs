//! Handles settlements: ack, nack, reject, requeue and lease extension.

pub(crate) mod late;
pub(crate) mod outcome;
mod requeues;
mod results;
pub(crate) mod resume;
pub(crate) mod returns;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::manage::reports::ValueKind;
use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{
    DeadLetterReason, FailureReason, Lsn, MessageId, Millis, Ordering, ReplyTo, SettleBatch,
    SettleError, SettleItem, SettleResult, Settlement,
};

use self::outcome::{LeaseOutcomes, SettleScratch};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::{DeferredReplies, PendingItem, ReplyBuilder};
use crate::leader::delivery::trim::Trimmer;
use crate::leader::inspect::activity::failures::FailureWatch;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::inspect::activity::tally::JobEnd;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::queue::leases::{Holder, Lease};
use crate::leader::queue::scripts::hooks::Failing;
use crate::leader::queue::tenants::cooldown::Outcome;
use crate::leader::store::access::QueueParts;
use crate::leader::store::messages::{Messages, Retry};
use crate::leader::store::recorder::Recorder;
use crate::leader::store::reports::ReportLog;
use crate::record::POSITIONS_MAX;

/// The reply to a settle request, while it is built.
struct SettleReplies {
    /// `None` while some nodes cannot decode [`SettleError::Superseded`].
    sender: Option<Holder>,
    results: Vec<SettleResult>,
    answer: ReplyBuilder,
}

/// Settles the leases that a client names, and those that time out.
#[derive(derive_more::Constructor)]
pub(crate) struct Settlements<'a> {
    core: &'a mut LeaderCore,
    replies: &'a mut DeferredReplies,
    settle_scratch: &'a mut SettleScratch,
}

impl Settlements<'_> {
    pub(crate) fn on_settle(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, batch: &SettleBatch) {
        let sender = self.core.consumers.conn(reply.conn).map(|it| it.holder);
        let mut replies = SettleReplies {
            sender,
            results: Vec::with_capacity(batch.items.len()),
            answer: ReplyBuilder::new(reply),
        };
        self.settle_scratch.causes.begin_step();
        let mut after = Lsn::ZERO;
        let mut rest = batch.items.as_slice();
        while let Some(first) = rest.first() {
            let same = |item: &&SettleItem| batch.is_same_queue(first.queue, item.queue);
            let run = rest.iter().take_while(same).count();
            let (items, others) = rest.split_at(run);
            let index = self.core.lookup().settle_queue(first, batch);
            if index.is_some_and(|it| self.core.lookup().is_locked_for(first, it, reply.conn)) {
                let refusals = items.iter().map(|item| {
                    if let Settlement::Refused(error) = item.settlement {
                        return Err(error);
                    }
                    Err(SettleError::MessageNotFound)
                });
                replies.results.extend(refusals);
            } else {
                after = after.max(self.settle_run(cx, index, items, &batch.data, &mut replies));
            }
            rest = others;
        }
        self.replies
            .reply_to_settle(cx, replies.answer, replies.results, after);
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
        let missing = self.core.lookup().missing_lease(index);
        let Some(index) = index.filter(|_| missing != SettleError::Elsewhere) else {
            results.extend(
                items
                    .iter()
                    .map(|item| Err(error_without_queue(item.settlement, missing))),
            );
            return self.core.catalog_lsn();
        };
        let mut scratch = core::mem::take(self.settle_scratch);
        for items in items.chunks(POSITIONS_MAX) {
            for item in items {
                let (queue, holders) = (self.core.store.queue(index), &self.core.consumers.holders);
                if sender.is_some_and(|it| holders.is_superseded(it, queue, item)) {
                    results.push(Err(SettleError::Superseded));
                    continue;
                }
                let (given, end) = (item.settlement, JobEnd::of(item.settlement));
                let item = &RetryRules(queue).interpret(item);
                let is_reported = queue.reports.is_some() && settled_lease(queue, item).is_ok();
                if is_reported && end == Some(JobEnd::Failed) {
                    ReportLog::new(self.core, index).on_failure(cx, item.id, given.error(data));
                }
                let buffers = &mut self.core.consumers.shared_buffers;
                let queues = |it| self.core.store.queues().get(it);
                if !buffers.is_empty()
                    && let Some((slot, start)) = buffers.on_settle(cx.now, queues, index, item)
                    && let Some(tenants) = &mut self.core.store.queue_mut(index).tenants
                {
                    tenants.on_late_start(slot, start);
                }
                if let Some(lease) = self.lease_for_script(index, item) {
                    let pending_item = self.replies.defer(answer, results.len());
                    self.count_failure(cx.now, index, lease, item.settlement, data);
                    self.defer_nack_to_script(index, lease, pending_item, item, data);
                    // Placeholder until the script decides.
                    results.push(Ok(Millis(0)));
                    continue;
                }
                results.push(LeaseOutcomes::new(self.core).settle_one(
                    cx.now,
                    index,
                    (item, end),
                    data,
                    &mut scratch,
                ));
                if is_reported {
                    self.take_value(cx, index, (item.id, given), data, &mut scratch);
                }
            }
            LeaseOutcomes::new(self.core).finish_settle(cx, index, &mut scratch);
        }
        let any_requeued = core::mem::take(&mut scratch.any_requeued);
        *self.settle_scratch = scratch;
        if any_requeued {
            Trimmer::new(self.core).trim_after_requeue(cx, index);
        }
        let queue = self.core.store.queue(index);
        if queue.is_fast() && queue.settings().ordering == Ordering::None {
            Lsn::ZERO
        } else {
            queue.last_lsn
        }
    }

    /// Counts a failure whose outcome a script will decide.
    fn count_failure(
        &mut self,
        now: Millis,
        index: QueueIndex,
        lease: Lease,
        settlement: Settlement,
        data: &[u8],
    ) {
        let mut outcomes = LeaseOutcomes::new(self.core);
        outcomes.record(index, lease, settlement, data);
        let outcome = Outcome::of(settlement, data);
        outcomes.count_for_cooldown(now, index, lease, outcome);
        let queue = self.core.queue_mut(index);
        Jobs::on_end(queue, now, lease, JobEnd::Failed);
        let error = settlement.error(data);
        FailureWatch::on_answer(queue, now, lease.slot, JobEnd::Failed, error);
        if let Some(tenants) = &mut queue.tenants {
            tenants.on_finish(lease.slot);
        }
    }

    /// Call after a settlement has found its lease.
    #[inline(never)]
    fn take_value(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        (id, settlement): (MessageId, Settlement),
        data: &[u8],
        scratch: &mut SettleScratch,
    ) {
        if let Settlement::Progress { value, .. } = settlement {
            ReportLog::new(self.core, index).on_progress(id, value.of(data));
        } else if let Settlement::Complete { value, is_missing } = settlement {
            let kind = match is_missing {
                true => ValueKind::NoResult,
                false => ValueKind::Result,
            };
            let (queue, value) = (self.core.queue(index), (kind, value.of(data)));
            let results = &mut scratch.results;
            // A delivery without acknowledgements is in another list.
            scratch.acked.pop_if(|slot| {
                queue.entries.at(*slot).id == id && results.push(cx, queue, *slot, value).is_some()
            });
            if results.is_full() {
                LeaseOutcomes::new(self.core).finish_settle(cx, index, scratch);
            }
        }
    }

    /// The failed lease, if `on_failure` decides what happens to it.
    fn lease_for_script(&self, index: QueueIndex, item: &SettleItem) -> Option<Lease> {
        let queue = self.core.queue(index);
        let fails = matches!(item.settlement, Settlement::Fail { .. });
        let lease = (fails && queue.decides_failures())
            .then(|| queue.leases.settled_by(&queue.state, item))?;
        lease.filter(|it| !RetryRules(queue).is_over_delivery_limit(it.slot, RequeueCause::Failed))
    }

    fn defer_nack_to_script(
        &mut self,
        index: QueueIndex,
        lease: Lease,
        pending_item: PendingItem,
        item: &SettleItem,
        data: &[u8],
    ) {
        let Settlement::Fail { retry_after_ms, .. } = item.settlement else {
            return;
        };
        let queue = self.core.queue_mut(index);

        let Some(hooks) = &mut queue.hooks else {
            return;
        };
        let error = hooks.keep_error(item.settlement.error(data));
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
            has_own_limit: item.settlement.has_own_limit(data),
            pending_item: Some(pending_item),
        });
        self.core.flow().on_settled(lease.consumer, lease.slot);
    }

    /// Fails at most `budget` expired leases. Reclaim-grace leases end without counting a failure.
    pub(crate) fn expire_leases(&mut self, cx: &mut Cx<'_>, index: QueueIndex, budget: usize) {
        let mut scratch = core::mem::take(self.settle_scratch);
        scratch.causes.begin_step();
        let mut any_requeued = false;
        for _ in 0..budget {
            let QueueParts { queue, config, .. } = self.core.store.queue_parts(index);
            let Some(slot) = queue.leases.pop_ended(&queue.state.entries, cx.now) else {
                break;
            };
            let (id, position) = (queue.entries.at(slot).id, queue.logged_position(slot));
            let Some(lease) = queue.leases.find(id) else {
                continue;
            };
            if lease.is_reclaim() && !config.is_replicated {
                queue.requeue(slot, None);
                continue;
            }
            self.count_expiry(cx, index, id, lease);
            let queue = self.core.store.queue_mut(index);
            let is_spent = RetryRules(queue).is_over_delivery_limit(slot, RequeueCause::Failed);
            if lease.is_reclaim() && !is_spent {
                (scratch.requeues).requeue(self.core, cx.now, index, slot, RequeueCause::Failed);
                any_requeued = true;
                continue;
            }
            self.core.consumers.on_lease_ended(lease.consumer);
            self.core.consumers.holders.on_ended(queue, id, lease);
            if queue.decides_failures() && !lease.is_reclaim() && !is_spent {
                queue.defer_failure_to_script(Failing {
                    slot,
                    id,
                    reason: FailureReason::LeaseExpired,
                    error: bytes::Bytes::new(),
                    retry_after_ms: None,
                    has_own_limit: false,
                    pending_item: None,
                });
                continue;
            }
            if is_spent {
                queue.end_lease(id);
                scratch.spent.push(slot);
                continue;
            }
            match Messages::new(self.core).fail(index, slot, Retry::by_queue(cx.now)) {
                Some(due) => {
                    scratch.push_failed(position, due);
                    any_requeued = true;
                }
                None => {
                    let reason = DeadLetterReason::LeaseExpired;
                    LeaseOutcomes::new(self.core).set_dead(index, slot, reason, &[], &mut scratch);
                }
            }
        }
        LeaseOutcomes::new(self.core).finish_settle(cx, index, &mut scratch);
        *self.settle_scratch = scratch;
        if any_requeued {
            Trimmer::new(self.core).trim_after_requeue(cx, index);
        }
    }

    fn count_expiry(&mut self, cx: &mut Cx<'_>, index: QueueIndex, id: MessageId, lease: Lease) {
        let slot = lease.slot;
        let consumer = self.core.consumers.identify(lease.consumer);
        Recorder::new(self.core, index).record_by(slot, EventKind::LeaseExpired, consumer, &[]);
        let error = b"the lease expired";
        if !lease.is_reclaim() {
            ReportLog::new(self.core, index).on_failure(cx, id, error);
        }
        let outcome = (!lease.is_reclaim()).then_some(Outcome::Failed { error });
        LeaseOutcomes::new(self.core).count_for_cooldown(cx.now, index, lease, outcome);
        let queue = self.core.store.queue_mut(index);
        let holders = &self.core.consumers.holders;
        if let Some(tenants) = queue.tenants.as_mut().filter(|_| holders.has_closed(lease)) {
            tenants.on_abandon(slot);
        }
        if !lease.is_reclaim() {
            Jobs::on_expired(queue, cx.now, lease, error, holders.has_closed(lease));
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
    let lease = queue.leases.settled_by(&queue.state, item);
    lease
        .filter(|lease| {
            named.is_none_or(|(consumer, deliveries, redrives)| {
                lease.is_unsent_delivery(queue, consumer, deliveries, redrives)
            })
        })
        .ok_or(SettleError::MessageNotFound)
}

const fn error_without_queue(settlement: Settlement, missing: SettleError) -> SettleError {
    match settlement {
        // Do not reveal to an unauthorized client whether the queue exists.
        Settlement::Refused(error) => error,
        Settlement::Ack
        | Settlement::Fail { .. }
        | Settlement::Requeue
        | Settlement::Release
        | Settlement::Unsent { .. }
        | Settlement::Oversized { .. }
        | Settlement::Abandon { .. }
        | Settlement::Postpone { .. }
        | Settlement::Reject
        | Settlement::RejectAndRequeue
        | Settlement::Nack { .. }
        | Settlement::Extend { .. }
        | Settlement::Complete { .. }
        | Settlement::Progress { .. } => missing,
    }
}
