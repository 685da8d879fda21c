//! Fetches messages without a subscription.
//!
//! A connection's unacknowledged fetched messages belong to a pseudo-consumer, one per queue, that
//! exists while it holds any.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Counter;
use tanda_model::{
    ConnId, ConsumerState, DeliveryBatch, Event, FrameLimit, GetError, GetSpec, Got, LeaseMode,
    Lsn, QueueEvent, QueueRequest, ReplyTo, Request, Take, TopologyCode,
};

use super::batch::{add_item, new_batch};
use super::empty::EmptyCheck;
use super::evict::Evictor;
use super::pop::{Fetching, Pop, Pops, sub_of};
use super::turn_log::TurnLog;
use super::{Delivery, Picked, Scheduler};
use crate::leader::agenda::gets::WaitingGet;
use crate::leader::consumers::budget::outbound::Body;
use crate::leader::consumers::options::ConsumerOptions;
use crate::leader::consumers::turn::{PassScratch, Recipient};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::reads::ReadWait;
use crate::leader::queue::leases::Holder;
use crate::state::queue::entries::{Flags, Location};

/// Waiting gets that one pass answers.
const RETRIES_MAX: usize = 64;

/// Answers requests for single messages.
#[derive(derive_more::Constructor)]
pub(crate) struct Gets<'a> {
    core: &'a mut LeaderCore,
}

impl Gets<'_> {
    pub(crate) fn on_get(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, spec: GetSpec) {
        let Some(index) = self.find_or_refuse(cx, reply, &spec) else {
            return;
        };
        if let Take::NoAck | Take::Held { .. } = spec.take {
            Scheduler::new(self.core).catch_up(cx, index);
        }
        // A blocking pop waits as a consumer, so that it can time out or be cancelled.
        let is_behind = self.core.agenda().gets.has_any(index)
            && !matches!(spec.take, Take::Leased { wait_ms: 1.., .. });
        let mut get = WaitingGet {
            index,
            reply,
            spec,
            reads: 0,
            bucket_waits: 0,
        };
        if is_behind || self.answer(cx, &mut get).is_err() {
            self.core.agenda_mut().gets.push(get);
        }
    }

    /// Answers the gets whose reads have completed. They precede consumers, which would otherwise
    /// take all messages of each page.
    pub(crate) fn retry_waiting(&mut self, cx: &mut Cx<'_>) {
        self.core.agenda_mut().gets.on_pass();
        for _ in 0..RETRIES_MAX {
            let Some(mut get) = self.core.agenda_mut().gets.pop_resumed() else {
                break;
            };
            let request = Request::Queue(get.reply, QueueRequest::Get(get.spec.clone()));
            if self.core.config().has_groups && self.core.lookup().refuse_misdirected(cx, &request)
            {
                continue;
            }
            match self.find_or_refuse(cx, get.reply, &get.spec) {
                Some(index) if index == get.index => {
                    let budget = self.core.config().slice();
                    let mut core = self.core.changing(index);
                    Evictor::new(&mut core).expire_due(cx, index, budget);
                    core.pager(index).load_for_groups(cx, &mut { READS_MAX });
                    drop(core);
                    get.reads += 1;
                    if self.answer(cx, &mut get).is_err() {
                        self.core.agenda_mut().gets.put_back(get);
                    }
                }
                // The queue was deleted and created again.
                Some(_) => self.on_get(cx, get.reply, get.spec),
                None => {}
            }
        }
    }

    fn find_or_refuse(
        &self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        spec: &GetSpec,
    ) -> Option<QueueIndex> {
        let name = (spec.vhost, spec.queue.as_str());
        let error = match self.core.lookup().named_queue(reply.conn, name) {
            Ok(index) => return Some(index),
            Err(error) if error.code == TopologyCode::NotFound => GetError::NotFound,
            Err(error) => GetError::Topology(error),
        };
        let event = Event::Queue(reply.token, QueueEvent::Got(Err(error)));
        cx.emit(reply.conn, self.core.catalog_lsn(), event);
        None
    }

    fn answer(&mut self, cx: &mut Cx<'_>, get: &mut WaitingGet) -> Result<(), Fetching> {
        let (index, reply, spec) = (get.index, get.reply, &get.spec);
        let frame_limit = spec.frame_limit;
        let (after, got) = match spec.take {
            Take::Leased {
                max,
                lease_ms,
                wait_ms,
            } => {
                let pop = Pop {
                    frame_limit,
                    max,
                    lease_ms,
                    wait_ms,
                };
                return Pops::new(self.core).pop(cx, index, reply, pop, &mut get.bucket_waits);
            }
            Take::PeekNext { max } => {
                let batch = Pops::new(self.core).peek(cx, index, max);
                self.peek_reply(get, batch)?
            }
            Take::Oldest => {
                let batch = Pops::new(self.core).peek_oldest(cx, index);
                self.peek_reply(get, batch)?
            }
            Take::NoAck => {
                // The message may be leased until its session has sent it.
                let may_hold = frame_limit != FrameLimit::None;
                let getter = may_hold.then(|| self.getter(index, reply, None));
                self.get(cx, get, getter)?
            }
            Take::Held { ack_timeout_ms } => {
                let getter = self.getter(index, reply, ack_timeout_ms);
                self.get(cx, get, Some(getter))?
            }
        };
        let event = Event::Queue(reply.token, QueueEvent::Got(Ok(got)));
        cx.emit(reply.conn, after, event);
        Ok(())
    }

    /// The reply to a peek.
    fn peek_reply(
        &self,
        get: &WaitingGet,
        batch: Option<DeliveryBatch>,
    ) -> Result<(Lsn, Got), Fetching> {
        // The first pages of a long peek may be paged out again while it waits for the others.
        let wants_more = batch.is_none() || get.reads < READS_MAX;
        if wants_more && self.core.read_wait(get.index) != ReadWait::None {
            return Err(Fetching);
        }
        let queue = self.core.queue(get.index);
        let remaining = queue.depth();
        Ok((queue.stored_lsn, Got { batch, remaining }))
    }

    fn get(
        &mut self,
        cx: &mut Cx<'_>,
        get: &mut WaitingGet,
        getter: Option<(u32, u64)>,
    ) -> Result<(Lsn, Got), Fetching> {
        let (index, reply, spec) = (get.index, get.reply, &get.spec);
        self.core.queue_mut(index).used_at = cx.now;
        let recipient = Recipient {
            owner: None,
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
        let mut pass = core::mem::take(&mut self.core.consumers.pass);
        pass.allow_reads();
        let check = EmptyCheck::begin(&self.core.store, index);
        let batch = self.get_one(cx, index, reply.conn, recipient, &mut pass);
        let after = TurnLog::new(self.core).write_leases(cx, index, &mut pass);
        self.core.consumers.pass = pass;
        Scheduler::new(self.core).prefetch(cx, index);
        let must_wait = batch.is_none()
            && check.must_wait(
                &mut self.core.store,
                &self.core.throttles,
                &mut get.bucket_waits,
            );
        let counter = match spec.take == Take::NoAck {
            true => Counter::GetNoAck,
            false => Counter::Get,
        };
        match &batch {
            None if must_wait => {}
            None => self.core.count(index, Counter::GetEmpty, 1),
            Some(batch) => Scheduler::new(self.core).count_delivery(index, counter, batch),
        }
        if let Some((consumer, _)) = getter {
            self.core.flow().drop_idle_getter(index, consumer);
        }
        let remaining = self.core.queue(index).depth();
        if must_wait {
            return Err(Fetching);
        }
        Ok((after, Got { batch, remaining }))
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
        if self.core.queue(index).has_expired(cx.now) {
            // Expiry has a backlog, which may include the next message.
            return None;
        }
        for _ in 0..STEPS_MAX {
            if !self.may_get(index, recipient) || self.core.read_wait(index) == ReadWait::All {
                return None;
            }
            match Scheduler::new(self.core).pick_for(cx, index, recipient, pass) {
                Picked::Again => {}
                Picked::InPage(page) if pass.reads > 0 => {
                    pass.reads -= 1;
                    self.core.pager(index).load_for_delivery(cx, page);
                    if self.core.queue(index).has_expired(cx.now) {
                        return None;
                    }
                }
                Picked::InPage(_) | Picked::Nothing => return None,
                Picked::Message(delivery) => {
                    let Delivery {
                        slot, expires_at, ..
                    } = delivery;
                    let queue = self.core.store.queue(index);
                    let mut batch = new_batch(queue, recipient.number, cx.now, expires_at);
                    let bytes = add_item(queue, delivery, &mut batch).budget_bytes();
                    self.core
                        .consumers
                        .charge(conn, bytes, Body::of(queue, slot));
                    let entry = queue.entries.at(slot);
                    if entry.location != Location::Leased {
                        pass.gone.push(slot);
                        return Some(batch);
                    }
                    if !entry.flags.has(Flags::TRANSIENT) {
                        pass.untimed.push(entry.position);
                    }
                    self.core.flow().hold(cx.now, recipient.number, slot);
                    return Some(batch);
                }
            }
        }
        None
    }

    fn may_get(&self, index: QueueIndex, recipient: Recipient) -> bool {
        let (queue, budgets) = (self.core.store.queue(index), &self.core.consumers.budgets);
        let getter = self.core.consumers.index_of(recipient.number);
        let own = getter.and_then(|it| Some(self.core.consumers.at(it)?.unacked()));
        (recipient.lease == LeaseMode::NoAck || self.core.store.leases().allows(queue, own))
            && budgets.admits_next(queue, recipient.frame_limit)
    }

    /// Finds or creates the pseudo-consumer for a connection and queue.
    fn getter(
        &mut self,
        index: QueueIndex,
        reply: ReplyTo,
        ack_timeout_ms: Option<u64>,
    ) -> (u32, u64) {
        for consumer in self.core.queue(index).consumers.cancelled() {
            if let Some(it) = self.core.consumers.at(*consumer)
                && it.state == ConsumerState::Getter
                && it.sub.conn == reply.conn
            {
                return (*consumer, it.number);
            }
        }
        let options = ConsumerOptions {
            credit: Some(0),
            lease: LeaseMode::Connection,
            ack_timeout_ms: self.core.lookup().ack_timeout_ms(index, ack_timeout_ms),
            default_ack_timeout_ms: Some(ack_timeout_ms),
            ..ConsumerOptions::default()
        };
        let getter =
            self.core
                .consumers
                .insert(sub_of(reply), index, options, ConsumerState::Getter);
        self.core.queue_mut(index).consumers.add_cancelled(getter.0);
        getter
    }
}
