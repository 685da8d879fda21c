//! The detached consumers that a queue waits for.

use tanda_model::cluster::attach::RemainingGrace;
use tanda_model::{ConnId, Millis};

use crate::leader::queue::Queue;
use crate::record::clients::SoleConsumer;
use crate::record::declared_throttles::DeclaredThrottles;

/// How long a detached connection keeps its leases, its exclusive queues and its subscriptions'
/// places.
pub(crate) const GRACE_MS: u64 = 5_000;

/// The owner of an exclusive queue whose connection is detached. No connection has this ID.
pub(crate) const DETACHED: ConnId = ConnId(u64::MAX);
/// The owner of an exclusive queue whose connection has closed, until the queue is deleted.
pub(crate) const CLOSED: ConnId = ConnId(u64::MAX - 5);

/// The consumers that a queue waits for.
#[derive(Debug, Default)]
pub(super) struct Awaited {
    pub(super) subscriptions: u32,
    pub(super) subscriptions_until: Millis,
    /// The subscriptions may all have ended before the queue's latest declaration. That would have
    /// created a new queue, so their end must not auto-delete this one.
    pub(super) is_redeclared: bool,
    pub(super) sole: Option<SoleConsumer>,
    pub(super) sole_until: Millis,
    /// The declarations of detached consumers, which stay in force.
    pub(super) throttles: DeclaredThrottles,
    pub(super) throttles_until: Millis,
    /// The graces of a frozen queue, which do not run.
    pub(super) suspended: RemainingGrace,
}

/// `None` if the queue waits for no consumer.
pub(crate) fn remaining_grace(queue: &Queue, now: Millis) -> Option<RemainingGrace> {
    let unclaimed = queue.leases.iter().filter(|(_, lease)| lease.is_reclaim());
    let mut left = RemainingGrace {
        leases: unclaimed
            .map(|(id, it)| (*id, now.until(it.expires_at)))
            .collect(),
        ..RemainingGrace::default()
    };
    left.leases.sort_unstable();
    match &queue.consumers.awaited {
        Some(awaited) if queue.placement().is_frozen() => left.clone_from(&awaited.suspended),
        Some(awaited) => {
            let awaits_all = awaited.subscriptions > 0 && queue.consumers.live().is_empty();
            left.subscriptions_ms = awaits_all.then(|| now.until(awaited.subscriptions_until));
            left.sole_ms = awaited.sole.map(|_| now.until(awaited.sole_until));
        }
        None => {}
    }
    (left != RemainingGrace::default()).then_some(left)
}
