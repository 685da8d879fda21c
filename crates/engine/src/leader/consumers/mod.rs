//! Connections and their subscriptions.

pub(crate) mod budget;
mod cancelled;
pub(crate) mod conn;
mod consumer;
pub(crate) mod flow;
mod holders;
pub(crate) mod options;
mod send_delay;
pub(crate) mod subscribe;
pub(crate) mod turn;
mod unacked;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tanda_base::collections::{IncrementalMap, Slab};
use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventConsumer;
use tanda_model::{ConnId, ConnLimits, ConsumerState, EngineConfig, Millis, Origin, SubId};

use self::budget::outbound::{Body, Outbound};
use self::budget::{Budgets, Shortage};
use self::cancelled::CancelledDeliveries;
use self::conn::Conn;
pub(crate) use self::consumer::Consumer;
use self::holders::Holders;
use self::options::ConsumerOptions;
use self::send_delay::SendDelay;
use self::turn::{PassScratch, Recipient};
use self::unacked::Unacked;
use crate::leader::queue::Queue;
use crate::leader::queue::tenants::shared_buffers::SharedBuffers;
use crate::leader::store::QueueStore;
use crate::leader::store::lease_budget::LeaseBudget;

/// An attached consumer's number is below this, so that the next numbers cannot overflow.
const NUMBER_MAX: u64 = 1 << 62;
const ENDED_TAGS_MAX: usize = 256;

/// A one-shot consumer, which ends after the first turn that delivers to it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Once {
    /// Lease duration; `None` = the queue's visibility timeout.
    pub(crate) lease_ms: Option<u64>,
}

/// All connections and subscriptions.
#[derive(Debug)]
pub(crate) struct Consumers {
    /// Index of each connection in `conns`.
    by_conn: IncrementalMap<ConnId, u32>,
    by_origin: BTreeMap<Origin, ConnId>,
    conns: Slab<Conn>,
    slots: Slab<Consumer>,
    by_number: IncrementalMap<u64, u32>,
    by_sub: IncrementalMap<SubId, u32>,
    /// The last consumers that ended with timed leases, whose expiry must name them.
    ended_tags: VecDeque<(u64, Arc<str>)>,
    next_number: u64,
    /// The distance between this engine's numbers. A consumer keeps its number when its queue
    /// moves, so each group has its own remainder.
    number_step: u64,
    pub(crate) budgets: Budgets,
    pub(crate) holders: Holders,
    pub(crate) cancelled: CancelledDeliveries,
    pub(crate) shared_buffers: SharedBuffers,
    pub(crate) pass: PassScratch,
}

impl Consumers {
    pub(crate) fn new(config: &EngineConfig, numbers_used: u64) -> Self {
        let hasher = config.hasher();
        let groups_max = tanda_model::GroupId::COUNT_MAX as u64;
        let number_step = if config.has_groups { groups_max } else { 1 };
        let first_number = (numbers_used.min(NUMBER_MAX) + 1).next_multiple_of(number_step);
        Self {
            by_conn: IncrementalMap::new(hasher.clone()),
            by_origin: BTreeMap::new(),
            conns: Slab::new(),
            slots: Slab::new(),
            by_number: IncrementalMap::new(hasher.clone()),
            by_sub: IncrementalMap::new(hasher),
            ended_tags: VecDeque::new(),
            next_number: first_number + u64::from(config.group.0),
            number_step,
            budgets: Budgets::new(config),
            shared_buffers: SharedBuffers::default(),
            pass: PassScratch::default(),
            cancelled: CancelledDeliveries::default(),
            holders: Holders::new(config.hasher()),
        }
    }

    pub(crate) fn connect(&mut self, conn: ConnId, limits: ConnLimits, origin: Option<Origin>) {
        self.by_origin.extend(origin.map(|it| (it, conn)));
        let fresh = Conn {
            id: conn,
            holder: self.holders.on_connect(conn, origin),
            origin,
            limits,
            outbound: Outbound::default(),
            has_waiters: false,
            consumers: Vec::new(),
            subscriptions: 0,
            watches: 0,
            deliveries: 0,
            owned: BTreeSet::new(),
            pools: BTreeMap::new(),
        };
        let number = self.conns.insert(fresh);
        let before = self.by_conn.insert(conn, number);
        assert!(before.is_none(), "{conn:?} connects twice");
    }

    pub(crate) fn disconnect(&mut self, conn: ConnId) -> Option<Conn> {
        self.release(conn, u64::MAX);
        let number = self.by_conn.remove(&conn)?;
        let gone = self.conns.remove(number)?;
        self.holders.on_disconnect(gone.holder);
        self.shared_buffers.on_disconnect(gone.holder);
        if let Some(origin) = gone
            .origin
            .filter(|it| self.attached_from(*it) == Some(conn))
        {
            self.by_origin.remove(&origin);
        }
        Some(gone)
    }

    /// The newest attachment of a cluster node's connection.
    pub(crate) fn attached_from(&self, origin: Origin) -> Option<ConnId> {
        self.by_origin.get(&origin).copied()
    }

    pub(crate) fn conn(&self, conn: ConnId) -> Option<&Conn> {
        let number = self.by_conn.get(&conn)?;
        self.conns.get(*number)
    }

    pub(crate) fn conn_mut(&mut self, conn: ConnId) -> Option<&mut Conn> {
        let number = self.by_conn.get(&conn)?;
        self.conns.get_mut(*number)
    }

    pub(crate) fn at(&self, consumer: u32) -> Option<&Consumer> {
        self.slots.get(consumer)
    }

    pub(crate) fn at_mut(&mut self, consumer: u32) -> Option<&mut Consumer> {
        self.slots.get_mut(consumer)
    }

    pub(crate) fn with_conn(&mut self, consumer: u32) -> Option<(&mut Consumer, &mut Conn)> {
        self.with_budgets(consumer).map(|(it, conn, _)| (it, conn))
    }

    #[inline]
    pub(crate) fn with_budgets(
        &mut self,
        consumer: u32,
    ) -> Option<(&mut Consumer, &mut Conn, &mut Budgets)> {
        let it = self.slots.get_mut(consumer)?;
        let conn = self.conns.get_mut(it.conn)?;
        // The connection may have closed and its slot been reused.
        (conn.id == it.sub.conn).then_some((it, conn, &mut self.budgets))
    }

    /// Counts a delivery that no consumer's turn produced.
    pub(crate) fn charge(&mut self, conn: ConnId, budget_bytes: u64, body: Body<'_>) {
        let number = self.by_conn.get(&conn);
        if let Some(conn) = number.and_then(|it| self.conns.get_mut(*it)) {
            let outbound = &mut self.budgets.outbound;
            outbound.charge(&mut conn.outbound, budget_bytes, body);
        }
    }

    /// Releases written or withdrawn deliveries. Returns whether a shared content was freed.
    pub(crate) fn release(&mut self, conn: ConnId, budget_bytes: u64) -> bool {
        let number = self.by_conn.get(&conn);
        let conn = number.and_then(|it| self.conns.get_mut(*it));
        let outbound = &mut self.budgets.outbound;
        conn.is_some_and(|conn| outbound.release(&mut conn.outbound, budget_bytes))
    }

    /// Notes that one of a consumer's leases has ended.
    #[inline(always)]
    pub(crate) fn on_lease_ended(&mut self, number: u64) -> Option<(u32, &mut Consumer)> {
        let consumer = self.index_of(number)?;
        let it = self.slots.get_mut(consumer)?;
        it.timed = it.timed.saturating_sub(1);
        if it.shortage == Some(Shortage::Leases) {
            self.budgets.waiters.on_settled(number);
        }
        Some((consumer, it))
    }

    /// Checks the budgets again for a consumer in the line of waiters.
    pub(crate) fn keeps_waiting(&mut self, consumer: u32, store: &QueueStore) -> bool {
        let Some((it, conn, budgets)) = self.with_budgets(consumer) else {
            return false;
        };
        let waits = it.shortage.is_some() && it.can_take(conn);
        let queue = store.queues().get(it.queue).filter(|_| waits);
        it.shortage = queue.and_then(|queue| budgets.shortage(store.leases(), queue, it, conn));
        conn.has_waiters |= it.shortage == Some(Shortage::Connection);
        it.shortage.is_some()
    }

    pub(crate) fn assert_invariants(&self) {
        let conns = self.conns.values().map(|it| &it.outbound);
        self.budgets.outbound.assert_invariants(conns);
        for it in self.slots.values() {
            let is_checked = self.budgets.waiters.contains(it) && !it.is_ready;
            let number = it.number;
            assert!(it.shortage.is_none() || is_checked, "{number} never wakes");
        }
    }

    /// Returns a scheduled consumer's delivery parameters, or marks it not ready if it cannot take
    /// the queue's next message.
    pub(crate) fn ready(
        &mut self,
        now: Millis,
        consumer: u32,
        queue: &Queue,
        leases: &LeaseBudget,
    ) -> Option<Recipient> {
        let (it, conn, budgets) = self.with_budgets(consumer)?;
        if !it.can_take(conn) {
            it.is_ready = false;
            return None;
        }
        if let Some(shortage) = budgets.shortage(leases, queue, it, conn) {
            (it.is_ready, it.shortage) = (false, Some(shortage));
            conn.has_waiters |= shortage == Shortage::Connection;
            budgets.waiters.push(now, it);
            return None;
        }
        Some(Recipient {
            holder: conn.holder,
            number: it.number,
            lease: it.options.lease,
            owner: it.options.owner,
            frame_limit: it.options.frame_limit,
            lease_ms: it.options.once.and_then(|once| once.lease_ms),
        })
    }

    pub(crate) fn find(&self, sub: SubId) -> Option<u32> {
        self.by_sub.get(&sub).copied()
    }

    /// The connection's waiting one-shot consumers.
    pub(crate) fn one_shot_consumers_of(&self, conn: ConnId) -> Vec<u32> {
        let all = self.conn(conn).map_or(&[][..], |it| &it.consumers);
        let asks = |consumer: &u32| {
            self.at(*consumer)
                .is_some_and(|it| it.options.once.is_some())
        };
        all.iter().copied().filter(asks).collect()
    }

    pub(crate) fn index_of(&self, number: u64) -> Option<u32> {
        self.by_number.get(&number).copied()
    }

    /// Adds a consumer and returns its index and number.
    pub(crate) fn insert(
        &mut self,
        sub: SubId,
        queue: QueueIndex,
        options: ConsumerOptions,
        state: ConsumerState,
    ) -> (u32, u64) {
        let number = self.next_number;
        self.next_number += self.number_step;
        (
            self.insert_numbered(sub, queue, options, state, number),
            number,
        )
    }

    /// Reserves the number of an attached consumer. Returns false if it is in use or invalid.
    pub(crate) fn reserve_number(&mut self, number: u64) -> bool {
        let is_free = (1..NUMBER_MAX).contains(&number) && !self.by_number.contains_key(&number);
        if is_free && number % self.number_step == self.next_number % self.number_step {
            self.next_number = self.next_number.max(number + self.number_step);
        }
        is_free
    }

    /// Adds a consumer with an unused number, and returns its index.
    pub(crate) fn insert_numbered(
        &mut self,
        sub: SubId,
        queue: QueueIndex,
        options: ConsumerOptions,
        state: ConsumerState,
        number: u64,
    ) -> u32 {
        let consumer = Consumer {
            sub,
            conn: self.by_conn.get(&sub.conn).copied().unwrap_or(u32::MAX),
            queue,
            number,
            credit: options.credit,
            options,
            state,
            is_ready: false,
            batch: u32::MAX,
            holds: Unacked::default(),
            timed: 0,
            shortage: None,
            place: None,
            ack_timer: None,
            send_delay: SendDelay::default(),
            last_delivery: 0,
        };
        let index = self.slots.insert(consumer);
        self.by_number.insert(number, index);
        if state == ConsumerState::Live {
            self.by_sub.insert(sub, index);
        }
        if let Some(conn) = self.conn_mut(sub.conn) {
            conn.consumers.push(index);
            conn.subscriptions += u32::from(state == ConsumerState::Live);
        }
        index
    }

    /// Cancels a subscription that still has unacknowledged messages. Its token may be reused.
    pub(crate) fn keep(&mut self, consumer: u32) {
        let Some((it, conn)) = self.with_conn(consumer) else {
            return;
        };
        it.state = ConsumerState::Kept;
        it.credit = Some(0);
        conn.subscriptions -= 1;
        let sub = it.sub;
        self.by_sub.remove(&sub);
    }

    pub(crate) fn remove(&mut self, consumer: u32) -> Option<Consumer> {
        let it = self.slots.remove(consumer)?;
        let is_live = it.state == ConsumerState::Live;
        self.by_number.remove(&it.number);
        self.cancelled.remove_all(it.number);
        if let Some(tag) = it.options.tag.clone().filter(|_| it.timed > 0) {
            self.ended_tags.truncate(ENDED_TAGS_MAX - 1);
            self.ended_tags.push_front((it.number, tag));
        }
        if is_live {
            self.by_sub.remove(&it.sub);
        }
        if let Some(conn) = self.conn_mut(it.sub.conn) {
            conn.subscriptions -= u32::from(is_live);
            if let Some(at) = conn.consumers.iter().position(|index| *index == consumer) {
                conn.consumers.remove(at);
            }
        }
        Some(it)
    }

    /// Describes a consumer for a history; `None` for the 0 of an inherited lease.
    #[cold]
    pub(crate) fn identify(&self, number: u64) -> Option<EventConsumer> {
        let it = self.index_of(number).and_then(|it| self.at(it));
        let ended = || {
            self.ended_tags
                .iter()
                .find(|it| it.0 == number)
                .map(|it| it.1.clone())
        };
        let conn = it.and_then(|it| self.conn(it.sub.conn));
        (number != 0).then(|| EventConsumer {
            number,
            tag: it.map_or_else(ended, |it| it.options.tag.clone()),
            conn: conn.map(|it| it.origin.map_or(it.id, |origin| origin.conn)),
        })
    }

    pub(crate) fn origin_of(&self, conn: ConnId) -> Option<Origin> {
        self.conn(conn)?.origin
    }
}
