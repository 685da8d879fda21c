//! Bookmarks say which mixed pages hold the messages of a list that is ordered by position, such as
//! a lane or an ordering group.
//!
//! A list has one bookmark per page, at the position of its first message there. If a bookmark
//! precedes all of a list's messages in memory, its page holds the list's next message.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Approximate memory of a bookmark, with its share of a half-full tree node.
const BOOKMARK_BYTES: usize = 48;
/// How many of a list's newest bookmarks [`Bookmarks::sparse_pages`] examines.
const EXAMINED_MAX: usize = 32;

/// A position in a list. Packed, because there are millions of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
pub(crate) struct ListPosition {
    pub(crate) list: u32,
    pub(crate) position: u64,
}

impl ListPosition {
    pub(in crate::leader::queue) const fn all_of(list: u32) -> RangeInclusive<Self> {
        let position = u64::MAX;
        Self { list, position: 0 }..=Self { list, position }
    }
}

#[derive(Clone, Copy, Debug)]
#[repr(C, packed(4))]
struct Bookmark {
    page: u64,
    /// The list's messages in the page.
    count: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Bookmarks(BTreeMap<ListPosition, Bookmark>);

impl Bookmarks {
    /// Adds the bookmarks of a page. `messages` must be sorted.
    pub(in crate::leader::queue) fn insert(&mut self, page: u64, messages: &[ListPosition]) {
        for (first, count) in by_list(messages) {
            self.add(page, first, count);
        }
    }

    pub(in crate::leader::queue) fn add(&mut self, page: u64, first: ListPosition, count: u32) {
        self.0.insert(first, Bookmark { page, count });
    }

    /// Removes the bookmarks of the page with these sorted messages.
    pub(in crate::leader::queue) fn remove(&mut self, messages: &[ListPosition]) {
        for (first, _) in by_list(messages) {
            self.0.remove(&first);
        }
    }

    /// The position and page of a list's first paged message.
    pub(in crate::leader::queue) fn first(&self, list: u32) -> Option<(u64, u64)> {
        self.first_from(list, 0)
    }

    /// Like [`Self::first`], among the pages that begin at or after `position`.
    pub(in crate::leader::queue) fn first_from(
        &self,
        list: u32,
        position: u64,
    ) -> Option<(u64, u64)> {
        let (at, bookmark) = self.0.range(ListPosition { list, position }..).next()?;
        (at.list == list).then_some((at.position, bookmark.page))
    }

    /// The last page of a list that begins before `position`.
    pub(in crate::leader::queue) fn last_before(&self, list: u32, position: u64) -> Option<u64> {
        let (at, bookmark) = self
            .0
            .range(..ListPosition { list, position })
            .next_back()?;
        (at.list == list).then_some(bookmark.page)
    }

    /// Counts a list's messages in the pages that begin before `position`.
    pub(in crate::leader::queue) fn count_before(&self, list: u32, position: u64) -> u64 {
        self.count_from(list, 0, position).0
    }

    /// Counts a list's messages in the pages that begin from `position` up to `end`. Also returns
    /// where its next page begins.
    pub(super) fn count_from(&self, list: u32, position: u64, end: u64) -> (u64, u64) {
        let later = self.0.range(ListPosition { list, position }..);
        let mut count = 0;
        for (at, bookmark) in later.take_while(|(at, _)| at.list == list) {
            if at.position >= end {
                return (count, at.position);
            }
            count += u64::from(bookmark.count);
        }
        (count, u64::MAX)
    }

    /// The pages of a list, each with the number of the list's messages in it.
    pub(in crate::leader::queue) fn pages(&self, list: u32) -> impl Iterator<Item = (u64, u32)> {
        let bookmarks = self.0.range(ListPosition::all_of(list));
        bookmarks.map(|(_, it)| (it.page, it.count))
    }

    /// Recent pages that hold fewer than `count` messages of a list.
    pub(super) fn sparse_pages(&self, list: u32, count: u32) -> impl Iterator<Item = u64> {
        let newest = self
            .0
            .range(ListPosition::all_of(list))
            .rev()
            .take(EXAMINED_MAX);
        newest
            .filter(move |(_, it)| it.count < count)
            .map(|(_, it)| it.page)
    }

    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        self.0.len() * BOOKMARK_BYTES
    }
}

/// The first message and the number of messages of each list in sorted `messages`.
pub(crate) fn by_list(messages: &[ListPosition]) -> impl Iterator<Item = (ListPosition, u32)> {
    let lists = messages.chunk_by(|a, b| a.list == b.list);
    lists.filter_map(|list| Some((*list.first()?, u32::try_from(list.len()).ok()?)))
}
