//! The ready messages of a lane that are not linked into its FIFO: requeued ones, those with their
//! own expiry time, and those that may move to mixed pages.

use std::collections::{BTreeMap, BTreeSet};

use super::oldest::Subset;
use crate::leader::queue::pages::bookmarks::{Bookmarks, ListPosition};
use crate::state::queue::entries::{Entry, Flags, NIL, Slot};

/// Approximate memory of a message in a tree, and of a lane's box with its first tree node.
const MESSAGE_BYTES: usize = 24;
const LANE_BYTES: usize = size_of::<Returned>() + 160;

/// One lane's messages by position. Those with an expiry time of their own form a second list, so
/// that the next message to reach the queue's TTL is found without a scan.
#[derive(Debug, Default)]
pub(crate) struct Returned {
    queue_ttl: List,
    own_expiry: List,
    /// Messages in mixed pages.
    paged: u32,
    /// While there are any, none of them has a lower position. Saves a search of the bookmarks.
    paged_from: u64,
}

#[derive(Debug, Default)]
struct List {
    slots: BTreeMap<u64, Slot>,
    pageable: u32,
}

/// Totals and bookmarks for the [`Returned`] sets of all lanes of a queue.
#[derive(Debug, Default)]
pub(crate) struct ReturnedIndex {
    pub(in crate::leader::queue) bookmarks: Bookmarks,
    /// The lists that have messages to page. The first message of a list stays in memory.
    to_page: BTreeSet<u32>,
    pageable: u64,
    memory_bytes: usize,
}

/// The number of the list that a ready message belongs to.
pub(in crate::leader::queue) const fn list_number(lane: u32, has_own_expiry: bool) -> u32 {
    lane << 1 | has_own_expiry as u32
}

pub(in crate::leader::queue) const fn lane_of(list: u32) -> u32 {
    list >> 1
}

/// Whether a message may go to a mixed page while it is ready or delayed. The head of an ordering
/// group may not.
pub(in crate::leader::queue) const fn is_pageable(entry: &Entry) -> bool {
    entry.group == NIL && !entry.flags.has(Flags::TRANSIENT)
}

impl Returned {
    /// Messages in memory and in mixed pages.
    pub(in crate::leader::queue) fn len(&self) -> usize {
        self.queue_ttl.slots.len() + self.own_expiry.slots.len() + self.paged as usize
    }

    pub(super) const fn has_pages(&self) -> bool {
        self.paged > 0
    }

    pub(super) const fn precedes_pages(&self, position: u64) -> bool {
        self.paged == 0 || position < self.paged_from
    }

    /// The first message in memory at or after `position`.
    pub(super) fn first_from(&self, position: u64) -> Option<(u64, Slot)> {
        let lists = [&self.queue_ttl, &self.own_expiry].into_iter();
        let firsts = lists.filter_map(|list| list.slots.range(position..).next());
        firsts.min().map(|(position, slot)| (*position, *slot))
    }

    /// The first message in memory of a subset.
    pub(in crate::leader::queue) fn first_in(&self, subset: Subset) -> Option<(u64, Slot)> {
        let first = |list: &List| {
            list.slots
                .first_key_value()
                .map(|(position, slot)| (*position, *slot))
        };
        match (first(&self.queue_ttl), subset) {
            (Some(one), Subset::All) => {
                Some(first(&self.own_expiry).map_or(one, |other| other.min(one)))
            }
            (None, Subset::All) => first(&self.own_expiry),
            (found, Subset::QueueTtl) => found,
        }
    }

    /// Counts the messages in memory before `position`, up to `most` of each list.
    pub(in crate::leader::queue) fn count_before(&self, position: u64, most: u64) -> usize {
        let count = |list: &List| list.slots.range(..position).zip(0..most).count();
        count(&self.queue_ttl) + count(&self.own_expiry)
    }

    /// The messages of a list from `from` on.
    pub(in crate::leader::queue) fn all_from(
        &self,
        from: ListPosition,
    ) -> impl Iterator<Item = (u64, Slot)> {
        let list = match from.list & 1 {
            0 => &self.queue_ttl,
            _ => &self.own_expiry,
        };
        let slots = list.slots.range(from.position..);
        slots.map(|(position, slot)| (*position, *slot))
    }

    /// Like [`Self::all_from`], except the list's first message.
    pub(in crate::leader::queue) fn later_from(
        &self,
        from: ListPosition,
    ) -> impl Iterator<Item = (u64, Slot)> {
        let first = self
            .all_from(ListPosition {
                position: 0,
                ..from
            })
            .next();
        self.all_from(from)
            .skip_while(move |message| Some(*message) == first)
    }

    const fn list_of(&mut self, entry: &Entry) -> (u32, &mut List) {
        let has_own_expiry = entry.flags.has(Flags::EXPIRES);
        let list = match has_own_expiry {
            true => &mut self.own_expiry,
            false => &mut self.queue_ttl,
        };
        (list_number(entry.lane, has_own_expiry), list)
    }
}

impl ReturnedIndex {
    /// Adds a message to `set`, which is that of its lane.
    pub(in crate::leader::queue) fn insert(
        &mut self,
        set: &mut Option<Box<Returned>>,
        slot: Slot,
        entry: &Entry,
    ) {
        let (number, list) = self.open(set).list_of(entry);
        list.slots.insert(entry.position, slot);
        self.memory_bytes += MESSAGE_BYTES;
        if is_pageable(entry) {
            list.pageable += 1;
            self.pageable += u64::from(list.pageable > 1);
            if list.pageable == 2 {
                self.to_page.insert(number);
            }
        }
    }

    /// Returns whether the message was in `set`.
    pub(in crate::leader::queue) fn remove(
        &mut self,
        set: &mut Option<Box<Returned>>,
        entry: &Entry,
    ) -> bool {
        let Some((number, list)) = set.as_mut().map(|it| it.list_of(entry)) else {
            return false;
        };
        if list.slots.remove(&entry.position).is_none() {
            return false;
        }
        self.memory_bytes -= MESSAGE_BYTES;
        if is_pageable(entry) {
            self.pageable -= u64::from(list.pageable > 1);
            if list.pageable == 2 {
                self.to_page.remove(&number);
            }
            list.pageable -= 1;
        }
        if set.take_if(|it| it.len() == 0).is_some() {
            self.memory_bytes -= LANE_BYTES;
        }
        true
    }

    /// Counts messages of `set` that are now in a mixed page.
    pub(super) fn add_paged(&mut self, set: &mut Option<Box<Returned>>, first: u64, count: u32) {
        let set = self.open(set);
        if set.precedes_pages(first) {
            set.paged_from = first;
        }
        set.paged += count;
    }

    /// Call after the messages of a loaded page have been inserted, and its bookmarks removed.
    pub(super) fn remove_paged(&self, set: &mut Option<Box<Returned>>, lane: u32, count: u32) {
        if let Some(set) = set {
            set.paged -= count;
            set.paged_from = self
                .first_paged(lane, Subset::All)
                .map_or(0, |(position, _)| position);
        }
    }

    /// The position and page of a lane's first message in a mixed page.
    pub(super) fn first_paged(&self, lane: u32, subset: Subset) -> Option<(u64, u64)> {
        let first = |has_own_expiry| self.bookmarks.first(list_number(lane, has_own_expiry));
        let own = (subset == Subset::All).then(|| first(true)).flatten();
        first(false).into_iter().chain(own).min()
    }

    /// Counts a lane's messages in the mixed pages that begin before `position`.
    pub(super) fn paged_before(&self, lane: u32, position: u64) -> u64 {
        let lists = [false, true].map(|it| list_number(lane, it)).into_iter();
        lists
            .map(|list| self.bookmarks.count_before(list, position))
            .sum()
    }

    /// The lists from `from` on that have messages to page.
    pub(in crate::leader::queue) fn lists_to_page(&self, from: u32) -> impl Iterator<Item = u32> {
        self.to_page.range(from..).copied()
    }

    pub(in crate::leader::queue) fn pageable_lists(&self) -> u64 {
        self.to_page.len() as u64
    }

    pub(in crate::leader::queue) const fn pageable(&self) -> u64 {
        self.pageable
    }

    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        self.memory_bytes + self.bookmarks.memory_bytes()
    }

    fn open<'a>(&mut self, set: &'a mut Option<Box<Returned>>) -> &'a mut Returned {
        set.get_or_insert_with(|| {
            self.memory_bytes += LANE_BYTES;
            Box::default()
        })
    }
}
