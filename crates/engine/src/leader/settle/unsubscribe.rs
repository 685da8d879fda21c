//! Ends subscriptions: on cancel, disconnect, queue deletion or acknowledgement timeout.
//!
//! If the session requests it, a cancelled consumer is *kept* until its unacknowledged messages are
//! settled. A queue with a single active consumer waits for that before activating the next.

use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;

use super::requeues::Requeues;
use crate::leader::consumers::Consumer;
use crate::leader::consumers::subscribe::queue_deleted_event;
use crate::leader::context::Cx;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::Slot;
use crate::{
    ConnId, ConsumerState, Engine, Event, Held, LeaseMode, Millis, QueueEvent, SubId,
    SubscriptionEnd,
};

/// Acknowledgement timeouts checked per pass.
const ACK_TIMERS_MAX: usize = 64;

impl Engine {
    pub(crate) fn on_unsubscribe(&mut self, cx: &mut Cx<'_>, sub: SubId, held: Held) {
        if let Some(consumer) = self.consumers.find(sub) {
            self.end_consumer(cx, consumer, held);
        }
    }

    pub(crate) fn on_disconnect(&mut self, cx: &mut Cx<'_>, conn: ConnId) {
        for consumer in self.stop_serving(conn) {
            self.end_consumer(cx, consumer, Held::Requeue);
        }
        self.delete_owned(cx, conn);
        self.consumers.disconnect(conn);
    }

    /// Ends a connection's waits and watches. Returns its consumers, which the caller must end.
    pub(crate) fn stop_serving(&mut self, conn: ConnId) -> Vec<u32> {
        self.state.keyspaces.forget_conn(conn);
        self.blocked.on_disconnect(conn);
        self.watches.on_disconnect(&mut self.consumers, conn);
        let Some(it) = self.consumers.conn_mut(conn) else {
            return Vec::new();
        };
        // Prevent deliveries to this connection while its consumers are being ended.
        it.limits.outbound_bytes_max = 0;
        // Take the list, so that removing each consumer needs no search.
        core::mem::take(&mut it.consumers)
    }

    /// Ends a consumer. Timed leases continue; connection leases are requeued or kept according to
    /// `held`.
    pub(crate) fn end_consumer(&mut self, cx: &mut Cx<'_>, consumer: u32, held: Held) {
        let Some(it) = self.consumers.at(consumer) else {
            return;
        };
        let (index, was_live) = (it.queue, it.state == ConsumerState::Live);
        let once = it.options.once.is_some();
        let stays = held == Held::Keep && it.holds.len() > 0;
        let leaves_leases = it.options.lease == LeaseMode::Timed && !once;
        let queue = self.state.queues.at_mut(index);
        let hands_over = queue.active == Some(consumer) && queue.awaited_sole().is_none();
        queue.awaits_handover |= leaves_leases && hands_over;
        if !once {
            self.note_clients(index);
        }
        if was_live {
            self.leave_queue(cx, index, consumer);
        }
        if stays {
            self.consumers.keep(consumer);
            self.state.queues.at_mut(index).cancelled.push(consumer);
        } else {
            self.requeue_held(cx, consumer, RequeueCause::Failed);
            self.drop_consumer(index, consumer);
        }
        if was_live && !once && self.auto_delete_if_unconsumed(cx, index) {
            return;
        }
        self.choose_active(index);
        self.touch(index);
    }

    /// Stops deliveries to a subscription.
    fn leave_queue(&mut self, cx: &Cx<'_>, index: QueueIndex, consumer: u32) {
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        let (was_ready, priority, frame_limit) =
            (it.is_ready, it.options.priority, it.options.frame_limit);
        it.is_ready = false;
        let throttles = core::mem::take(&mut it.options.throttles);
        let queue = self.state.queues.at_mut(index);
        if let Some(at) = queue.consumers.iter().position(|other| *other == consumer) {
            queue.consumers.remove(at);
        }
        if was_ready {
            queue.turns.remove(priority, frame_limit, consumer);
        }
        queue.exclusive = queue.exclusive.filter(|other| *other != consumer);
        queue.used_at = cx.now;
        self.gate().withdraw(cx.now, index, &throttles);
    }

    /// Removes a consumer completely.
    fn drop_consumer(&mut self, index: QueueIndex, consumer: u32) {
        if let Some(gone) = self.consumers.remove(consumer) {
            self.cancel_ack_timer(&gone, consumer);
        }
        let queue = self.state.queues.at_mut(index);
        queue.active = queue.active.filter(|other| *other != consumer);
        if let Some(at) = queue.cancelled.iter().position(|other| *other == consumer) {
            queue.cancelled.swap_remove(at);
        }
    }

    /// Requeues leased messages at their original positions.
    pub(crate) fn requeue_all(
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
            let queue = self.state.queues.at(index);
            if queue.is_over_delivery_limit(*slot) {
                spent.push(*slot);
                continue;
            }
            requeues.requeue(self, cx.now, index, *slot, cause);
        }
        self.dead_letter_messages(cx, index, &spent, Reason::DeliveryLimit);
        requeues.write(self, cx, index);
        self.trim_after_requeue(cx, index);
    }

    /// Tracks a message leased for the lifetime of the consumer's connection.
    pub(crate) fn hold(&mut self, now: Millis, number: u64, slot: Slot) {
        let Some(consumer) = self.consumers.index_of(number) else {
            return;
        };
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        it.holds.push(now, slot);
        if let Some(ms) = it.options.ack_timeout_ms.filter(|_| it.ack_timer.is_none()) {
            self.arm_ack_timer(consumer, now.after_ms(ms));
        }
    }

    /// Removes a pseudo-consumer or a cancelled consumer that holds no messages.
    pub(crate) fn drop_idle_getter(&mut self, index: QueueIndex, consumer: u32) {
        let it = self.consumers.at(consumer);
        if it.is_some_and(|it| it.holds.len() == 0) {
            self.drop_consumer(index, consumer);
        }
    }

    /// Stops tracking a settled message.
    pub(crate) fn on_settled(&mut self, number: u64, slot: Slot) {
        let Some((consumer, it)) = self.consumers.on_lease_ended(number) else {
            return;
        };
        if it.options.lease == LeaseMode::Timed {
            return;
        }
        let index = it.queue;
        if it.holds.remove(slot) {
            let queue = self.state.queues.at(index);
            it.holds.sweep(|at, slot| queue.is_held(number, at, slot));
        }
        if it.holds.len() == 0 && it.state != ConsumerState::Live {
            self.drop_consumer(index, consumer);
            self.choose_active(index);
        }
    }

    /// Activates the next single active consumer once the previous one has settled its messages:
    /// the earliest with the highest priority.
    pub(crate) fn choose_active(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        queue.awaits_handover &= queue.leases.len() > 0;
        if !queue.has_single_active()
            || queue.active.is_some()
            || queue.awaits_handover
            || queue.awaited_sole().is_some()
        {
            return;
        }
        let mut best: Option<(i32, u32)> = None;
        for consumer in queue.consumers.iter() {
            let priority = self
                .consumers
                .at(*consumer)
                .map_or(0, |it| it.options.priority);
            if best.is_none_or(|best| priority > best.0) {
                best = Some((priority, *consumer));
            }
        }
        self.state.queues.at_mut(index).active = best.map(|(_, consumer)| consumer);
        self.note_clients(index);
        if let Some((_, consumer)) = best {
            self.refresh_consumer(consumer);
        }
    }

    /// Ends every subscription of a deleted queue.
    pub(crate) fn end_subscriptions(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let consumers = self.remove_consumers(cx.now, index);
        for it in consumers
            .iter()
            .filter(|it| it.state == ConsumerState::Live)
        {
            let event = if it.options.once.is_some() {
                queue_deleted_event(it.sub.token)
            } else {
                Event::Queue(
                    it.sub.token,
                    QueueEvent::SubscriptionEnded(SubscriptionEnd::QueueDeleted),
                )
            };
            cx.emit(it.sub.conn, self.catalog_lsn, event);
        }
    }

    /// Removes all consumers of a queue whose schedule ends, and leaves their leases as they are.
    pub(crate) fn remove_consumers(&mut self, now: Millis, index: QueueIndex) -> Vec<Consumer> {
        let queue = self.state.queues.at_mut(index);
        let mut all = core::mem::take(&mut *queue.consumers);
        all.append(&mut queue.cancelled);
        let remove = |consumer| {
            let it = self.consumers.remove(consumer)?;
            self.cancel_ack_timer(&it, consumer);
            if it.state == ConsumerState::Live {
                self.gate().withdraw(now, index, &it.options.throttles);
            }
            Some(it)
        };
        all.into_iter().filter_map(remove).collect()
    }

    /// Schedules a consumer's timeout check.
    pub(crate) fn arm_ack_timer(&mut self, consumer: u32, at: Millis) {
        if let Some(it) = self.consumers.at_mut(consumer) {
            it.ack_timer = Some(at);
            self.agenda.ack_timers.insert((at, consumer));
        }
    }

    fn cancel_ack_timer(&mut self, gone: &Consumer, consumer: u32) {
        if let Some(at) = gone.ack_timer {
            self.agenda.ack_timers.remove(&(at, consumer));
        }
    }

    /// Ends consumers whose acknowledgement or wait timeout has passed.
    pub(crate) fn run_ack_timers(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..ACK_TIMERS_MAX {
            let Some((at, consumer)) = self
                .agenda
                .ack_timers
                .first()
                .copied()
                .filter(|it| it.0 <= cx.now)
            else {
                return;
            };
            self.agenda.ack_timers.remove(&(at, consumer));
            self.on_ack_timer(cx, consumer);
        }
    }

    fn on_ack_timer(&mut self, cx: &mut Cx<'_>, consumer: u32) {
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        it.ack_timer = None;
        if it.options.once.is_some() {
            return self.end_wait(cx, consumer);
        }
        let Some(timeout_ms) = it.options.ack_timeout_ms else {
            return;
        };
        let (number, queue) = (it.number, self.state.queues.at(it.queue));
        let oldest = it.holds.oldest(|at, slot| queue.is_held(number, at, slot));
        let Some(end) = oldest.map(|at| at.after_ms(timeout_ms)) else {
            return;
        };
        if end > cx.now {
            return self.arm_ack_timer(consumer, end);
        }
        let event = Event::Queue(
            it.sub.token,
            QueueEvent::SubscriptionEnded(SubscriptionEnd::AckTimedOut { timeout_ms }),
        );
        cx.emit(it.sub.conn, queue.last_lsn, event);
        self.requeue_held(cx, consumer, RequeueCause::Returned);
        self.end_consumer(cx, consumer, Held::Requeue);
    }
}
