//! What a queue knows about its consumers and their leases.

pub(crate) mod awaited;
pub(crate) mod turns;

use tanda_model::{Millis, SettleItem};

use super::Queue;
use super::leases::Lease;
use crate::state::queue::entries::{Location, Slot};

impl Queue {
    /// Whether the message leased to `consumer` at `at` is still leased to it.
    pub(crate) fn is_held(&self, consumer: u64, at: Millis, slot: Slot) -> bool {
        let entry = self.entries.live(slot);
        let Some(entry) = entry.filter(|it| it.location == Location::Leased) else {
            return false;
        };
        let lease = self.leases.find(entry.id);
        lease.is_some_and(|it| it.consumer == consumer && it.slot == slot && it.since == at)
    }

    /// The lease that a settlement refers to.
    pub(crate) fn lease_for(&self, item: &SettleItem) -> Option<Lease> {
        let lease = self.leases.find(item.id);
        lease.filter(|lease| {
            (item.queue).matches_lease(lease.consumer, || self.entries.at(lease.slot).deliveries)
        })
    }

    pub(crate) fn owner(&self) -> Option<tanda_model::ConnId> {
        self.owner.as_deref().copied()
    }

    /// Whether this is an exclusive queue that only waits for its deletion.
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        self.owner() == Some(self::awaited::CLOSED)
    }

    pub(crate) fn has_single_active(&self) -> bool {
        self.settings().single_active_consumer
    }

    /// Whether the consumer is eligible under the single active consumer rule.
    pub(crate) fn may_serve(&self, consumer: u32) -> bool {
        !self.has_single_active() || self.active == Some(consumer)
    }

    /// Whether deliveries are logged, so that leases or the redelivered flag survive a restart.
    /// A fast queue with a reclaim grace holds back all its messages instead.
    pub(crate) fn remembers_deliveries(&self) -> bool {
        !self.is_fast() || self.settings().reclaim_grace_ms == 0
    }

    /// Whether deliveries do not wait for the log, which then lacks some changes of leases.
    #[inline]
    pub(crate) fn is_fast(&self) -> bool {
        !self.logs_leases(self.settings()) && !self.is_committed_by_leader
    }

    /// Call when the effective settings have changed, or a pending update has failed.
    pub(crate) fn follow_durability(&mut self) {
        self.state.is_committed_by_leader = self
            .policy
            .settings()
            .is_some_and(|it| self.logs_leases(it));
    }

    /// Whether a lease is that of this consumer, delivery count and redrive count. The consumer of
    /// an inherited lease is not known.
    pub(crate) fn is_delivery(&self, lease: Lease, delivery: (u64, u32, u32)) -> bool {
        let (entry, (consumer, deliveries, redrives)) = (self.entries.at(lease.slot), delivery);
        (lease.consumer == consumer || lease.consumer == 0)
            && (entry.deliveries, u32::from(entry.redrives)) == (deliveries, redrives)
    }

    /// When the queue expires unless it is used. `None` while it has work in progress.
    pub(crate) fn unused_until(&self) -> Option<Millis> {
        let expires_ms = self.settings().expires_ms?;
        let is_busy = self.in_flight() > 0 || self.pending_dead_letters.len() > 0;
        (!self.has_consumers() && !is_busy).then(|| self.used_at.after_ms(expires_ms))
    }

    /// Call after a change, so that `x-expires` counts from the end of the last lease.
    #[inline]
    pub(crate) fn follow_leases(&mut self, now: Millis) {
        if self.settings().expires_ms.is_none() {
            return;
        }
        if self.in_flight() > 0 {
            self.used_at = Millis::NEVER;
        } else if self.used_at == Millis::NEVER {
            self.used_at = now;
        }
    }

    /// Whether this is an auto-delete queue without consumers whose deletion has not begun.
    pub(crate) fn is_abandoned(&self) -> bool {
        !self.has_consumers() && self.definition().auto_delete && !self.is_closed()
    }
}
