//! What a node reports between steps.

use tanda_model::{DeliveryBatch, Millis};

use crate::leader::core::LeaderCore;
use crate::leader::settle::late::LateDelivery;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::guard::Guarded;
use crate::throttle::groups::unsent_tokens::UnsentTokens;

/// Tells the engine about its node: free space, the clock and the cluster version.
pub struct Conditions<'a> {
    pub(crate) core: &'a mut Guarded<LeaderCore>,
    pub(crate) is_preparing: &'a mut bool,
}

impl Conditions<'_> {
    /// Sets [`tanda_model::EngineConfig::cluster_version`].
    pub fn set_cluster_version(&mut self, version: u16) {
        self.core.change().config_mut().cluster_version = version;
    }

    /// Reports that the leases of a delivery are committed. Returns the milliseconds for which its
    /// throttles still hold it back; call this again after them.
    #[must_use]
    pub fn on_delivery_committed(&mut self, now: Millis, batch: &DeliveryBatch) -> u64 {
        if !batch.throttled {
            return 0;
        }
        let mut core = self.core.change();
        core.throttles.tokens.as_mut().map_or(0, |it| {
            now.until(it.lead.on_committed(now, batch.leased_at))
        })
    }

    /// Shows the contents of a delivery with [`DeliveryBatch::has_types`], before it is sent.
    pub fn on_contents(&mut self, batch: &DeliveryBatch) {
        if let Some(index) = self.core.index_of(batch.queue_id) {
            Accounting::new(&mut self.core.change()).on_contents(index, batch);
        }
    }

    /// Reports that a throttled delivery could be sent now. Returns `false` if its tokens have
    /// expired, so that it must be requeued instead.
    #[must_use]
    pub fn on_delivery_ready(&mut self, now: Millis, batch: &DeliveryBatch) -> bool {
        let throttles = &mut self.core.change().throttles;
        UnsentTokens { throttles, batch }.on_ready(now)
    }

    /// Reports that a delivery was not sent before `now`, so that its timeouts start now.
    pub fn on_delivery_waiting(&mut self, now: Millis, batch: &DeliveryBatch) {
        let core = &mut *self.core.change();
        LateDelivery { core, batch }.restart_timeouts(now);
    }

    /// Sets [`tanda_model::EngineConfig::wall_offset`] from a measurement.
    pub fn set_wall_offset(&mut self, measured: tanda_model::WallOffset) {
        let updated = self.core.config().wall_offset.updated(measured);
        if updated != self.core.config().wall_offset {
            let mut core = self.core.change();
            core.config_mut().wall_offset = updated;
            core.agenda_mut().schedules.wake_all();
        }
    }

    /// While set, requests that need space are rejected with `Storage`; settlements still work.
    pub fn set_storage_full(&mut self, full: bool) {
        self.core.change().space_mut().is_full = full;
    }

    /// Marks memory as the only shortage, so that dead letters may still be moved.
    pub fn set_lacks_only_memory(&mut self, only_memory: bool) {
        self.core.change().space_mut().lacks_only_memory = only_memory;
    }

    /// Sets the cause reported in `Storage` errors, such as "the disk is full".
    pub fn set_shortage(&mut self, cause: &'static str) {
        self.core.change().space_mut().shortage = cause;
    }

    /// Schedules all unlogged ledger changes for the next passes. Call it before the engine stops.
    pub fn flush_ledgers(&mut self) {
        if !self.core.space().is_full || self.core.space().lacks_only_memory {
            self.core.change().agenda_mut().ledgers.flush();
        }
    }

    /// Reports that background reads have completed. Call [`crate::Engine::run`] afterwards.
    pub fn on_fetched(&mut self) {
        self.core.change().storage_mut().fetches.on_fetched();
    }

    /// Suspends `x-expires` deletion until [`Self::on_serving`], since no client can connect yet.
    pub const fn on_preparing(&mut self) {
        *self.is_preparing = true;
    }

    /// Call when clients can connect. Restarts the `x-expires` timers, so that startup time does
    /// not count as idle.
    pub fn on_serving(&mut self, now: Millis) {
        *self.is_preparing = false;
        let queues = self.core.queues().iter();
        let expiring = queues.filter(|(_, queue)| queue.settings().expires_ms.is_some());
        for index in expiring.map(|(index, _)| index).collect::<Vec<_>>() {
            // The timer fires early and is rearmed.
            let core = &mut *self.core.change();
            let used_at = &mut core.queue_mut(index).used_at;
            *used_at = now.max(*used_at);
        }
    }
}
