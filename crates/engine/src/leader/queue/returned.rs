//! The ready messages of a lane that are not linked into its FIFO.

use std::collections::BTreeMap;

use crate::state::queue::entries::{Entry, Flags, Slot};

/// Messages by position. Those with an expiry time of their own are kept apart, so that the next
/// message to reach the queue's TTL is found without a scan.
#[derive(Debug, Default)]
pub(super) struct Returned {
    queue_ttl: BTreeMap<u64, Slot>,
    own_expiry: BTreeMap<u64, Slot>,
}

impl Returned {
    pub(super) fn insert(&mut self, slot: Slot, entry: &Entry) {
        self.map_of(entry).insert(entry.position, slot);
    }

    /// Returns whether the message was there.
    pub(super) fn remove(&mut self, entry: &Entry) -> bool {
        self.map_of(entry).remove(&entry.position).is_some()
    }

    pub(super) fn len(&self) -> usize {
        self.queue_ttl.len() + self.own_expiry.len()
    }

    /// The first message at or after `position`.
    pub(super) fn first_from(&self, position: u64) -> Option<(u64, Slot)> {
        let maps = [&self.queue_ttl, &self.own_expiry].into_iter();
        let firsts = maps.filter_map(|map| map.range(position..).next());
        firsts.min().map(|(position, slot)| (*position, *slot))
    }

    /// The first message without an expiry time of its own.
    pub(super) fn first_with_queue_ttl(&self) -> Option<(u64, Slot)> {
        let first = self.queue_ttl.first_key_value();
        first.map(|(position, slot)| (*position, *slot))
    }

    pub(super) fn count_before(&self, position: u64) -> usize {
        self.queue_ttl.range(..position).count() + self.own_expiry.range(..position).count()
    }

    const fn map_of(&mut self, entry: &Entry) -> &mut BTreeMap<u64, Slot> {
        if entry.flags.has(Flags::EXPIRES) {
            &mut self.own_expiry
        } else {
            &mut self.queue_ttl
        }
    }
}
