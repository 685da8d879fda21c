//! Ends consumers, and requeues the messages that they have not acknowledged or received.
//!
//! If the session requests it, a cancelled consumer is *kept* until its unacknowledged messages are
//! settled. A queue with a single active consumer waits for that before activating the next.
//!
//! Large sets are requeued in slices. The queue pauses delivery meanwhile, so the order is the same
//! as for a single step. The exception is a queue over its length limit, which drops its oldest
//! messages after each slice and may end up with a different next fairness key.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{
    ConnId, ConsumerState, DeliveryBatch, Event, Held, LeaseMode, QueueEvent, SubscriptionEnd,
};

use super::outcome::LeaseOutcomes;
use super::requeues::Requeues;
use crate::leader::agenda::PendingRequeue;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::pop::Pops;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::inspect::activity::failures::FailureWatch;
use crate::leader::inspect::activity::jobs::Jobs;
use crate::leader::queue::leases::Holder;
use crate::leader::queue::leases::retry::RetryRules;
use crate::leader::queue::tenants::cooldown;
use crate::leader::store::access::QueueParts;
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::store::messages::Messages;
use crate::leader::store::recorder::Recorder;
use crate::leader::x_death::death::Reason;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::Slot;
use crate::throttle::groups::unsent_tokens::UnsentTokens;
use crate::throttle::permits::Outcome;

/// Up to this many slices are requeued immediately.
const SLICES_AT_ONCE: usize = 4;
/// A lost worker has probably not started the jobs behind this many.
const WATCHED_JOBS_MAX: usize = 32;

/// Takes back what a consumer holds.
#[derive(derive_more::Constructor)]
pub(crate) struct Requeuer<'a> {
    core: &'a mut LeaderCore,
}

impl Requeuer<'_> {
    /// Ends a consumer. Timed leases continue; connection leases are requeued or kept according to
    /// `held`. Returns the queue if it must now be deleted.
    #[must_use]
    pub(crate) fn end_consumer(
        &mut self,
        cx: &mut Cx<'_>,
        consumer: u32,
        held: Held,
    ) -> Option<QueueIndex> {
        self.end_with(cx, consumer, held, RequeueCause::Failed)
    }

    /// The consumer leaves before the requeue, which may deliver to enforce a length limit.
    fn end_with(
        &mut self,
        cx: &mut Cx<'_>,
        consumer: u32,
        held: Held,
        cause: RequeueCause,
    ) -> Option<QueueIndex> {
        let it = self.core.consumers.at(consumer)?;
        let (index, was_live) = (it.queue, it.state == ConsumerState::Live);
        let once = it.options.once.is_some();
        let stays = held == Held::Keep && it.holds.len() > 0;
        let leaves_leases = it.options.lease == LeaseMode::Timed && !once;
        let queue = self.core.store.queue_mut(index);
        if leaves_leases {
            queue.consumers.begin_handover(consumer);
        }
        if !once {
            self.core.note_clients(index);
        }
        if was_live {
            self.core.subscriptions().leave_queue(cx, index, consumer);
        }
        if stays {
            self.core.consumers.keep(consumer);
            self.core.queue_mut(index).consumers.add_cancelled(consumer);
        } else {
            self.requeue_held(cx, consumer, cause);
            self.core.flow().drop_consumer(index, consumer);
        }
        let queue = self.core.queue(index);
        if was_live && !once && queue.consumers.has_abandoned(queue.definition()) {
            return Some(index);
        }
        self.core.flow().choose_active(index);
        None
    }

    /// Returns the queue if it must now be deleted.
    #[must_use]
    pub(crate) fn on_ack_timer(&mut self, cx: &mut Cx<'_>, consumer: u32) -> Option<QueueIndex> {
        let it = self.core.consumers.at_mut(consumer)?;
        it.ack_timer = None;
        if it.options.once.is_some() {
            Pops::new(self.core).end_wait(cx, consumer);
            return None;
        }
        let timeout_ms = it.options.ack_timeout_ms?;
        let (number, queue) = (it.number, self.core.store.queue(it.queue));
        let oldest = it
            .holds
            .oldest(|at, slot| queue.leases.is_held(&queue.entries, number, at, slot));
        let sub = it.sub;
        let oldest = oldest
            .into_iter()
            .chain(self.core.consumers.cancelled.oldest(number))
            .min();
        let send_delay = &mut self.core.consumers.at_mut(consumer)?.send_delay;
        let end = send_delay.sent_by(oldest?).after_ms(timeout_ms);
        if end > cx.now {
            self.core.flow().arm_ack_timer(consumer, end);
            return None;
        }
        let event = Event::Queue(
            sub.token,
            QueueEvent::SubscriptionEnded(SubscriptionEnd::AckTimedOut { timeout_ms }),
        );
        cx.emit(sub.conn, queue.last_lsn, event);
        self.end_with(cx, consumer, Held::Requeue, RequeueCause::Returned)
    }

    /// Requeues a consumer's connection-scoped leases.
    fn requeue_held(&mut self, cx: &mut Cx<'_>, consumer: u32, cause: RequeueCause) {
        let Some(it) = self.core.consumers.at_mut(consumer) else {
            return;
        };
        let index = it.queue;
        let QueueParts { queue, config, .. } = self.core.store.queue_parts(index);
        let mut all = PendingRequeue {
            queue: queue.identity().id,
            consumer: it.number,
            held: it.holds.take(),
            has_timed_out: cause == RequeueCause::Returned,
            cause,
        };
        if all.held.len() <= SLICES_AT_ONCE * config.slice() {
            return self.return_some(cx, index, &mut all, usize::MAX);
        }
        queue.consumers.begin_return();
        self.core.store.agenda_mut().returns.push_back(all);
    }

    /// Requeues those of the next `most` entries that the consumer still holds.
    fn return_some(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        it: &mut PendingRequeue,
        most: usize,
    ) {
        let queue = self.core.store.queue(index);
        let some = core::iter::from_fn(|| it.held.pop_front()).take(most);
        let some = some.filter(|(at, slot)| {
            queue
                .leases
                .is_held(&queue.entries, it.consumer, *at, *slot)
        });
        let mut slots: Vec<_> = some.map(|(_, slot)| slot).collect();
        let oldest = slots.first().copied();
        // Restore position order. A reused slot may appear twice.
        slots.sort_unstable_by_key(|slot| queue.entries.at(*slot).position);
        slots.dedup();
        // Only the acknowledgement timeout returns messages without a failure.
        let kind = if it.cause == RequeueCause::Returned {
            EventKind::LeaseExpired
        } else {
            EventKind::Returned
        };
        let consumer = self.core.consumers.identify(it.consumer);
        for slot in &slots {
            Recorder::new(self.core, index).record_by(*slot, kind, consumer.clone(), &[]);
        }
        // The consumer's other messages may never have run, and may belong to other tenants.
        let queue = self.core.queue(index);
        if let Some(slot) = oldest.filter(|_| core::mem::take(&mut it.has_timed_out))
            && let Some(lease) = queue.leases.find(queue.entries.at(slot).id)
        {
            let error = b"the consumer timed out";
            let outcome = Some(cooldown::Outcome::Failed { error });
            LeaseOutcomes::new(self.core).count_for_cooldown(cx.now, index, lease, outcome);
            Jobs::on_unanswered(self.core.queue_mut(index), cx.now, lease, error);
        }
        if it.cause == RequeueCause::Failed {
            self.count_lost_worker(cx, index, &slots, oldest);
        }
        self.requeue_all(cx, index, &slots, it.cause);
    }

    /// The oldest job has failed. The others may never have run, so they have failed only if the
    /// requeue uses an attempt.
    fn count_lost_worker(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        oldest: Option<Slot>,
    ) {
        let queue = self.core.queue_mut(index);
        let uses_attempt = RetryRules(queue).uses_attempt(RequeueCause::Failed);
        for (number, &slot) in slots.iter().enumerate() {
            let lease = queue.leases.find(queue.entries.at(slot).id);
            let Some(lease) = lease.filter(|it| it.holder != Holder::NO_ACK) else {
                continue;
            };
            if uses_attempt || Some(slot) == oldest {
                Jobs::on_unanswered(queue, cx.now, lease, b"the worker disconnected");
            }
            if number < WATCHED_JOBS_MAX {
                FailureWatch::on_worker_lost(queue, cx.now, slot);
            }
        }
    }

    /// Runs one slice of the pending requeues.
    pub(crate) fn run_returns(&mut self, cx: &mut Cx<'_>) {
        let Some(mut it) = self.core.agenda_mut().returns.pop_front() else {
            return;
        };
        // The queue may have been deleted.
        let Some(index) = self.core.index_of(it.queue) else {
            return;
        };
        let most = self.core.config().slice();
        self.return_some(cx, index, &mut it, most);
        if !it.held.is_empty() {
            self.core.agenda_mut().returns.push_front(it);
        } else {
            self.core.queue_mut(index).consumers.end_return();
        }
    }

    /// Requeues leased messages at their original positions.
    fn requeue_all(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        cause: RequeueCause,
    ) {
        if slots.is_empty() {
            return;
        }
        let mut requeues = Requeues::default();
        let mut spent = Vec::new();
        for slot in slots {
            let queue = self.core.queue(index);
            let lease = queue.leases.find(queue.entries.at(*slot).id);
            // The consumer has not failed: its session may never have written the message.
            if lease.is_some_and(|it| it.holder == Holder::NO_ACK) {
                requeues.ready.extend(queue.logged_position(*slot));
                Messages::new(self.core).requeue(index, *slot, LeaseChange::Requeued);
                continue;
            }
            if RetryRules(queue).is_over_delivery_limit(*slot, cause) {
                spent.push(*slot);
                continue;
            }
            requeues.take_back(self.core, cx.now, index, *slot, cause);
        }
        Messages::new(self.core).dead_letter_messages(cx, index, &spent, Reason::DeliveryLimit);
        requeues.write(self.core, cx, index);
        Trimmer::new(self.core).trim_after_requeue(cx, index);
    }

    pub(crate) fn on_undelivered(&mut self, cx: &mut Cx<'_>, conn: ConnId, batch: &DeliveryBatch) {
        self.core.consumers.release(conn, batch.budget_bytes());
        let throttles = &mut self.core.throttles;
        UnsentTokens { throttles, batch }.refund();
        let permits = batch.items.iter().map(|item| item.permit);
        let mut buckets = self
            .core
            .throttles
            .end_permits(cx.now, permits, Outcome::Refunded);
        self.core
            .throttles
            .write_refunded(&mut cx.writer(self.core.store.record_mut()), &mut buckets);
        self.core
            .throttles
            .follow_buckets(cx.now, buckets.iter().map(|it| it.0));
        if let Some(consumer) = self.core.consumers.index_of(batch.consumer)
            && let Some((it, own)) = self.core.consumers.with_conn(consumer)
            // A consumer that was attached again has the credit that its node counted.
            && it.sub.conn == conn
        {
            it.refund_credit(own, u32::try_from(batch.items.len()).unwrap_or(u32::MAX));
        }
        if let Some(index) = self.core.index_of(batch.queue_id) {
            self.requeue_unsent(cx, index, batch);
        }
        // The subscription may continue (if the node withheld the delivery), and the connection's
        // other consumers have capacity again.
        self.core.flow().refresh_consumers_of(conn);
    }

    /// Requeues popped messages whose connection closed before they were sent.
    pub(crate) fn on_got_undelivered(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        mut batch: DeliveryBatch,
    ) {
        // Do not deliver them to another request on the same connection.
        for consumer in self.core.consumers.one_shot_consumers_of(conn) {
            self.core.subscriptions().end_one_shot(cx, consumer);
        }
        for item in &mut batch.items {
            // Throttles have already counted the delivery as sent.
            item.permit = 0;
        }
        self.on_undelivered(cx, conn, &batch);
    }

    /// Requeues the messages of an unsent delivery without counting the attempt.
    fn requeue_unsent(&mut self, cx: &mut Cx<'_>, index: QueueIndex, batch: &DeliveryBatch) {
        let mut positions = Vec::new();
        let mut any_requeued = false;
        let core = &mut *self.core.changing(index);
        for item in &batch.items {
            let queue = core.store.queue_mut(index);
            let Some(lease) = queue.leases.find(item.id) else {
                core.consumers.cancelled.remove(batch.consumer, item.id);
                continue;
            };
            // The lease may have ended, and another begun, while the delivery waited.
            if !lease.is_unsent_delivery(queue, batch.consumer, item.deliveries, item.redrives) {
                continue;
            }
            if let Some(it) = &mut queue.tenants {
                it.cooldowns
                    .on_unsent(queue.state.key_of(lease.slot), lease.slot);
            }
            positions.extend(queue.logged_position(lease.slot));
            Messages::new(core).requeue(index, lease.slot, LeaseChange::Returned);
            any_requeued = true;
            core.flow().on_settled(lease.consumer, lease.slot);
        }
        LeaseLog::new(core).write_returned(cx, index, &mut positions);
        // Trimming may deliver, and this step has no outputs.
        let queue = core.queue(index);
        if any_requeued && queue.settings().always_checks_overflow && queue.limits().is_over(0, 0) {
            core.scan_later(index);
        }
    }
}
