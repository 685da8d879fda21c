//! Decides which consumers can take a message: credit, prefetch, budgets and the single active
//! consumer.

use tanda_model::ids::QueueIndex;
use tanda_model::{ConnId, ConsumerState, LeaseMode, MessageId, Millis, PoolChange, SubId};

use super::budget::waiters::CHECK_EVERY_MS;
use super::conn::Conn;
use super::{Consumer, Consumers};
use crate::leader::store::QueueStore;
use crate::state::queue::entries::Slot;

const CHECKS_MAX: usize = 1024;

/// Keeps the turns of a queue in step with the credit of its consumers.
#[derive(derive_more::Constructor)]
pub(crate) struct FlowControl<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
}

impl FlowControl<'_> {
    /// Schedules a consumer if it can take a message.
    pub(crate) fn refresh_consumer(&mut self, consumer: u32) {
        let Some((it, conn)) = self.consumers.with_conn(consumer) else {
            return;
        };
        if it.is_ready || !it.can_take(conn) {
            return;
        }
        let queue = self.store.queue(it.queue);
        if !queue.consumers.may_serve(queue.settings(), consumer) {
            return;
        }
        (it.is_ready, it.shortage) = (true, None);
        let index = it.queue;
        self.store
            .changing(index)
            .queue_mut(index)
            .consumers
            .turns
            .push(it.options.priority, it.options.frame_limit, consumer);
    }

    pub(crate) fn on_grant(&mut self, sub: SubId, credit: u32) {
        let Some(consumer) = self.consumers.find(sub) else {
            return;
        };
        if let Some(it) = self.consumers.at_mut(consumer) {
            it.credit = it.credit.map(|left| left.saturating_add(credit));
        }
        self.refresh_consumer(consumer);
    }

    pub(crate) fn on_drained(&mut self, conn: ConnId, bytes: u64) {
        let Some(it) = self.consumers.conn_mut(conn) else {
            return;
        };
        let was_full = core::mem::take(&mut it.has_waiters) || !it.has_room();
        if self.consumers.release(conn, bytes) {
            // Others go first, or this connection would keep the freed memory for itself.
            self.wake_waiters(0);
        }
        if was_full && self.consumers.conn(conn).is_some_and(Conn::has_room) {
            self.refresh_consumers_of(conn);
        }
    }

    pub(crate) fn on_pool(&mut self, conn: ConnId, pool: u32, change: PoolChange) {
        let Some(it) = self.consumers.conn_mut(conn) else {
            return;
        };
        let had_room = it.pool_has_room(pool);
        it.change_pool(pool, change);
        if !had_room && it.pool_has_room(pool) {
            self.refresh_consumers_of(conn);
        }
    }

    pub(crate) fn refresh_consumers_of(&mut self, conn: ConnId) {
        let Some(it) = self.consumers.conn_mut(conn) else {
            return;
        };
        // The first consumer may use all the shared capacity, so start with the one that has waited
        // longest.
        let mut consumers = it.consumers.clone();
        consumers.sort_by_key(|it| self.consumers.at(*it).map(|it| it.last_delivery));
        for consumer in consumers {
            self.refresh_consumer(consumer);
        }
    }

    /// Schedules the waiting consumers that are due for a check and can take a message.
    pub(crate) fn run_waiters(&mut self, now: Millis) {
        let waiters = &mut self.consumers.budgets.waiters;
        if waiters.next_deadline().is_none_or(|at| at > now) {
            return;
        }
        let is_due = waiters.check_at.is_some_and(|at| at <= now);
        for number in core::mem::take(&mut waiters.settled) {
            if let Some(consumer) = self.consumers.index_of(number) {
                self.refresh_consumer(consumer);
            }
        }
        if is_due {
            let cursor = self.wake_waiters(self.consumers.budgets.waiters.cursor);
            let waiters = &mut self.consumers.budgets.waiters;
            waiters.cursor = cursor;
            waiters.check_at = (!waiters.line.is_empty()).then(|| now.after_ms(CHECK_EVERY_MS));
        }
    }

    /// Checks the consumers from ticket `from` on. Returns where to continue, or 0 at the end.
    fn wake_waiters(&mut self, mut from: u64) -> u64 {
        for _ in 0..CHECKS_MAX {
            let line = &self.consumers.budgets.waiters.line;
            let Some((&ticket, &number)) = line.range(from..).next() else {
                return 0;
            };
            from = ticket + 1;
            if let Some(consumer) = self.consumers.index_of(number) {
                if self.consumers.keeps_waiting(consumer, self.store) {
                    continue;
                }
                self.refresh_consumer(consumer);
            }
            self.consumers.budgets.waiters.line.remove(&ticket);
        }
        from
    }

    /// Activates the next single active consumer once the previous one has settled its messages:
    /// the earliest with the highest priority.
    pub(crate) fn choose_active(&mut self, index: QueueIndex) {
        let queue = self.store.queue_mut(index);
        if queue.leases.len() == 0 {
            queue.consumers.end_handover();
        }
        if !queue.settings().single_active_consumer || !queue.consumers.may_activate() {
            return;
        }
        let priority = |it| self.consumers.at(it).map_or(0, |it| it.options.priority);
        let live = queue.consumers.live().iter().copied();
        let best = live.min_by_key(|it| core::cmp::Reverse(priority(*it)));
        if let Some(consumer) = best {
            queue.consumers.activate(consumer);
        }
        self.store.note_clients(index);
        if let Some(consumer) = best {
            self.refresh_consumer(consumer);
        }
    }

    /// Call when a queue starts or ceases to have a single active consumer.
    pub(crate) fn reset_turns(&mut self, index: QueueIndex) {
        let queue = self.store.queue_mut(index);
        queue.consumers.deactivate();
        let all = queue.consumers.live().to_vec();
        for &consumer in &all {
            if let Some(it) = self.consumers.at_mut(consumer)
                && core::mem::take(&mut it.is_ready)
            {
                queue
                    .consumers
                    .turns
                    .remove(it.options.priority, it.options.frame_limit, consumer);
            }
        }
        self.choose_active(index);
        for consumer in all {
            self.refresh_consumer(consumer);
        }
    }

    /// Activates the successors of single active consumers whose last lease has ended.
    #[inline]
    pub(crate) fn run_handovers(&mut self) {
        while let Some(id) = self.store.agenda_mut().handovers.pop_first() {
            if let Some(index) = self.store.index_of(id)
                && self.store.placement(index).is_here()
            {
                FlowControl::new(&mut self.store.changing(index), self.consumers)
                    .choose_active(index);
            }
        }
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
        let index = it.queue;
        if let Some(ms) = it.options.ack_timeout_ms.filter(|_| it.ack_timer.is_none()) {
            self.arm_ack_timer(consumer, now.after_ms(ms));
        }
        if !self.consumers.cancelled.is_empty() {
            // This delivery replaces one whose lease was lost.
            let id = self.store.queue(index).entries.at(slot).id;
            self.consumers.cancelled.remove(number, id);
        }
    }

    /// Starts the timeout of an attached consumer's delivery whose message was cancelled, or whose
    /// lease has ended. Either occupies the prefetch until it is settled.
    pub(crate) fn hold_without_lease(&mut self, now: Millis, number: u64, id: MessageId) {
        let Some(consumer) = self.consumers.index_of(number) else {
            return;
        };
        let found = self.consumers.at(consumer);
        let Some(it) = found.filter(|it| it.options.lease == LeaseMode::Connection) else {
            return;
        };
        if let Some(ms) = it.options.ack_timeout_ms.filter(|_| it.ack_timer.is_none()) {
            self.arm_ack_timer(consumer, now.after_ms(ms));
        }
        self.consumers.cancelled.insert(number, id, now);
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
            let queue = self.store.queue(index);
            it.holds
                .sweep(|at, slot| queue.leases.is_held(&queue.entries, number, at, slot));
        }
        if it.holds.len() == 0 && it.state != ConsumerState::Live {
            self.drop_consumer(index, consumer);
            self.choose_active(index);
        }
    }

    /// Removes a pseudo-consumer or a cancelled consumer that holds no messages.
    pub(crate) fn drop_idle_getter(&mut self, index: QueueIndex, consumer: u32) {
        let it = self.consumers.at(consumer);
        if it.is_some_and(|it| it.holds.len() == 0) {
            self.drop_consumer(index, consumer);
        }
    }

    /// Removes a consumer completely.
    pub(crate) fn drop_consumer(&mut self, index: QueueIndex, consumer: u32) {
        if let Some(gone) = self.consumers.remove(consumer) {
            self.cancel_ack_timer(&gone, consumer);
        }
        self.store.queue_mut(index).consumers.forget(consumer);
    }

    /// Schedules a consumer's timeout check.
    pub(crate) fn arm_ack_timer(&mut self, consumer: u32, at: Millis) {
        if let Some(it) = self.consumers.at_mut(consumer) {
            it.ack_timer = Some(at);
            self.store.agenda_mut().ack_timers.insert((at, consumer));
        }
    }

    pub(super) fn cancel_ack_timer(&mut self, gone: &Consumer, consumer: u32) {
        if let Some(at) = gone.ack_timer {
            self.store.agenda_mut().ack_timers.remove(&(at, consumer));
        }
    }

    /// Gives existing consumers the queue's new acknowledgement timeout.
    pub(crate) fn reset_ack_timeouts(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.store.queue(index);
        for consumer in [queue.consumers.live(), queue.consumers.cancelled()].concat() {
            let it = self.consumers.at(consumer);
            let Some(default_ms) = it.and_then(|it| it.options.default_ack_timeout_ms) else {
                continue;
            };
            let timeout_ms = self.store.lookup().ack_timeout_ms(index, default_ms);
            let Some(it) = self.consumers.at_mut(consumer) else {
                continue;
            };
            it.options.ack_timeout_ms = timeout_ms;
            if let Some(at) = it.ack_timer.take() {
                self.store.agenda_mut().ack_timers.remove(&(at, consumer));
            }
            // The timer fires early and is rearmed.
            self.arm_ack_timer(consumer, now);
        }
    }
}
