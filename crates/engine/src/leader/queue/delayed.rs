//! A queue's delayed messages.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use crate::Millis;
use crate::state::queue::entries::{Entries, Slot};

/// Approximate bytes of one element of a tree, including its share of the node.
const ELEMENT_BYTES: usize = size_of::<(Millis, Slot)>() + 16;

/// Delayed messages by due time.
#[derive(Debug, Default)]
pub(crate) struct Delayed {
    by_due: BTreeSet<(Millis, Slot)>,
    /// Only for queues that drop their oldest messages on overflow.
    by_position: Option<BTreeMap<u64, (Millis, Slot)>>,
}

impl Delayed {
    /// Builds or drops the index used by [`Self::oldest`].
    pub(super) fn track_oldest(&mut self, entries: &Entries, is_tracked: bool) {
        if is_tracked == self.by_position.is_some() {
            return;
        }
        let all = self.by_due.iter();
        let positions = all.map(|it| (entries.at(it.1).position, *it));
        self.by_position = is_tracked.then(|| positions.collect());
    }

    pub(super) fn insert(&mut self, entries: &Entries, due: Millis, slot: Slot) {
        self.by_due.insert((due, slot));
        if let Some(index) = &mut self.by_position {
            index.insert(entries.at(slot).position, (due, slot));
        }
    }

    /// Returns whether the message was delayed until `due`.
    pub(super) fn remove(&mut self, entries: &Entries, due: Millis, slot: Slot) -> bool {
        let found = self.by_due.remove(&(due, slot));
        if found && let Some(index) = &mut self.by_position {
            index.remove(&entries.at(slot).position);
        }
        found
    }

    pub(crate) fn len(&self) -> usize {
        self.by_due.len()
    }

    /// The message that is due first.
    pub(crate) fn first(&self) -> Option<(Millis, Slot)> {
        self.by_due.first().copied()
    }

    /// The message that entered the queue first.
    pub(super) fn oldest(&self) -> Option<(Millis, Slot)> {
        let first = self.by_position.as_ref()?.first_key_value();
        first.map(|(_, it)| *it)
    }

    /// The messages after `cursor` in order of due time; all of them for `None`.
    pub(crate) fn after(
        &self,
        cursor: Option<(Millis, Slot)>,
    ) -> impl Iterator<Item = (Millis, Slot)> {
        let from = cursor.map_or(Unbounded, Excluded);
        self.by_due.range((from, Unbounded)).copied()
    }

    pub(super) fn is_unused(&self) -> bool {
        self.by_due.is_empty() && self.by_position.is_none()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let indexed = self.by_position.as_ref().map_or(0, BTreeMap::len);
        self.by_due.len() * ELEMENT_BYTES + indexed * (ELEMENT_BYTES + size_of::<u64>())
    }

    pub(super) fn assert_invariants(&self) {
        if let Some(index) = &self.by_position {
            let indexed: BTreeSet<_> = index.values().copied().collect();
            assert_eq!(indexed, self.by_due, "delayed messages by position");
        }
    }
}
