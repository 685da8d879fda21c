//! Handles subscribe requests, credit and outbound budget.

use tanda_model::check_declarations;
use tanda_model::ids::QueueIndex;

use super::Conn;
use super::options::ConsumerOptions;
use crate::leader::context::Cx;
use crate::leader::throttle::namespace;
use crate::state::messages::LeaseChange;
use crate::throttle::permits::Outcome;
use crate::{
    ConnId, ConsumerState, DeliveryBatch, Engine, Event, GetError, Millis, QueueEvent, SubId,
    SubscribeError, SubscribeSpec, TopologyError,
};

impl Engine {
    pub(crate) fn on_subscribe(&mut self, cx: &mut Cx<'_>, sub: SubId, spec: &SubscribeSpec) {
        let token = sub.token;
        let index = match self.check_subscribe(sub, spec) {
            Ok(index) => index,
            Err(error) => {
                let after = self.catalog_lsn;
                let event = Event::Queue(token, QueueEvent::SubscribeFailed(error));
                cx.emit(sub.conn, after, event);
                return;
            }
        };
        let options = self.options_of(index, spec);
        let state = ConsumerState::Live;
        let (consumer, number) = self.consumers.insert(sub, index, options, state);
        let queue = self.state.queues.at(index);
        let event = Event::Queue(token, QueueEvent::Subscribed(number, queue.identity().id));
        cx.emit(sub.conn, queue.last_lsn, event);
        // The reply to an earlier attempt was lost, so the connection could not attach it.
        if self.awaits_sole_of(index, sub.conn) {
            self.state.queues.at_mut(index).on_subscription_attached();
            self.restore_sole(index, consumer);
        }
        self.start_subscription(cx.now, index, consumer, spec);
    }

    pub(crate) fn options_of(&self, index: QueueIndex, spec: &SubscribeSpec) -> ConsumerOptions {
        ConsumerOptions {
            credit: spec.credit,
            lease: spec.lease,
            once: None,
            pool: spec.pool,
            priority: spec.priority,
            frame_limit: spec.frame_limit,
            ack_timeout_ms: (spec.own_ack_timeout_ms)
                .or_else(|| self.ack_timeout_ms(index, spec.ack_timeout_ms)),
            default_ack_timeout_ms: (spec.own_ack_timeout_ms.is_none())
                .then_some(spec.ack_timeout_ms),
            throttles: spec.throttles.as_slice().into(),
            tag: (!spec.tag.is_empty()).then(|| spec.tag.as_str().into()),
            channel: spec.channel,
            prefetch: spec.credit.filter(|_| !spec.has_default_credit),
        }
    }

    /// Adds a new consumer to its queue.
    pub(crate) fn start_subscription(
        &mut self,
        now: Millis,
        index: QueueIndex,
        consumer: u32,
        spec: &SubscribeSpec,
    ) {
        self.gate().declare(now, index, &spec.throttles);
        let queue = self.state.queues.at_mut(index);
        // An attached consumer is older than those that have subscribed since.
        let number_of = |it: u32| self.consumers.at(it).map(|it| it.number);
        let at = (queue.consumers).partition_point(|it| number_of(*it) < number_of(consumer));
        queue.consumers.insert(at, consumer);
        if spec.exclusive {
            queue.exclusive = Some(consumer);
        }
        self.note_clients(index);
        self.choose_active(index);
        self.refresh_consumer(consumer);
        self.touch(index);
    }

    /// Whether the queue waits for an exclusive or active consumer of this connection.
    fn awaits_sole_of(&self, index: QueueIndex, conn: ConnId) -> bool {
        let sole = self.state.queues.at(index).awaited_sole();
        sole.is_some_and(|it| Some(it.origin) == self.origin_of(conn))
    }

    pub(crate) fn check_subscribe(
        &self,
        sub: SubId,
        spec: &SubscribeSpec,
    ) -> Result<QueueIndex, SubscribeError> {
        let index = self
            .state
            .queues
            .find_in(spec.vhost, &spec.queue)
            .ok_or(SubscribeError::QueueNotFound)?;
        self.check_owner(index, sub.conn)
            .map_err(|TopologyError { text, .. }| SubscribeError::ResourceLocked(text))?;
        self.check_exclusive(index, sub.conn, spec)?;
        check_declarations(&spec.throttles, &self.config.limits)?;
        namespace::check(self, index, &spec.throttles)?;
        if self.consumers.find(sub).is_some() {
            return Err(SubscribeError::TokenInUse);
        }
        let conn = self.consumers.conn(sub.conn);
        let max = conn.map_or(0, |conn| conn.limits.subscriptions_max);
        if conn.is_none_or(|conn| conn.subscriptions >= max) {
            return Err(SubscribeError::TooMany { max });
        }
        Ok(index)
    }

    /// Enforces exclusive consumers.
    fn check_exclusive(
        &self,
        index: QueueIndex,
        conn: ConnId,
        spec: &SubscribeSpec,
    ) -> Result<(), SubscribeError> {
        let queue = self.state.queues.at(index);
        let is_reserved = queue.awaited_sole().is_some_and(|it| it.is_exclusive);
        if is_reserved && self.awaits_sole_of(index, conn) {
            return Ok(());
        }
        let others = queue.has_single_active() || queue.has_consumers();
        if is_reserved || queue.exclusive.is_some() || (spec.exclusive && others) {
            let text = format!("{} in exclusive use", self.text_of(index));
            return Err(SubscribeError::AccessRefused(text));
        }
        Ok(())
    }

    /// The queue's `x-consumer-timeout` replaces the broker's timeout.
    pub(crate) fn ack_timeout_ms(&self, index: QueueIndex, default_ms: Option<u64>) -> Option<u64> {
        let policy = self.state.queues.at(index).config().amqp.as_ref();
        policy.and_then(|it| it.consumer_timeout_ms).or(default_ms)
    }

    /// Schedules a consumer if it can take a message.
    pub(crate) fn refresh_consumer(&mut self, consumer: u32) {
        let Some((it, conn)) = self.consumers.with_conn(consumer) else {
            return;
        };
        if it.is_ready || !it.can_take(conn) {
            return;
        }
        let queue = self.state.queues.at_mut(it.queue);
        if !queue.may_serve(consumer) {
            return;
        }
        (it.is_ready, it.shortage) = (true, None);
        let index = it.queue;
        queue
            .turns
            .push(it.options.priority, it.options.frame_limit, consumer);
        self.touch(index);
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

    pub(crate) fn on_undelivered(&mut self, cx: &mut Cx<'_>, conn: ConnId, batch: &DeliveryBatch) {
        self.consumers.release(conn, batch.budget_bytes());
        let permits = batch.items.iter().map(|item| item.permit);
        let mut buckets = self
            .throttles
            .end_permits(cx.now, permits, Outcome::Refunded);
        self.throttles
            .write_refunded(&mut cx.writer(&mut self.record), &mut buckets);
        self.throttles.follow_buckets(cx.now, buckets);
        if let Some(consumer) = self.consumers.index_of(batch.consumer)
            && let Some((it, own)) = self.consumers.with_conn(consumer)
            // A consumer that was attached again has the credit that its node counted.
            && it.sub.conn == conn
        {
            it.refund_credit(own, u32::try_from(batch.items.len()).unwrap_or(u32::MAX));
        }
        if let Some(index) = self.state.queues.index_of(batch.queue_id) {
            self.requeue_unsent(cx, index, batch);
        }
        // The subscription may continue (if the content was unreadable), and the connection's other
        // consumers have capacity again.
        self.refresh_consumers_of(conn);
    }

    /// Requeues the messages of an unsent delivery without counting the attempt.
    fn requeue_unsent(&mut self, cx: &mut Cx<'_>, index: QueueIndex, batch: &DeliveryBatch) {
        let mut positions = Vec::new();
        let mut any_requeued = false;
        for item in &batch.items {
            let queue = self.state.queues.at_mut(index);
            let Some(lease) = queue.leases.find(item.id) else {
                continue;
            };
            // The lease may have ended, and another begun, while the delivery waited.
            if !queue.is_delivery(lease, (batch.consumer, item.deliveries, item.redrives)) {
                continue;
            }
            positions.extend(queue.logged_position(lease.slot));
            self.requeue(index, lease.slot, LeaseChange::Returned);
            any_requeued = true;
            self.on_settled(lease.consumer, lease.slot);
        }
        self.write_returned(cx, index, &mut positions);
        if any_requeued {
            self.trim_after_requeue(cx, index);
        }
        self.touch(index);
    }
}

/// The reply to a blocked pop whose queue was deleted.
pub(crate) const fn queue_deleted_event(token: u32) -> Event {
    Event::Queue(token, QueueEvent::Got(Err(GetError::NotFound)))
}
