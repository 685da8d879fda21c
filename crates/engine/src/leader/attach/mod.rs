//! Detaches the connections of a cluster node, and attaches them again
//! (docs/internals/forwarding.md).
//!
//! A new leader treats every connection of its predecessor as detached. The records of leases and
//! of each queue's clients tell it what to keep.

pub(crate) mod grace;
mod moved;

use bytes::Bytes;
use tanda_model::ids::QueueIndex;

use self::grace::Timer;
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::context::Cx;
use crate::leader::queue::leases::{Holder, Lease};
use crate::record::catalog::CatalogRecord;
use crate::record::clients::{QueueClients, SoleConsumer};
use crate::record::queue::QueueRecord;
use crate::{
    AttachedConsumer, AttachedWatch, Attachment, ConnId, ConsumerState, Engine, Event,
    ExchangeKind, Held, HeldLease, LeaseMode, Millis, Origin, QueueEvent, SubId, SubscriptionEnd,
    WatchEvent,
};

/// Graces that end per pass. Each may delete a queue.
const TIMERS_MAX: usize = 64;
/// The most outbound bytes that an attached connection is charged.
const OUTBOUND_BYTES_MAX: u64 = 1 << 30;

impl Engine {
    pub(crate) fn on_attach(&mut self, cx: &mut Cx<'_>, conn: ConnId, it: &Attachment) {
        if self.consumers.conn(conn).is_some() {
            return;
        }
        // The `Detach` of the previous attachment may wait behind an expensive request.
        if let Some(previous) = self.consumers.attached_from(it.origin) {
            self.detach(cx, previous);
        }
        self.consumers.connect(conn, it.limits, Some(it.origin));
        let outbound_bytes = it.outbound_bytes.min(OUTBOUND_BYTES_MAX);
        (self.consumers).charge(conn, outbound_bytes, Body::in_memory(&Bytes::new()));
        for id in self.grace.take_owned(it.origin, Millis::NEVER) {
            if let Some(index) = self.state.queues.index_of(id)
                && let Some(owner) = self.consumers.conn_mut(conn)
            {
                self.state.queues.at_mut(index).owner = Some(conn);
                owner.owned.push(id);
            }
        }
        for (pool, change) in &it.pools {
            self.on_pool(conn, *pool, *change);
        }
        for consumer in &it.consumers {
            self.restore_consumer(cx, conn, consumer);
        }
        for watch in &it.watches {
            let token = watch.token;
            if self.attach_watch(SubId { conn, token }, watch).is_none() {
                cx.emit(
                    conn,
                    self.catalog_lsn,
                    Event::Watch(token, WatchEvent::Ended),
                );
            }
        }
    }

    pub(crate) fn restore_consumer(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        it: &AttachedConsumer,
    ) {
        let token = it.token;
        let event = if self.would_redirect(it) {
            QueueEvent::Left(it.number)
        } else if self
            .attach_consumer(cx, SubId { conn, token }, it)
            .is_none()
            && it.state == ConsumerState::Live
        {
            QueueEvent::SubscriptionEnded(SubscriptionEnd::QueueDeleted)
        } else {
            return;
        };
        cx.emit(conn, self.catalog_lsn, Event::Queue(token, event));
    }

    fn attach_consumer(&mut self, cx: &Cx<'_>, sub: SubId, it: &AttachedConsumer) -> Option<()> {
        let is_live = it.state == ConsumerState::Live;
        let known = it.queue.map(|id| self.state.queues.index_of(id));
        let index = match is_live {
            true => self.check_subscribe(sub, &it.spec).ok()?,
            false => known.flatten()?,
        };
        let is_returning = (self.agenda.returns.iter()).any(|other| other.consumer == it.number);
        if known.is_some_and(|known| known != Some(index))
            || is_returning
            || !self.consumers.reserve_number(it.number)
        {
            return None;
        }
        let mut options = self.options_of(index, &it.spec);
        options.credit = if is_live { it.credit } else { Some(0) };
        if !is_live {
            options.throttles = Box::default();
        }
        let consumer = (self.consumers).insert_numbered(sub, index, options, it.state, it.number);
        if it.spec.lease != LeaseMode::Timed {
            self.claim(cx.now, index, it.number, &it.held);
        }
        let queue = self.state.queues.at_mut(index);
        if queue
            .awaited_sole()
            .is_some_and(|sole| sole.number == it.number)
        {
            self.restore_sole(index, consumer);
        }
        if is_live {
            self.state.queues.at_mut(index).on_subscription_attached();
            self.start_subscription(cx.now, index, consumer, &it.spec);
        } else {
            self.state.queues.at_mut(index).cancelled.push(consumer);
            self.drop_idle_getter(index, consumer);
            self.choose_active(index);
            self.touch(index);
        }
        Some(())
    }

    /// Gives a consumer the leases that are kept for these deliveries.
    fn claim(&mut self, now: Millis, index: QueueIndex, number: u64, held: &[HeldLease]) {
        for it in held {
            let queue = self.state.queues.at_mut(index);
            if let Some(lease) = queue.unclaimed_lease(it) {
                queue.lease(lease.slot, number, Holder::UNKNOWN, now, Millis::NEVER);
                self.hold(now, number, lease.slot);
            }
        }
    }

    /// Gives a consumer the place that the queue has kept for its exclusive or active consumer.
    pub(crate) fn restore_sole(&mut self, index: QueueIndex, consumer: u32) {
        let queue = self.state.queues.at_mut(index);
        if queue.take_awaited_sole().is_some_and(|it| !it.is_exclusive) && queue.has_single_active()
        {
            queue.active = Some(consumer);
        }
        self.note_clients(index);
    }

    fn attach_watch(&mut self, sub: SubId, it: &AttachedWatch) -> Option<()> {
        self.watches.unwatch(&mut self.consumers, sub);
        let (topology, conn) = (&self.state.topology, self.consumers.conn(sub.conn));
        let exchange = topology.find(it.spec.vhost, &it.spec.exchange);
        let exchange = exchange.filter(|it| it.routes_as == ExchangeKind::Topic)?;
        (self
            .watches
            .check(&it.spec, conn, topology, &self.config.limits))
        .ok()?;
        (self.watches).add(
            &mut self.consumers,
            sub,
            exchange.id(),
            &it.spec,
            it.in_flight,
        );
        Some(())
    }

    pub(crate) fn on_detach(&mut self, cx: &mut Cx<'_>, conn: ConnId) {
        self.detach(cx, conn);
        self.consumers.disconnect(conn);
    }

    /// Takes everything from a connection, and keeps for the grace what it can attach again.
    fn detach(&mut self, cx: &mut Cx<'_>, conn: ConnId) {
        let consumers = self.stop_serving(conn);
        let Some(it) = self.consumers.conn_mut(conn) else {
            return;
        };
        let origin = it.origin.unwrap_or_default();
        for id in core::mem::take(&mut it.owned) {
            if let Some(index) = self.state.queues.index_of(id) {
                let queue = self.state.queues.at_mut(index);
                self.grace.await_owner(cx.now, origin, queue);
            }
        }
        for consumer in consumers {
            self.detach_consumer(cx, consumer);
        }
    }

    fn detach_consumer(&mut self, cx: &mut Cx<'_>, consumer: u32) {
        let Some(index) = self.consumers.at(consumer).map(|it| it.queue) else {
            return;
        };
        let sole = self.sole_consumer(index);
        let Some(it) = self.consumers.at_mut(consumer) else {
            return;
        };
        let queue = self.state.queues.at_mut(index);
        let mut held = it.holds.take();
        while let Some((since, slot)) = held.pop_front() {
            if queue.is_held(it.number, since, slot) {
                let id = queue.entries.at(slot).id;
                queue.leases.insert(id, Lease::unclaimed(slot, cx.now));
            }
        }
        if it.is_live() && it.options.once.is_none() {
            self.grace.await_subscriptions(cx.now, 1, queue);
        }
        if let Some(sole) = sole.filter(|sole| sole.number == it.number) {
            self.grace.await_sole(cx.now, sole, queue);
        }
        self.end_consumer(cx, consumer, Held::Requeue);
    }

    /// Keeps what the clients of the previous leader had in a queue.
    pub(crate) fn await_clients(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let clients = queue.clients();
        if queue.config().amqp.as_ref().is_some_and(|it| it.exclusive) {
            (self.grace).await_owner(now, clients.owner.unwrap_or_default(), queue);
        }
        if clients.subscriptions > 0 {
            (self.grace).await_subscriptions(now, clients.subscriptions, queue);
        }
        if let Some(sole) = clients.sole {
            self.grace.await_sole(now, sole, queue);
        }
    }

    /// Ends the graces that are over. The queues' own timers end those of leases.
    pub(crate) fn run_grace(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..TIMERS_MAX {
            match self.grace.pop_due(cx.now) {
                None => return,
                Some(Timer::Owner(owner)) => {
                    for id in self.grace.take_owned(owner, cx.now) {
                        if let Some(index) = self.state.queues.index_of(id) {
                            self.delete_queue(cx, index);
                        }
                    }
                }
                Some(Timer::Consumers(id)) => {
                    if let Some(index) = self.state.queues.index_of(id)
                        && self.placement(index).is_here()
                    {
                        self.end_grace(cx, index);
                    }
                }
            }
        }
    }

    fn end_grace(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        if queue.end_grace(cx.now) {
            queue.used_at = cx.now;
            if self.auto_delete_if_unconsumed(cx, index) {
                return;
            }
        }
        self.note_clients(index);
        self.choose_active(index);
        self.touch(index);
    }

    /// Call when a queue's subscriptions, or its exclusive or active consumer, have changed.
    pub(crate) fn note_clients(&mut self, index: QueueIndex) {
        if self.config.is_replicated {
            let id = self.state.queues.at(index).identity().id;
            self.grace.changed.insert(id);
        }
    }

    /// Logs the clients of the queues that [`Self::note_clients`] has named.
    #[inline]
    pub(crate) fn write_clients(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.grace.changed.pop_first() {
            let index = self.state.queues.index_of(id);
            // A dead-letter queue has no record of its own.
            if let Some(index) = index.filter(|it| !self.state.queues.at(*it).is_dead_letter())
                && self.placement(index).is_here()
                && let clients = self.current_clients(index)
                && clients != self.state.queues.at(index).clients()
            {
                let record = QueueRecord {
                    clients: clients.boxed(),
                    ..self.state.queues.record(index)
                };
                self.commit(cx, CatalogRecord::Queue(Box::new(record)));
            }
        }
    }

    fn current_clients(&self, index: QueueIndex) -> QueueClients {
        let queue = self.state.queues.at(index);
        let mut subscriptions = 0;
        // The record of a Fila queue may hold large scripts, and its consumers are not attached.
        if queue.config().amqp.is_some() {
            let attached = (queue.consumers.iter()).filter_map(|it| self.consumers.at(*it));
            let attached = attached.filter(|it| it.options.once.is_none()).count();
            subscriptions = (queue.awaited_subscriptions())
                .saturating_add(u32::try_from(attached).unwrap_or(u32::MAX));
        }
        QueueClients {
            owner: queue.clients().owner,
            home: queue.placement(),
            subscriptions,
            sole: queue.awaited_sole().or_else(|| self.sole_consumer(index)),
        }
    }

    fn sole_consumer(&self, index: QueueIndex) -> Option<SoleConsumer> {
        let queue = self.state.queues.at(index);
        let it = self.consumers.at(queue.exclusive.or(queue.active)?)?;
        it.options.once.is_none().then_some(SoleConsumer {
            origin: self.origin_of(it.sub.conn)?,
            number: it.number,
            is_exclusive: queue.exclusive.is_some(),
        })
    }

    pub(crate) fn origin_of(&self, conn: ConnId) -> Option<Origin> {
        self.consumers.conn(conn)?.origin
    }
}
