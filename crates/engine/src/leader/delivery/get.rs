//! Fetching messages without a subscription, and shared prefetch pools.
//!
//! A connection's unacknowledged fetched messages belong to a pseudo-consumer, one per queue, that
//! exists while it holds any.

use tanda_model::ids::QueueIndex;

use super::batch::{add_item, new_batch};
use super::pop::Pop;
use super::{Delivery, Picked};
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::consumers::options::ConsumerOptions;
use crate::leader::consumers::turn::{PassScratch, Recipient};
use crate::leader::context::Cx;
use crate::leader::queue::leases::Holder;
use crate::manage::monitor::Counter;
use crate::state::queue::entries::{Flags, Location};
use crate::{
    ConnId, ConsumerState, DeliveryBatch, Engine, Event, FrameLimit, GetError, GetSpec, Got,
    LeaseMode, Lsn, PoolChange, QueueEvent, ReplyTo, SubId, Take, TopologyCode,
};

impl Engine {
    /// Runs the queue's pending expiry and deliveries now, so that results do not depend on how
    /// requests are split across socket reads.
    pub(crate) fn catch_up(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        self.finish_store(cx);
        self.expire_due(cx, index, self.config.slice());
        if self.state.queues.at(index).can_deliver() {
            self.pass.allow_reads();
            self.serve(cx, index, cx.now);
        }
        self.touch(index);
    }

    pub(crate) fn on_get(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, spec: &GetSpec) {
        let named = self.named_queue(reply.conn, (spec.vhost, &spec.queue));
        if let (Ok(index), Take::NoAck | Take::Held { .. }) = (&named, spec.take) {
            self.catch_up(cx, *index);
        }
        let (after, result) = match named {
            Ok(index) => match spec.take {
                Take::Leased {
                    max,
                    lease_ms,
                    wait_ms,
                } => {
                    let frame_limit = spec.frame_limit;
                    return self.pop(
                        cx,
                        index,
                        reply,
                        Pop {
                            frame_limit,
                            max,
                            lease_ms,
                            wait_ms,
                        },
                    );
                }
                Take::PeekNext { max } => {
                    let batch = self.peek(cx, index, max);
                    self.peek_reply(index, batch)
                }
                Take::Oldest => {
                    let batch = self.peek_oldest(cx, index);
                    self.peek_reply(index, batch)
                }
                Take::NoAck => {
                    // A possibly oversized message is held until its session has sent it.
                    let may_hold = spec.frame_limit != FrameLimit::None;
                    let getter = may_hold.then(|| self.getter(index, reply, None));
                    let (after, got) = self.get(cx, index, reply, getter, spec);
                    (after, Ok(got))
                }
                Take::Held { ack_timeout_ms } => {
                    let getter = self.getter(index, reply, ack_timeout_ms);
                    let (after, got) = self.get(cx, index, reply, Some(getter), spec);
                    (after, Ok(got))
                }
            },
            Err(error) if error.code == TopologyCode::NotFound => {
                (self.catalog_lsn, Err(GetError::NotFound))
            }
            Err(error) => (self.catalog_lsn, Err(GetError::Topology(error))),
        };
        let token = reply.token;
        let event = Event::Queue(token, QueueEvent::Got(result));
        cx.emit(reply.conn, after, event);
    }

    /// The reply to a peek.
    fn peek_reply(
        &self,
        index: QueueIndex,
        batch: Option<DeliveryBatch>,
    ) -> (Lsn, Result<Got, GetError>) {
        let queue = self.state.queues.at(index);
        let remaining = queue.depth();
        (queue.stored_lsn, Ok(Got { batch, remaining }))
    }

    fn get(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        reply: ReplyTo,
        getter: Option<(u32, u64)>,
        spec: &GetSpec,
    ) -> (Lsn, Got) {
        self.state.queues.at_mut(index).used_at = cx.now;
        let recipient = Recipient {
            holder: Holder::UNKNOWN,
            number: getter.map_or(0, |(_, number)| number),
            lease: if spec.take == Take::NoAck {
                LeaseMode::NoAck
            } else {
                LeaseMode::Connection
            },
            frame_limit: spec.frame_limit,
            lease_ms: None,
        };
        let mut pass = core::mem::take(&mut self.pass);
        pass.allow_reads();
        let batch = self.get_one(cx, index, reply.conn, recipient, &mut pass);
        let after = self.write_leases(cx, index, &mut pass);
        self.pass = pass;
        let queue = self.state.queues.at_mut(index);
        match (&batch, spec.take) {
            (None, _) => self.monitor.count(queue, Counter::GetEmpty, 1),
            (Some(batch), Take::NoAck) => self.monitor.on_delivery(queue, Counter::GetNoAck, batch),
            (Some(batch), _) => self.monitor.on_delivery(queue, Counter::Get, batch),
        }
        if let Some((consumer, _)) = getter {
            self.drop_idle_getter(index, consumer);
        }
        self.touch(index);
        let remaining = self.state.queues.at(index).depth();
        (after, Got { batch, remaining })
    }

    /// Takes the next deliverable message, if the memory budgets allow it. The connection's own
    /// outbound limit does not apply, because a get cannot wait.
    fn get_one(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        conn: ConnId,
        recipient: Recipient,
        pass: &mut PassScratch,
    ) -> Option<DeliveryBatch> {
        /// Maximum individually throttled messages to skip.
        const STEPS_MAX: u32 = 1024;
        if self.state.queues.at(index).has_expired(cx.now) {
            // Expiry has a backlog, which may include the next message.
            return None;
        }
        for _ in 0..STEPS_MAX {
            if !self.may_get(index, recipient) {
                return None;
            }
            match self.pick_for(cx, index, recipient, pass) {
                Picked::Again => {}
                Picked::InPage(lane) if pass.reads > 0 => {
                    pass.reads -= 1;
                    self.load_page(cx, index, lane);
                    if self.state.queues.at(index).has_expired(cx.now) {
                        return None;
                    }
                }
                Picked::InPage(_) | Picked::Nothing => return None,
                Picked::Message(Delivery {
                    slot,
                    permit,
                    expires_at,
                }) => {
                    let queue = self.state.queues.at(index);
                    let mut batch = new_batch(queue, recipient.number, cx.now, expires_at);
                    batch.throttled = permit != 0;
                    let bytes = add_item(queue, slot, permit, &mut batch).budget_bytes();
                    self.consumers.charge(conn, bytes, Body::of(queue, slot));
                    let entry = queue.entries.at(slot);
                    if entry.location != Location::Leased {
                        pass.gone.push(slot);
                        return Some(batch);
                    }
                    if !entry.flags.has(Flags::TRANSIENT) {
                        pass.untimed.push(entry.position);
                    }
                    self.hold(cx.now, recipient.number, slot);
                    return Some(batch);
                }
            }
        }
        None
    }

    fn may_get(&self, index: QueueIndex, recipient: Recipient) -> bool {
        let (queue, budgets) = (self.state.queues.at(index), &self.consumers.budgets);
        let getter = self.consumers.index_of(recipient.number);
        let own = getter.and_then(|it| Some(self.consumers.at(it)?.unacked()));
        (recipient.lease == LeaseMode::NoAck || budgets.leases.allows(queue, own))
            && budgets.admits_next(queue, recipient.frame_limit)
    }

    /// Finds or creates the pseudo-consumer for a connection and queue.
    fn getter(
        &mut self,
        index: QueueIndex,
        reply: ReplyTo,
        ack_timeout_ms: Option<u64>,
    ) -> (u32, u64) {
        let sub = SubId {
            conn: reply.conn,
            token: reply.token,
        };
        for consumer in self.state.queues.at(index).cancelled.iter() {
            if let Some(it) = self.consumers.at(*consumer)
                && it.state == ConsumerState::Getter
                && it.sub.conn == reply.conn
            {
                return (*consumer, it.number);
            }
        }
        let options = ConsumerOptions {
            credit: Some(0),
            lease: LeaseMode::Connection,
            ack_timeout_ms: self.ack_timeout_ms(index, ack_timeout_ms),
            default_ack_timeout_ms: Some(ack_timeout_ms),
            ..ConsumerOptions::default()
        };
        let getter = self
            .consumers
            .insert(sub, index, options, ConsumerState::Getter);
        self.state.queues.at_mut(index).cancelled.push(getter.0);
        getter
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
}
