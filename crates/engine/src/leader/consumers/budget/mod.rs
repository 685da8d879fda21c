//! The shares of `memory.limit` that deliveries may use.
//!
//! Each budget has a threshold that falls as the budget fills, so a queue or connection that holds
//! much is stopped first, and memory remains for those that hold little. A consumer that is stopped
//! leaves the schedule and waits in [`Waiters`].

pub(crate) mod outbound;
pub(crate) mod waiters;

use tanda_model::{EngineConfig, FrameLimit, LeaseMode};

use self::outbound::{Body, OutboundBudget};
use self::waiters::Waiters;
use super::Consumer;
use super::conn::Conn;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::picks::Taken;
use crate::leader::store::lease_budget::{LeaseBudget, limit_bytes};

/// The budget that stops a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    /// Its queue holds its share of the unacknowledged messages.
    Leases,
    /// Its connection holds its share of the unwritten deliveries.
    Connection,
    /// Other unwritten deliveries leave no room for the next message.
    Body,
}

/// All budgets, and the consumers that wait for them.
#[derive(Debug)]
pub(crate) struct Budgets {
    pub(crate) outbound: OutboundBudget,
    pub(crate) waiters: Waiters,
}

impl Budgets {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let limit_bytes = limit_bytes(config);
        Self {
            outbound: OutboundBudget::new(limit_bytes, config.connections_bytes_max),
            waiters: Waiters::default(),
        }
    }

    /// The budget that does not allow the queue's next message for this consumer, if any.
    #[inline(always)]
    pub(crate) fn shortage(
        &self,
        leases: &LeaseBudget,
        queue: &Queue,
        it: &Consumer,
        conn: &Conn,
    ) -> Option<Shortage> {
        // A client can open any number of one-shot consumers, so they have no share of their own.
        let own = it.options.once.is_none().then(|| it.unacked());
        if it.options.lease != LeaseMode::NoAck && !leases.allows(queue, own) {
            Some(Shortage::Leases)
        } else if !self.outbound.has_room(&conn.outbound) {
            Some(Shortage::Connection)
        } else if !self.admits_next(queue, it.options.frame_limit) {
            Some(Shortage::Body)
        } else {
            None
        }
    }

    /// Whether the outbound budget has room for the queue's next message. A paged message is
    /// checked once its page is loaded.
    #[inline(always)]
    pub(crate) fn admits_next(&self, queue: &Queue, limit: FrameLimit) -> bool {
        !self.outbound.is_tight() || self.admits_head(queue, limit)
    }

    #[cold]
    fn admits_head(&self, queue: &Queue, limit: FrameLimit) -> bool {
        let lane = queue.lanes.turn_lane(&queue.state, limit);
        match lane.map(|lane| queue.lanes.head_of(&queue.entries, lane)) {
            Some(Taken::Message(slot)) => self.outbound.admits(Body::of(queue, slot)),
            Some(Taken::InPage(_) | Taken::Nothing) | None => true,
        }
    }
}
