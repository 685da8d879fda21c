//! The next messages of a queue in position order, for peeks and redrives in progress.
//!
//! A queue has no index by position, so a window is filled by one pass over its slots and pages,
//! keeping the lowest positions. Paging reports the messages that it moves meanwhile, so that the
//! pass misses none.

use std::collections::BTreeMap;
use std::ops::Range;

use tanda_model::{MessageId, ReplyTo};

use super::found::Found;
use super::missing::MissingIds;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Slot};

/// The windows of one queue, by the request that they serve.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    open: Vec<(ReplyTo, Window)>,
    /// Restores need the same reports from paging.
    pub(crate) missing: MissingIds,
}

#[derive(Debug)]
pub(crate) struct Window {
    /// The start rises as messages are visited, and the end falls to keep within `capacity`.
    positions: Range<u64>,
    capacity: usize,
    /// The only message that paging reports.
    id: Option<MessageId>,
    places: BTreeMap<u64, Place>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    /// Stale once the message has left the queue.
    Memory(Slot),
    Page(Found),
}

impl Windows {
    pub(in crate::leader::queue) const fn is_empty(&self) -> bool {
        self.open.is_empty() && self.missing.is_empty()
    }

    pub(crate) fn open(&mut self, owner: ReplyTo, positions: Range<u64>, capacity: usize) {
        let window = Window {
            positions,
            capacity,
            id: None,
            places: BTreeMap::new(),
        };
        self.open.push((owner, window));
    }

    /// Opens a window that follows one message.
    pub(crate) fn open_for(&mut self, owner: ReplyTo, id: MessageId) {
        self.open(owner, 0..u64::MAX, usize::MAX);
        if let Some((_, window)) = self.open.last_mut() {
            window.id = Some(id);
        }
    }

    /// Removes a window and returns the position to continue at.
    pub(crate) fn close(&mut self, owner: ReplyTo) -> Option<u64> {
        let at = self.open.iter().position(|(other, _)| *other == owner)?;
        let (_, window) = self.open.swap_remove(at);
        self.open.shrink_to_fit();
        let first = window.places.keys().next();
        Some(first.copied().unwrap_or(window.positions.end))
    }

    pub(crate) fn of(&mut self, owner: ReplyTo) -> Option<&mut Window> {
        let found = self.open.iter_mut().find(|(other, _)| *other == owner);
        found.map(|(_, window)| window)
    }

    /// The places of the messages that a window has yet to visit.
    pub(crate) fn places(&self, owner: ReplyTo) -> impl Iterator<Item = Place> {
        let own = self.open.iter().filter(move |(other, _)| *other == owner);
        own.flat_map(|(_, window)| window.places.values().copied())
    }

    pub(crate) fn on_paged_in(&mut self, entries: &Entries, slots: &[Slot]) {
        for slot in slots {
            self.missing.on_seen(entries.at(*slot).id);
        }
        for (_, window) in &mut self.open {
            for slot in slots {
                let entry = entries.at(*slot);
                if window.id.is_none_or(|id| id == entry.id) {
                    window.offer(entry.position, Place::Memory(*slot));
                }
            }
        }
    }

    pub(crate) fn on_paged_out(&mut self, found: Found) {
        self.missing.on_seen(found.message.id);
        for (_, window) in &mut self.open {
            window.offer_paged(found);
        }
    }
}

impl Window {
    pub(crate) const fn overlaps(&self, first: u64, last: u64) -> bool {
        first < self.positions.end && last >= self.positions.start
    }

    pub(crate) fn offer(&mut self, position: u64, place: Place) {
        if !self.positions.contains(&position) {
            return;
        }
        self.places.insert(position, place);
        if self.places.len() > self.capacity
            && let Some((last, _)) = self.places.pop_last()
        {
            self.positions.end = last;
        }
    }

    pub(crate) fn offer_paged(&mut self, found: Found) {
        if self.id.is_none_or(|id| id == found.message.id) {
            self.offer(found.message.position, Place::Page(found));
        }
    }

    /// The first message that is still in the queue.
    pub(crate) fn first(&mut self, queue: &QueueState) -> Option<Found> {
        loop {
            let (&position, &place) = self.places.first_key_value()?;
            let is_there = |slot| {
                queue
                    .entries
                    .live(slot)
                    .is_some_and(|it| it.position == position)
            };
            match place {
                Place::Page(found) => return Some(found),
                Place::Memory(slot) if is_there(slot) => {
                    return Some(Found::in_memory(queue, slot));
                }
                Place::Memory(_) => self.advance(),
            }
        }
    }

    /// Passes the first message.
    pub(crate) fn advance(&mut self) {
        if let Some((position, _)) = self.places.pop_first() {
            self.positions.start = position + 1;
        }
    }
}
