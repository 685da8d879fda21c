//! Finds a lane's oldest message that waits outside the lane, for `drop-largest`.

use std::collections::BTreeMap;

use super::entries::{Entry, Location, Slot};

/// Approximate bytes of one element of the tree, with its share of a half-full node.
const ELEMENT_BYTES: usize = 40;

/// The messages in memory that are delayed, throttled or behind the head of an ordering group.
#[derive(Debug)]
pub(crate) struct Unready {
    /// By lane and position.
    slots: BTreeMap<(u32, u64), Slot>,
    /// Set while messages from this slot on may be missing, because they preceded the index.
    pub(super) unindexed: Option<Slot>,
}

impl Unready {
    pub(super) const fn new() -> Self {
        Self {
            slots: BTreeMap::new(),
            unindexed: Some(0),
        }
    }

    /// The position and the slot of the lane's oldest message.
    pub(crate) fn oldest(&self, lane: u32) -> Option<(u64, Slot)> {
        let mut all = self.slots.range((lane, 0)..=(lane, u64::MAX));
        all.next().map(|((_, position), slot)| (*position, *slot))
    }

    pub(super) fn insert(&mut self, slot: Slot, entry: &Entry) {
        if is_unready(entry) {
            self.slots.insert((entry.lane, entry.position), slot);
        }
    }

    pub(crate) fn remove(&mut self, entry: &Entry) {
        if is_unready(entry) {
            self.slots.remove(&(entry.lane, entry.position));
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.slots.len() * ELEMENT_BYTES
    }

    pub(crate) fn assert_invariants<'a>(&self, entries: impl Iterator<Item = (Slot, &'a Entry)>) {
        let mut expected = Self::new();
        entries.for_each(|(slot, entry)| expected.insert(slot, entry));
        let is_indexed = |slot: Slot| self.unindexed.is_none_or(|from| slot < from);
        (expected.slots).retain(|key, slot| is_indexed(*slot) || self.slots.contains_key(key));
        assert_eq!(self.slots, expected.slots, "messages that are not ready");
    }
}

const fn is_unready(entry: &Entry) -> bool {
    use Location::{Behind, Delayed, Throttled};
    matches!(entry.location, Delayed | Throttled | Behind)
}
