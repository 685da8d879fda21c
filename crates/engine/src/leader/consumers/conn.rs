//! One connection: its outbound budget and its prefetch pools.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{ConnId, ConnLimits, Origin, PoolChange, QueueId};

use super::budget::outbound::Outbound;
use crate::leader::queue::leases::Holder;

/// The scheduler's view of a connection.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(super) id: ConnId,
    pub(crate) holder: Holder,
    /// Set in a cluster.
    pub(crate) origin: Option<Origin>,
    pub(crate) limits: ConnLimits,
    /// Deliveries not yet written to the socket.
    pub(crate) outbound: Outbound,
    /// A consumer waits until the connection has written some of them.
    pub(crate) has_waiters: bool,
    /// Consumers in any state.
    pub(crate) consumers: Vec<u32>,
    /// Number of active subscriptions.
    pub(crate) subscriptions: u32,
    /// Total deliveries so far.
    pub(super) deliveries: u64,
    pub(crate) watches: u32,
    /// Exclusive queues.
    pub(crate) owned: BTreeSet<QueueId>,
    /// The shared prefetch pools. Unlimited pools have no entry.
    pub(super) pools: BTreeMap<u32, Pool>,
}

impl Conn {
    /// Whether the outbound budget allows more deliveries.
    pub(crate) const fn has_room(&self) -> bool {
        self.outbound.bytes() < self.limits.outbound_bytes_max
    }

    pub(crate) fn pool_has_room(&self, pool: u32) -> bool {
        self.pools.is_empty() || self.pools.get(&pool).is_none_or(|it| it.left > 0)
    }

    pub(crate) fn pool_limit(&self, pool: u32) -> Option<u32> {
        self.pools.get(&pool).map(|it| it.limit)
    }

    pub(crate) fn change_pool(&mut self, pool: u32, change: PoolChange) {
        match change {
            PoolChange::Unlimited => _ = self.pools.remove(&pool),
            PoolChange::Set { limit, left } => _ = self.pools.insert(pool, Pool { limit, left }),
            PoolChange::Add(more) => {
                if let Some(Pool { left, .. }) = self.pools.get_mut(&pool) {
                    *left = left.saturating_add(more);
                }
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pool {
    limit: u32,
    /// The remaining credit.
    left: i64,
}
