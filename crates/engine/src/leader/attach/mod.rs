//! Detaches the connections of a cluster node, and attaches them again
//! (docs/development/internals/forwarding.md).
//!
//! A new leader treats every connection of its predecessor as detached. The records of leases and
//! of each queue's clients tell it what to keep.

pub(crate) mod client_log;
pub(crate) mod graces;
pub(crate) mod timers;

use bytes::Bytes;
use tanda_model::ids::QueueIndex;
use tanda_model::{
    AttachedConsumer, AttachedWatch, Attachment, ConnId, ConsumerState, Event, ExchangeKind, Held,
    LeaseMode, Millis, QueueEvent, SubId, SubscriptionEnd, WatchEvent,
};

use self::client_log::ClientLog;
use self::timers::Grace;
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::queue::leases::{Holder, Lease};
use crate::leader::settle::returns::Requeuer;
use crate::leader::throttle::admit::ThrottleGate;
use crate::leader::throttle::kept::KeptThrottles;
use crate::leader::watch::Watches;

/// The most outbound bytes that an attached connection is charged.
const OUTBOUND_BYTES_MAX: u64 = 1 << 30;

/// Saves and restores a connection's consumers, watches and exclusive queues.
#[derive(derive_more::Constructor)]
pub(crate) struct Connections<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    watches: &'a mut Watches,
    grace: &'a mut Grace,
}

impl Connections<'_> {
    pub(crate) fn on_attach(&mut self, cx: &mut Cx<'_>, conn: ConnId, it: &Attachment) {
        if self.core.consumers.conn(conn).is_some() {
            return;
        }
        // The `Detach` of the previous attachment may wait behind an expensive request.
        if let Some(previous) = self.core.consumers.attached_from(it.origin) {
            self.detach(cx, previous);
        }
        self.core
            .consumers
            .connect(conn, it.limits, Some(it.origin));
        let outbound_bytes = it.outbound_bytes.min(OUTBOUND_BYTES_MAX);
        (self.core.consumers).charge(conn, outbound_bytes, Body::in_memory(&Bytes::new()));
        for id in self.grace.take_owned(it.origin, Millis::NEVER) {
            if let Some(index) = self.core.index_of(id)
                && let Some(owner) = self.core.consumers.conn_mut(conn)
            {
                self.core.store.queue_mut(index).consumers.set_owner(conn);
                owner.owned.insert(id);
            }
        }
        for (pool, change) in &it.pools {
            self.core.flow().on_pool(conn, *pool, *change);
        }
        for consumer in &it.consumers {
            self.restore_consumer(cx, conn, consumer);
        }
        for watch in &it.watches {
            let token = watch.token;
            if self.attach_watch(SubId { conn, token }, watch).is_none() {
                cx.emit(
                    conn,
                    self.core.catalog_lsn(),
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
        let event = if self.core.lookup().would_redirect(it) {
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
        cx.emit(conn, self.core.catalog_lsn(), Event::Queue(token, event));
    }

    fn attach_consumer(&mut self, cx: &Cx<'_>, sub: SubId, it: &AttachedConsumer) -> Option<()> {
        let is_live = it.state == ConsumerState::Live;
        let known = it.queue.map(|id| self.core.index_of(id));
        let index = match is_live {
            true => self
                .core
                .subscriptions()
                .check_subscribe(sub, &it.spec)
                .ok()?,
            false => known.flatten()?,
        };
        let is_returning =
            (self.core.agenda().returns.iter()).any(|other| other.consumer == it.number);
        if known.is_some_and(|known| known != Some(index))
            || is_returning
            || !self.core.consumers.reserve_number(it.number)
        {
            return None;
        }
        let mut options = self.core.subscriptions().options_of(index, &it.spec);
        options.credit = if is_live { it.credit } else { Some(0) };
        if !is_live {
            options.throttles = Box::default();
        }
        let consumer =
            (self.core.consumers).insert_numbered(sub, index, options, it.state, it.number);
        if it.spec.lease != LeaseMode::Timed {
            self.claim(cx.now, index, it);
        }
        let queue = self.core.queue_mut(index);
        if queue
            .consumers
            .awaited_sole()
            .is_some_and(|sole| sole.number == it.number)
        {
            self.core.subscriptions().restore_sole(index, consumer);
        }
        if is_live {
            self.core
                .queue_mut(index)
                .consumers
                .on_subscription_attached();
            self.core
                .subscriptions()
                .start_subscription(cx.now, index, consumer, &it.spec);
            // Such a consumer may be sent to another node next, and needs time to subscribe there.
            if !it.spec.needs_leader {
                let declared = self.core.subscriptions().throttles_of(index, &it.spec);
                KeptThrottles::new(self.core.gate(), index).on_attached(cx.now, &declared);
            }
        } else {
            self.core.queue_mut(index).consumers.add_cancelled(consumer);
            self.core.flow().drop_idle_getter(index, consumer);
            self.core.flow().choose_active(index);
        }
        Some(())
    }

    /// Gives a consumer the leases that are kept for these deliveries.
    fn claim(&mut self, now: Millis, index: QueueIndex, consumer: &AttachedConsumer) {
        let number = consumer.number;
        let holder = match consumer.spec.lease {
            LeaseMode::NoAck => Holder::NO_ACK,
            LeaseMode::Timed | LeaseMode::Connection => Holder::UNKNOWN,
        };
        for it in &consumer.held {
            let queue = self.core.queue_mut(index);
            if let Some(lease) = queue.leases.unclaimed(&queue.state, it) {
                queue.lease(Lease {
                    consumer: number,
                    holder,
                    since: now,
                    expires_at: Millis::NEVER,
                    ..lease
                });
                self.core.flow().hold(now, number, lease.slot);
            } else {
                self.core.flow().hold_without_lease(now, number, it.id);
            }
        }
    }

    fn attach_watch(&mut self, sub: SubId, it: &AttachedWatch) -> Option<()> {
        self.watches.unwatch(&mut self.core.consumers, sub);
        let topology = self.core.store.topology();
        let conn = self.core.consumers.conn(sub.conn);
        let exchange = topology.find(it.spec.vhost, &it.spec.exchange);
        let exchange = exchange.filter(|it| it.routes_as == ExchangeKind::Topic)?;
        (self
            .watches
            .check(&it.spec, conn, topology, &self.core.config().limits))
        .ok()?;
        (self.watches).add(
            &mut self.core.consumers,
            sub,
            exchange.id(),
            &it.spec,
            it.in_flight,
        );
        Some(())
    }

    pub(crate) fn on_detach(&mut self, cx: &mut Cx<'_>, conn: ConnId) {
        self.detach(cx, conn);
        self.core.consumers.disconnect(conn);
    }

    /// Takes everything from a connection, and keeps for the grace what it can attach again.
    fn detach(&mut self, cx: &mut Cx<'_>, conn: ConnId) {
        if self
            .core
            .consumers
            .conn(conn)
            .is_some_and(|it| it.watches > 0)
        {
            self.watches.eviction.await_watches(cx.now);
        }
        let consumers = self.stop_serving(conn);
        let Some(it) = self.core.consumers.conn_mut(conn) else {
            return;
        };
        let origin = it.origin.unwrap_or_default();
        for id in core::mem::take(&mut it.owned) {
            if let Some(index) = self.core.index_of(id) {
                let queue = self.core.store.queue_mut(index);
                self.grace.await_owner(cx.now, origin, queue);
            }
        }
        for consumer in consumers {
            self.detach_consumer(cx, consumer);
        }
    }

    fn detach_consumer(&mut self, cx: &mut Cx<'_>, consumer: u32) {
        let Some(index) = self.core.consumers.at(consumer).map(|it| it.queue) else {
            return;
        };
        let sole = ClientLog::new(&mut self.core.store, &self.core.consumers).sole_consumer(index);
        let Some(it) = self.core.consumers.at_mut(consumer) else {
            return;
        };
        let queue = self.core.store.queue_mut(index);
        let mut held = it.holds.take();
        while let Some((since, slot)) = held.pop_front() {
            if queue.leases.is_held(&queue.entries, it.number, since, slot) {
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
        for spec in &it.options.throttles {
            let gate = ThrottleGate::new(&mut self.core.store, &mut self.core.throttles);
            KeptThrottles::new(gate, index).keep(cx.now, spec, 1);
            self.grace
                .await_throttles(cx.now, self.core.store.queue_mut(index));
        }
        let abandoned = Requeuer::new(self.core).end_consumer(cx, consumer, Held::Requeue);
        debug_assert_eq!(abandoned, None, "the queue waits for this subscription");
    }

    /// Ends a connection's waits and watches. Returns its consumers, which the caller must end.
    pub(crate) fn stop_serving(&mut self, conn: ConnId) -> Vec<u32> {
        self.core.keyspace_parts().keyspaces.forget_conn(conn);
        self.core.store.agenda_mut().gets.on_disconnect(conn);
        self.inbound.blocked.on_disconnect(conn);
        self.watches.on_disconnect(&mut self.core.consumers, conn);
        let Some(it) = self.core.consumers.conn_mut(conn) else {
            return Vec::new();
        };
        // Prevent deliveries to this connection while its consumers are being ended.
        it.limits.outbound_bytes_max = 0;
        // Take the list, so that removing each consumer needs no search.
        core::mem::take(&mut it.consumers)
    }
}
