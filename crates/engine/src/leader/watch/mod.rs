//! Watches: best-effort subscriptions to topic exchanges.
//!
//! A watch is notified in the step that routes a message; nothing is queued, logged or awaited for
//! it. This module tracks in-flight and dropped events; each topic exchange matches its own
//! watches.

pub(crate) mod notify;
pub(crate) mod requests;

use std::collections::BTreeMap;

use crate::api::ids::ExchangeId;
use crate::state::topology::watched::WatchId;
use crate::{ConnId, SubId};

#[derive(Debug)]
struct Watch {
    sub: SubId,
    exchange: ExchangeId,
    pattern: Box<str>,
    /// Maximum events in flight; at least one.
    buffer: u32,
    /// Events not yet sent.
    in_flight: u32,
    /// Messages dropped since the last event.
    dropped: u64,
}

impl Watch {
    /// Approximate memory usage, including the watch's nodes in the exchange's tree.
    fn memory_bytes(&self) -> usize {
        512 + 4 * self.pattern.len() + 160 * self.pattern.matches('.').count()
    }
}

/// All watches.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    slots: Vec<Option<Watch>>,
    free: Vec<WatchId>,
    by_sub: BTreeMap<SubId, WatchId>,
    /// Approximate memory usage.
    bytes: usize,
}

impl Watches {
    fn insert(&mut self, watch: Watch) -> WatchId {
        self.bytes += watch.memory_bytes();
        let id = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            WatchId(u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX))
        });
        self.by_sub.insert(watch.sub, id);
        if let Some(slot) = self.slots.get_mut(id.0 as usize) {
            *slot = Some(watch);
        }
        id
    }

    fn remove(&mut self, id: WatchId) -> Option<Watch> {
        let watch = self.slots.get_mut(id.0 as usize)?.take()?;
        self.by_sub.remove(&watch.sub);
        self.bytes = self.bytes.saturating_sub(watch.memory_bytes());
        self.free.push(id);
        if self.by_sub.is_empty() {
            // Free the tables when empty.
            *self = Self::default();
        }
        Some(watch)
    }

    fn at_mut(&mut self, id: WatchId) -> Option<&mut Watch> {
        self.slots.get_mut(id.0 as usize)?.as_mut()
    }

    fn find(&self, sub: SubId) -> Option<WatchId> {
        self.by_sub.get(&sub).copied()
    }

    fn of_conn(&self, conn: ConnId) -> impl Iterator<Item = WatchId> {
        let sub = |token| SubId { conn, token };
        let all = self.by_sub.range(sub(0)..=sub(u32::MAX));
        all.map(|(_, id)| *id)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_sub.len()
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Panics if the state is inconsistent. `is_known` reports whether an exchange has a watch;
    /// `in_exchanges` is their total count.
    pub(crate) fn assert_invariants(
        &self,
        in_exchanges: usize,
        is_known: impl Fn(ExchangeId, &str, WatchId) -> bool,
    ) {
        let live = self.slots.iter().flatten();
        assert_eq!(live.clone().count(), self.by_sub.len(), "watches");
        assert_eq!(self.by_sub.len(), in_exchanges, "watches of exchanges");
        let bytes = live.map(Watch::memory_bytes);
        assert_eq!(bytes.sum::<usize>(), self.bytes, "bytes of watches");
        for (sub, id) in &self.by_sub {
            let watch = self.slots.get(id.0 as usize).and_then(Option::as_ref);
            let Some(watch) = watch else {
                unreachable!("{sub:?} does not exist");
            };
            assert_eq!(watch.sub, *sub, "owner of the watch");
            assert!(
                watch.in_flight <= watch.buffer,
                "{sub:?} is over its buffer"
            );
            assert!(
                is_known(watch.exchange, &watch.pattern, *id),
                "the exchange does not know {sub:?}"
            );
        }
    }
}
