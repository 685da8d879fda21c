//! Checks and starts subscriptions, and ends them with their queue.

use tanda_model::ids::QueueIndex;
use tanda_model::{
    ConnId, ConsumerState, Event, GetError, LeaseMode, Millis, Outcome, QueueEvent, SubId,
    SubscribeError, SubscribeSpec, SubscriptionEnd, TopologyError, check_declarations,
};

use super::flow::FlowControl;
use super::options::ConsumerOptions;
use super::{Consumer, Consumers};
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::throttle::admit::ThrottleGate;
use crate::leader::throttle::kept::KeptThrottles;
use crate::leader::throttle::{consumer_keys, namespace};
use crate::throttle::registry::Throttles;
use crate::throttle::rules::Declarer;

/// Adds consumers to a queue and removes them.
#[derive(derive_more::Constructor)]
pub(crate) struct Subscriptions<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
}

impl Subscriptions<'_> {
    pub(crate) fn on_subscribe(&mut self, cx: &mut Cx<'_>, sub: SubId, spec: &SubscribeSpec) {
        let token = sub.token;
        let index = match self.check_subscribe(sub, spec) {
            Ok(index) => index,
            Err(error) => {
                let after = self.store.catalog_lsn();
                let event = Event::Queue(token, QueueEvent::SubscribeFailed(error));
                cx.emit(sub.conn, after, event);
                return;
            }
        };
        let options = self.options_of(index, spec);
        let state = ConsumerState::Live;
        let (consumer, number) = self.consumers.insert(sub, index, options, state);
        let queue = self.store.queue(index);
        let event = Event::Queue(token, QueueEvent::Subscribed(number, queue.identity().id));
        cx.emit(sub.conn, queue.last_lsn, event);
        // The reply to an earlier attempt was lost, so the connection could not attach it.
        if self.awaits_sole_of(index, sub.conn) {
            self.store
                .queue_mut(index)
                .consumers
                .on_subscription_attached();
            self.restore_sole(index, consumer);
        }
        self.start_subscription(cx.now, index, consumer, spec);
    }

    pub(crate) fn options_of(&self, index: QueueIndex, spec: &SubscribeSpec) -> ConsumerOptions {
        // A no-ack lease waits for the broker, not for the consumer.
        let may_time_out = spec.lease != LeaseMode::NoAck;
        ConsumerOptions {
            credit: spec.credit,
            lease: spec.lease,
            owner: None,
            once: None,
            pool: spec.pool,
            priority: spec.priority,
            frame_limit: spec.frame_limit,
            ack_timeout_ms: (spec.own_ack_timeout_ms)
                .or_else(|| {
                    self.store
                        .lookup()
                        .ack_timeout_ms(index, spec.ack_timeout_ms)
                })
                .filter(|_| may_time_out),
            default_ack_timeout_ms: (may_time_out && spec.own_ack_timeout_ms.is_none())
                .then_some(spec.ack_timeout_ms),
            throttles: self.throttles_of(index, spec).into(),
            tag: (!spec.tag.is_empty()).then(|| spec.tag.as_str().into()),
            channel: spec.channel,
            prefetch: spec.credit.filter(|_| !spec.has_default_credit),
        }
    }

    /// The throttles of a checked subscription.
    pub(crate) fn throttles_of(
        &self,
        index: QueueIndex,
        spec: &SubscribeSpec,
    ) -> Vec<tanda_model::ThrottleSpec> {
        consumer_keys::resolve(self.store, self.throttles, index, spec).unwrap_or_default()
    }

    /// Adds a new consumer to its queue.
    pub(crate) fn start_subscription(
        &mut self,
        now: Millis,
        index: QueueIndex,
        consumer: u32,
        spec: &SubscribeSpec,
    ) {
        let throttles = self.throttles_of(index, spec);
        ThrottleGate::new(self.store, self.throttles).declare(
            now,
            index,
            Declarer::Consumer,
            &throttles,
        );
        let queue = self.store.queue_mut(index);
        // An attached consumer is older than those that have subscribed since.
        let number_of = |it: u32| self.consumers.at(it).map(|it| it.number);
        let live = queue.consumers.live();
        let at = live.partition_point(|it| number_of(*it) < number_of(consumer));
        queue.consumers.subscribe(at, consumer, spec);
        let store = &mut *self.store.changing(index);
        store.note_clients(index);
        FlowControl::new(store, self.consumers).choose_active(index);
        FlowControl::new(store, self.consumers).refresh_consumer(consumer);
    }

    /// Whether the queue waits for an exclusive or active consumer of this connection.
    fn awaits_sole_of(&self, index: QueueIndex, conn: ConnId) -> bool {
        let sole = self.store.queue(index).consumers.awaited_sole();
        sole.is_some_and(|it| Some(it.origin) == self.consumers.origin_of(conn))
    }

    pub(crate) fn check_subscribe(
        &self,
        sub: SubId,
        spec: &SubscribeSpec,
    ) -> Result<QueueIndex, SubscribeError> {
        let index = self
            .store
            .find_in(spec.vhost, &spec.queue)
            .ok_or(SubscribeError::QueueNotFound)?;
        self.store
            .lookup()
            .check_owner(index, sub.conn)
            .map_err(|TopologyError { text, .. }| SubscribeError::ResourceLocked(text))?;
        self.check_exclusive(index, sub.conn, spec)?;
        check_declarations(&spec.throttles, &self.store.config().limits)?;
        let throttles = consumer_keys::resolve(self.store, self.throttles, index, spec)?;
        namespace::check(self.store, self.throttles, index, &throttles)?;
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
        let queue = self.store.queue(index);
        let is_reserved = queue
            .consumers
            .awaited_sole()
            .is_some_and(|it| it.is_exclusive);
        if is_reserved && self.awaits_sole_of(index, conn) {
            return Ok(());
        }
        let others = queue.settings().single_active_consumer || queue.consumers.has_any();
        if is_reserved || queue.consumers.exclusive().is_some() || (spec.exclusive && others) {
            let text = format!("{} in exclusive use", self.store.lookup().text_of(index));
            return Err(SubscribeError::AccessRefused(text));
        }
        Ok(())
    }

    /// Ends the consumer of a pop. Its leases are timed, so nothing is requeued.
    pub(crate) fn end_one_shot(&mut self, cx: &Cx<'_>, consumer: u32) {
        let Some(index) = self.consumers.at(consumer).map(|it| it.queue) else {
            return;
        };
        self.leave_queue(cx, index, consumer);
        FlowControl::new(self.store, self.consumers).drop_consumer(index, consumer);
        FlowControl::new(self.store, self.consumers).choose_active(index);
    }

    /// Gives a consumer the place that the queue has kept for its exclusive or active consumer.
    pub(crate) fn restore_sole(&mut self, index: QueueIndex, consumer: u32) {
        let queue = self.store.queue_mut(index);
        if queue
            .consumers
            .take_awaited_sole()
            .is_some_and(|it| !it.is_exclusive)
            && queue.settings().single_active_consumer
        {
            queue.consumers.activate(consumer);
        }
        self.store.note_clients(index);
    }

    /// Stops deliveries to a subscription.
    pub(crate) fn leave_queue(&mut self, cx: &Cx<'_>, index: QueueIndex, consumer: u32) {
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        let (was_ready, priority, frame_limit) =
            (it.is_ready, it.options.priority, it.options.frame_limit);
        it.is_ready = false;
        let throttles = core::mem::take(&mut it.options.throttles);
        let queue = self.store.queue_mut(index);
        queue.consumers.leave(consumer);
        if was_ready {
            queue
                .consumers
                .turns
                .remove(priority, frame_limit, consumer);
        }
        queue.used_at = cx.now;
        ThrottleGate::new(self.store, self.throttles).withdraw(
            cx.now,
            index,
            Declarer::Consumer,
            &throttles,
        );
        if !throttles.is_empty() {
            self.store.note_clients(index);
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
            cx.emit(it.sub.conn, self.store.catalog_lsn(), event);
        }
    }

    /// Tells the connections that their consumers must follow the queue.
    pub(crate) fn release_consumers(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for it in self.remove_consumers(cx.now, index) {
            let (token, outcome) = (it.sub.token, Outcome::Elsewhere);
            let event = match it.options.once {
                Some(_) if it.state == ConsumerState::Live => Event::Unavailable { token, outcome },
                None if it.options.owner.is_some() => Event::Queue(
                    token,
                    QueueEvent::SubscriptionEnded(SubscriptionEnd::Interrupted),
                ),
                Some(_) | None => Event::Queue(token, QueueEvent::Left(it.number)),
            };
            cx.emit(it.sub.conn, cx.journal.end(), event);
        }
    }

    /// Removes all consumers of a queue whose schedule ends, and leaves their leases as they are.
    fn remove_consumers(&mut self, now: Millis, index: QueueIndex) -> Vec<Consumer> {
        KeptThrottles::new(ThrottleGate::new(self.store, self.throttles), index)
            .end(now, Millis::NEVER);
        let all = self.store.queue_mut(index).consumers.take_all();
        let remove = |consumer| {
            let it = self.consumers.remove(consumer)?;
            FlowControl::new(self.store, self.consumers).cancel_ack_timer(&it, consumer);
            if it.state == ConsumerState::Live {
                ThrottleGate::new(self.store, self.throttles).withdraw(
                    now,
                    index,
                    Declarer::Consumer,
                    &it.options.throttles,
                );
            }
            Some(it)
        };
        all.into_iter().filter_map(remove).collect()
    }
}

/// The reply to a blocked pop whose queue was deleted.
pub(crate) const fn queue_deleted_event(token: u32) -> Event {
    Event::Queue(token, QueueEvent::Got(Err(GetError::NotFound)))
}
