//! What a node reports between steps.

use tanda_model::Millis;

use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

/// Tells the engine about its node: free space, the clock and the cluster version.
pub struct Conditions<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    is_preparing: &'a mut bool,
}

impl<'a> Conditions<'a> {
    pub(crate) const fn new(
        store: &'a mut QueueStore,
        throttles: &'a mut Throttles,
        is_preparing: &'a mut bool,
    ) -> Self {
        Self {
            store,
            throttles,
            is_preparing,
        }
    }

    /// Sets [`tanda_model::EngineConfig::cluster_version`].
    pub const fn set_cluster_version(&mut self, version: u16) {
        if self.store.config().cluster_version != version {
            self.throttles.migrate_from = Some(0);
        }
        self.store.config_mut().cluster_version = version;
    }

    /// Sets [`tanda_model::EngineConfig::wall_offset`] from a measurement.
    pub const fn set_wall_offset(&mut self, measured: tanda_model::WallOffset) {
        self.store.config_mut().wall_offset = self.store.config().wall_offset.updated(measured);
    }

    /// While set, requests that need space are rejected with `Storage`; settlements still work.
    pub const fn set_storage_full(&mut self, full: bool) {
        self.store.space_mut().is_full = full;
    }

    /// Marks memory as the only shortage, so that dead letters may still be moved.
    pub const fn set_lacks_only_memory(&mut self, only_memory: bool) {
        self.store.space_mut().lacks_only_memory = only_memory;
    }

    /// Sets the cause reported in `Storage` errors, such as "the disk is full".
    pub const fn set_shortage(&mut self, cause: &'static str) {
        self.store.space_mut().shortage = cause;
    }

    /// Schedules all unlogged ledger changes for the next passes. Call it before the engine stops.
    pub const fn flush_ledgers(&mut self) {
        if !self.store.space().is_full || self.store.space().lacks_only_memory {
            self.store.agenda_mut().ledgers.flush();
        }
    }

    /// Reports that background reads have completed. Call [`crate::Engine::run`] afterwards.
    pub fn on_fetched(&mut self) {
        self.store.storage_mut().fetches.on_fetched();
    }

    /// Suspends `x-expires` deletion until [`Self::on_serving`], since no client can connect yet.
    pub const fn on_preparing(&mut self) {
        *self.is_preparing = true;
    }

    /// Call when clients can connect. Restarts the `x-expires` timers, so that startup time does
    /// not count as idle.
    pub fn on_serving(&mut self, now: Millis) {
        *self.is_preparing = false;
        let queues = self.store.queues().iter();
        let expiring = queues.filter(|(_, queue)| queue.unused_until().is_some());
        for index in expiring.map(|(index, _)| index).collect::<Vec<_>>() {
            // The timer fires early and is rearmed.
            self.store.queue_mut(index).used_at = now;
        }
    }
}
