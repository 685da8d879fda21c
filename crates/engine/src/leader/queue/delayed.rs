//! A queue's delayed messages in memory.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use tanda_model::Millis;

use super::lanes::returned::is_pageable;
use crate::state::lazy::Lazy;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Slot};

/// Approximate bytes of one element of a tree, with its share of a half-full node.
const ELEMENT_BYTES: usize = 40;

/// Messages that one step adds to the index by position.
const SLICE_MESSAGES: usize = 1024;

/// A due time and a position: the order in which delayed messages become ready.
pub(crate) type DueKey = (Millis, u64);

/// Delayed messages by due time.
#[derive(Debug, Default)]
pub(crate) struct Delayed {
    by_due: BTreeMap<DueKey, Slot>,
    /// By position, the due times that only this leader knows.
    unlogged: BTreeMap<u64, Millis>,
    /// Only for queues that drop their oldest messages on overflow.
    by_position: Option<BTreeMap<u64, (Millis, Slot)>>,
    /// Set while `by_position` lacks some of the messages after this one.
    indexed_until: Option<DueKey>,
    pageable: u64,
    retrying: u64,
}

impl Delayed {
    /// Drops the index used by [`Self::oldest_position`], or begins to build it.
    pub(super) fn track_oldest(&mut self, is_tracked: bool) {
        if is_tracked != self.by_position.is_some() {
            self.by_position = is_tracked.then(BTreeMap::new);
            // Positions begin at 1.
            self.indexed_until = is_tracked.then_some((Millis(0), 0));
            self.index_slice();
        }
    }

    pub(super) fn index_slice(&mut self) {
        if let (Some(index), Some(after)) = (&mut self.by_position, self.indexed_until) {
            let mut rest = self.by_due.range((Excluded(after), Unbounded));
            for (&(due, position), &slot) in rest.by_ref().take(SLICE_MESSAGES) {
                index.insert(position, (due, slot));
                self.indexed_until = Some((due, position));
            }
            self.indexed_until = rest.next().and(self.indexed_until);
        }
    }

    /// Whether the oldest message is not known yet.
    pub(crate) const fn is_indexing(&self) -> bool {
        self.indexed_until.is_some()
    }

    pub(super) fn insert(&mut self, state: &QueueState, due: Millis, slot: Slot) {
        let entry = state.entries.at(slot);
        if state.due(slot) != Some(due) {
            self.unlogged.insert(entry.position, due);
        }
        self.by_due.insert((due, entry.position), slot);
        self.pageable += u64::from(is_pageable(entry));
        self.retrying += u64::from(entry.has_used_attempt());
        if let Some(index) = &mut self.by_position {
            index.insert(entry.position, (due, slot));
        }
    }

    /// Returns whether the message was delayed until `due`.
    pub(super) fn remove(&mut self, entries: &Entries, due: Millis, slot: Slot) -> bool {
        let entry = entries.at(slot);
        let found = self.by_due.remove(&(due, entry.position)).is_some();
        self.pageable -= u64::from(found && is_pageable(entry));
        self.retrying -= u64::from(found && entry.has_used_attempt());
        if found && let Some(index) = &mut self.by_position {
            index.remove(&entry.position);
        }
        if found {
            self.unlogged.remove(&entry.position);
        }
        found
    }

    /// Returns whether the message was delayed.
    pub(super) fn take(&mut self, state: &QueueState, slot: Slot) -> bool {
        let unlogged = self.unlogged.get(&state.entries.at(slot).position);
        let due = unlogged.copied().or_else(|| state.due(slot));
        due.is_some_and(|due| self.remove(&state.entries, due, slot))
    }

    pub(super) fn len(&self) -> usize {
        self.by_due.len()
    }

    pub(super) const fn pageable(&self) -> u64 {
        self.pageable
    }

    /// The messages that have used an attempt.
    pub(crate) const fn retrying(&self) -> u64 {
        self.retrying
    }

    /// The message that is due first.
    pub(super) fn first(&self) -> Option<(DueKey, Slot)> {
        self.by_due
            .first_key_value()
            .map(|(key, slot)| (*key, *slot))
    }

    /// The position of the message that entered the queue first, in a queue that drops its head.
    pub(crate) fn oldest_position(&self) -> Option<u64> {
        self.by_position.as_ref()?.keys().next().copied()
    }

    /// The messages after `cursor` in order of due time; all of them for `None`.
    pub(crate) fn after(&self, cursor: Option<DueKey>) -> impl Iterator<Item = (DueKey, Slot)> {
        let from = cursor.map_or(Unbounded, Excluded);
        self.by_due
            .range((from, Unbounded))
            .map(|(key, slot)| (*key, *slot))
    }

    pub(super) fn is_unused(&self) -> bool {
        self.by_due.is_empty() && self.by_position.is_none()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let indexed = self.by_position.as_ref().map_or(0, BTreeMap::len);
        (self.by_due.len() + self.unlogged.len()) * ELEMENT_BYTES
            + indexed * (ELEMENT_BYTES + size_of::<u64>())
    }

    pub(super) fn assert_invariants(&self, entries: &Entries) {
        let pageable = self
            .by_due
            .values()
            .filter(|it| is_pageable(entries.at(**it)));
        assert_eq!(
            pageable.count() as u64,
            self.pageable,
            "delayed messages to page"
        );
        let slots = self.by_due.values();
        let retrying = slots.filter(|it| entries.at(**it).has_used_attempt());
        assert_eq!(retrying.count() as u64, self.retrying, "retries");
        let mut unlogged = self.unlogged.iter();
        assert!(unlogged.all(|(position, due)| self.by_due.contains_key(&(*due, *position))));
        if let Some(index) = &self.by_position
            && !self.is_indexing()
        {
            let expected: BTreeMap<_, _> = self.positions().collect();
            assert_eq!(*index, expected, "delayed messages by position");
        }
    }

    fn positions(&self) -> impl Iterator<Item = (u64, (Millis, Slot))> {
        self.after(None)
            .map(|((due, position), slot)| (position, (due, slot)))
    }
}

/// These methods do not allocate.
impl Lazy<Delayed> {
    /// Takes the oldest delayed message.
    pub(crate) fn take_oldest(&mut self, entries: &Entries) -> Option<Slot> {
        let (due, slot) = *self.by_position.as_ref()?.values().next()?;
        self.remove(entries, due, slot).then_some(slot)
    }

    /// Takes a message if the index by position has it.
    pub(crate) fn take_indexed(&mut self, entries: &Entries, slot: Slot) -> bool {
        let position = entries.at(slot).position;
        let found = (self.by_position.as_ref()).and_then(|it| it.get(&position).copied());
        found.is_some_and(|(due, _)| self.remove(entries, due, slot))
    }

    /// Takes the next delayed message after `cursor` with a position below `limit`, within
    /// the visit budget.
    pub(crate) fn take_after(
        &mut self,
        entries: &Entries,
        cursor: &mut Option<DueKey>,
        limit: u64,
        visits: &mut u32,
    ) -> Option<Slot> {
        let ((due, _), slot) =
            self.after(*cursor)
                .take(*visits as usize)
                .find(|&((due, position), _)| {
                    *visits -= 1;
                    *cursor = Some((due, position));
                    position < limit
                })?;
        self.remove(entries, due, slot).then_some(slot)
    }
}
