//! The detached consumers that a queue waits for.

use tanda_model::cluster::attach::RemainingGrace;
use tanda_model::{ConnId, HeldLease, Millis, ThrottleSpec};

use crate::leader::queue::Queue;
use crate::leader::queue::leases::{Holder, Lease};
use crate::record::clients::SoleConsumer;
use crate::record::declared_throttles::DeclaredThrottles;
use crate::state::queue::entries::Slot;

/// How long a detached connection keeps its leases, its exclusive queues and its subscriptions'
/// places.
pub(crate) const GRACE_MS: u64 = 5_000;

/// The owner of an exclusive queue whose connection is detached. No connection has this ID.
pub(crate) const DETACHED: ConnId = ConnId(u64::MAX);
/// The owner of an exclusive queue whose connection has closed, until the queue is deleted.
pub(crate) const CLOSED: ConnId = ConnId(u64::MAX - 5);

/// The consumers that a queue waits for.
#[derive(Debug, Default)]
pub(crate) struct Awaited {
    pub(crate) subscriptions: u32,
    pub(crate) subscriptions_until: Millis,
    pub(crate) sole: Option<SoleConsumer>,
    pub(crate) sole_until: Millis,
    /// The declarations of detached consumers, which stay in force.
    pub(crate) throttles: DeclaredThrottles,
    pub(crate) throttles_until: Millis,
    /// The graces of a frozen queue, which do not run.
    pub(crate) suspended: RemainingGrace,
}

impl Queue {
    /// The lease that is kept for this delivery.
    pub(crate) fn unclaimed_lease(&self, it: &HeldLease) -> Option<Lease> {
        self.leases.find(it.id).filter(|lease| {
            lease.is_reclaim() && self.is_delivery(*lease, (0, it.deliveries, it.redrives))
        })
    }

    /// `None` if the queue waits for no consumer.
    pub(crate) fn remaining_grace(&self, now: Millis) -> Option<RemainingGrace> {
        let unclaimed = self.leases.iter().filter(|it| it.1.is_reclaim());
        let mut left = RemainingGrace {
            leases: unclaimed
                .map(|(id, it)| (*id, now.until(it.expires_at)))
                .collect(),
            ..RemainingGrace::default()
        };
        left.leases.sort_unstable();
        match &self.awaited {
            Some(it) if self.placement().is_frozen() => left.clone_from(&it.suspended),
            Some(it) => {
                let awaits_all = it.subscriptions > 0 && self.consumers.is_empty();
                left.subscriptions_ms = awaits_all.then(|| now.until(it.subscriptions_until));
                left.sole_ms = it.sole.map(|_| now.until(it.sole_until));
            }
            None => {}
        }
        (left != RemainingGrace::default()).then_some(left)
    }

    /// The subscriptions of detached connections.
    pub(crate) fn awaited_subscriptions(&self) -> u32 {
        self.awaited.as_ref().map_or(0, |it| it.subscriptions)
    }

    /// The exclusive or single active consumer, if its connection is detached.
    pub(crate) fn awaited_sole(&self) -> Option<SoleConsumer> {
        self.awaited.as_ref()?.sole
    }

    pub(crate) fn kept_throttles(&self) -> impl Iterator<Item = &ThrottleSpec> {
        let kept = self.awaited.iter().flat_map(|it| it.throttles.iter());
        kept.map(|(spec, _)| spec)
    }

    /// Whether the queue has a subscription or a blocked pop, or waits for a subscription.
    pub(crate) fn has_consumers(&self) -> bool {
        !self.consumers.is_empty() || self.awaited_subscriptions() > 0
    }

    pub(crate) fn on_subscription_attached(&mut self) {
        if let Some(awaited) = &mut self.awaited {
            awaited.subscriptions = awaited.subscriptions.saturating_sub(1);
        }
    }

    pub(crate) fn take_awaited_sole(&mut self) -> Option<SoleConsumer> {
        self.awaited.as_mut()?.sole.take()
    }

    /// Stops waiting for the consumers whose grace has ended. Returns whether a subscription was
    /// among them.
    pub(crate) fn end_grace(&mut self, now: Millis) -> bool {
        let Some(awaited) = &mut self.awaited else {
            return false;
        };
        // The leases of a single active consumer must end before the next one is activated.
        self.awaits_handover |= awaited
            .sole
            .take_if(|_| awaited.sole_until <= now)
            .is_some();
        let has_ended = awaited.subscriptions_until <= now;
        let had_any = has_ended && core::mem::take(&mut awaited.subscriptions) > 0;
        if has_ended && awaited.sole.is_none() && awaited.throttles.is_empty() {
            self.awaited = None;
        }
        had_any
    }
}

impl Lease {
    /// A lease whose connection is detached. It is requeued unless a consumer claims it in time.
    pub(crate) const fn unclaimed(slot: Slot, now: Millis) -> Self {
        Self {
            slot,
            consumer: 0,
            since: now,
            expires_at: now.after_ms(GRACE_MS),
            holder: Holder::RECLAIM,
        }
    }
}
