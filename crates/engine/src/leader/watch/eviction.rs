//! Selects the unused exchanges of pub/sub keys for eviction, so that ever-new keys cannot use up
//! `limits.exchanges_max`.

use std::collections::BTreeMap;

use tanda_model::ids::ExchangeId;
use tanda_model::{EngineConfig, Millis, VhostId};
use tanda_routing::WatchIndex;

use crate::leader::queue::consumers::awaited::GRACE_MS;
use crate::leader::store::QueueStore;

const UNUSED_MAX: u64 = 10_000;
/// Each such part of the memory limit allows one unused exchange.
const LIMIT_BYTES_EACH: u64 = 64 << 10;
/// The exchanges that one step examines, and those that it evicts.
const VISITS_MAX: usize = 1024;
const EVICTIONS_MAX: usize = 16;

#[derive(Debug)]
pub(crate) struct TopicEviction {
    /// The search continues here, so that old exchanges with watches do not hide the others.
    next: ExchangeId,
    paused_until: Millis,
}

impl TopicEviction {
    pub(super) const NEW: Self = Self {
        next: ExchangeId(0),
        paused_until: Millis(0),
    };

    /// Pauses the eviction while the nodes of a cluster attach their watches again.
    pub(crate) const fn await_watches(&mut self, now: Millis) {
        self.paused_until = now.after_ms(GRACE_MS);
    }

    /// The exchanges to delete before `vhost` gets a new one.
    pub(super) fn select(
        &mut self,
        now: Millis,
        store: &QueueStore,
        watched: &BTreeMap<ExchangeId, WatchIndex>,
        vhost: VhostId,
    ) -> Vec<ExchangeId> {
        let topology = store.topology();
        let candidates = topology.evictable();
        let unused_min = candidates.len().saturating_sub(watched.len());
        let exchanges_max = store.config().limits.exchanges_max;
        let is_needed = unused_min as u64 >= unused_max(store.config())
            || topology.check_new_exchange(vhost, exchanges_max).is_err();
        if !is_needed || now < self.paused_until || store.space().is_full {
            return Vec::new();
        }
        let in_turn = candidates
            .range(self.next..)
            .chain(candidates.range(..self.next));
        let visited = in_turn.take(VISITS_MAX).inspect(|it| self.next = **it);
        let unused = visited.filter(|it| !watched.contains_key(it));
        unused.take(EVICTIONS_MAX).copied().collect()
    }
}

fn unused_max(config: &EngineConfig) -> u64 {
    let by_memory = match config.memory_limit_bytes {
        0 => UNUSED_MAX,
        bytes => UNUSED_MAX.min(bytes / LIMIT_BYTES_EACH),
    };
    by_memory.min(u64::from(config.limits.exchanges_max) / 10)
}
