//! The messages that wait for a throttle individually, in one list per bucket and lane.
//!
//! A list is ordered by position. Its later messages may be in mixed pages, which are stored as
//! pages of ready messages: only this leader knows their lists.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::Millis;

use super::BucketRef;
use crate::leader::queue::pages::bookmarks::ListPosition;
use crate::state::queue::entries::{NIL, Slot};

/// A list keeps this fraction of its messages when it writes a page. A shorter list writes none.
const KEPT_PART: u32 = 4;

/// Approximate memory, with the share of tree nodes and spare capacity.
const LIST_BYTES: usize = size_of::<WaitList>() + 64;
const MESSAGE_BYTES: usize = 32;
const PAGE_BYTES: usize = 64;
const RUN_BYTES: usize = 32;

/// The wait lists of one queue. Trees free their memory gradually, so no step frees all of it.
#[derive(Debug, Default)]
pub(crate) struct WaitLists {
    lists: BTreeMap<u32, Box<WaitList>>,
    by_key: BTreeMap<ListKey, u32>,
    last_id: u32,
    /// The messages in memory that a page can hold, and the others.
    pageable: BTreeMap<ListPosition, Slot>,
    pinned: BTreeMap<ListPosition, Slot>,
    /// The lists with a surplus, by its logarithm.
    by_surplus: BTreeSet<(u32, u32)>,
    surplus: u64,
    pages: BTreeMap<u64, Box<[Run]>>,
    runs: usize,
    /// The pages that hold the first message of a list.
    wanted: BTreeSet<u64>,
    unreadable: BTreeSet<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListKey {
    pub(super) throttle: u32,
    pub(super) lane: u32,
    pub(super) bucket: u32,
}

/// A list exists while it has waiting or woken messages.
#[derive(Debug, Default)]
pub(super) struct WaitList {
    pub(super) key: ListKey,
    pub(super) priority: u8,
    /// Waiting messages, including paged ones.
    pub(super) len: u32,
    /// Messages that have returned to the lane and are still there.
    pub(super) woken: u32,
    /// Those of them that reserve no capacity, because their lane could not deliver.
    pub(super) unreserved: u32,
    /// A hash of all the buckets of each message, if the messages agree in it.
    pub(super) signature: Option<u64>,
    pub(super) deficit: i64,
    /// Its last delivery, or else the start of its wait.
    pub(super) since: Option<Millis>,
    /// Neighbours on the bucket's ring; `NIL` while the list takes no turns.
    pub(super) prev: u32,
    pub(super) next: u32,
    pageable: u32,
    /// The list's first position in each of its pages, and the page's id. Sorted.
    bookmarks: VecDeque<(u64, u64)>,
}

/// Consecutive messages of a page that belong to one list.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) list: u32,
    count: u32,
}

/// Where the first message of a list is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Head {
    Message(Slot),
    InPage(u64),
}

impl ListKey {
    pub(super) const fn of(BucketRef { throttle, bucket }: BucketRef, lane: u32) -> Self {
        Self {
            throttle,
            lane,
            bucket,
        }
    }

    pub(super) const fn hold(self) -> BucketRef {
        let Self {
            throttle, bucket, ..
        } = self;
        BucketRef { throttle, bucket }
    }
}

impl WaitList {
    /// The messages that may move to a page.
    const fn surplus(&self) -> u32 {
        match self.pageable / KEPT_PART {
            0 => 0,
            kept => self.pageable - kept,
        }
    }
}

impl WaitLists {
    pub(in crate::leader::queue) fn len(&self) -> usize {
        self.lists.len()
    }

    pub(super) fn get(&self, list: u32) -> Option<&WaitList> {
        self.lists.get(&list).map(Box::as_ref)
    }

    #[expect(clippy::expect_used, reason = "a list outlives its messages")]
    pub(super) fn at(&self, list: u32) -> &WaitList {
        self.get(list).expect("the wait list exists")
    }

    #[expect(clippy::expect_used, reason = "a list outlives its messages")]
    pub(super) fn at_mut(&mut self, list: u32) -> &mut WaitList {
        self.lists.get_mut(&list).expect("the wait list exists")
    }

    pub(super) fn find(&self, key: ListKey) -> Option<u32> {
        self.by_key.get(&key).copied()
    }

    /// The lists from `key` on.
    pub(super) fn from(&self, key: ListKey) -> impl Iterator<Item = (ListKey, u32)> {
        self.by_key.range(key..).map(|(key, list)| (*key, *list))
    }

    /// The lists in which a lane waits for the buckets of a throttle.
    pub(super) fn lists_of(
        &self,
        throttle: u32,
        lane: u32,
    ) -> impl Iterator<Item = (ListKey, u32)> {
        let key = |bucket| ListKey::of(BucketRef { throttle, bucket }, lane);
        let lists = self.by_key.range(key(0)..=key(NIL));
        lists.map(|(key, list)| (*key, *list))
    }

    /// The bucket and the lane of each list, and since when it waits for a delivery.
    pub(crate) fn waits(&self) -> impl Iterator<Item = (BucketRef, u32, Millis)> {
        (self.lists.values()).filter_map(|it| Some((it.key.hold(), it.key.lane, it.since?)))
    }

    /// Each bucket for which messages of a lane wait, with those of them that are in memory.
    pub(crate) fn of_lane(
        &self,
        throttle: u32,
        lane: u32,
    ) -> impl Iterator<Item = (u32, impl Iterator<Item = Slot>)> {
        self.lists_of(throttle, lane).map(|(key, list)| {
            let pageable = self.pageable.range(ListPosition::all_of(list));
            let all = pageable.chain(self.pinned.range(ListPosition::all_of(list)));
            (key.bucket, all.map(|it| *it.1))
        })
    }

    /// The number of a lane's messages that wait for each bucket of a throttle.
    pub(crate) fn lengths(&self, throttle: u32, lane: u32) -> impl Iterator<Item = u32> {
        self.lists_of(throttle, lane).map(|it| self.at(it.1).len)
    }

    /// Finds or creates a list.
    pub(super) fn open(&mut self, key: ListKey, priority: u8) -> u32 {
        *self.by_key.entry(key).or_insert_with(|| {
            self.last_id = (self.last_id + 1) % NIL;
            while self.lists.contains_key(&self.last_id) {
                self.last_id = (self.last_id + 1) % NIL;
            }
            let list = WaitList {
                key,
                priority,
                prev: NIL,
                next: NIL,
                ..WaitList::default()
            };
            self.lists.insert(self.last_id, Box::new(list));
            self.last_id
        })
    }

    /// Separates a list that has only woken messages from its withdrawn throttle.
    pub(super) fn detach(&mut self, list: u32) {
        let key = self.at(list).key;
        self.by_key.remove(&key);
        self.at_mut(list).key.throttle = NIL;
    }

    pub(super) fn close_if_unused(&mut self, list: u32) {
        if let WaitList {
            len: 0,
            woken: 0,
            key,
            ..
        } = *self.at(list)
        {
            self.by_key.remove(&key);
            self.lists.remove(&list);
        }
    }

    /// The position and place of a list's first waiting message.
    pub(super) fn first(&self, list: u32) -> Option<(u64, Head)> {
        let in_memory = [&self.pageable, &self.pinned]
            .into_iter()
            .filter_map(|messages| {
                let (at, slot) = messages.range(ListPosition::all_of(list)).next()?;
                Some((at.position, Head::Message(*slot)))
            });
        let paged = self.get(list)?.bookmarks.front();
        in_memory
            .chain(paged.map(|(position, page)| (*position, Head::InPage(*page))))
            .min()
    }

    /// The first messages of at most `most` wait lists. One in a page is about to be loaded.
    pub(crate) fn heads(&self, most: usize) -> impl Iterator<Item = Slot> {
        (self.by_key.values().take(most)).filter_map(|list| self.head(*list))
    }

    /// Like [`Self::heads`], for the lists in which a lane waits for a throttle.
    pub(crate) fn heads_of(&self, throttle: u32, lane: u32) -> impl Iterator<Item = Slot> {
        (self.lists_of(throttle, lane)).filter_map(|it| self.head(it.1))
    }

    fn head(&self, list: u32) -> Option<Slot> {
        match self.first(list)? {
            (_, Head::Message(slot)) => Some(slot),
            (_, Head::InPage(_)) => None,
        }
    }

    /// Adds a message that is new or was paged. The caller counts a new one.
    pub(super) fn insert(&mut self, at: ListPosition, slot: Slot, is_pageable: bool) {
        if is_pageable {
            self.pageable.insert(at, slot);
            self.count_pageable(at.list, 1);
        } else {
            self.pinned.insert(at, slot);
        }
    }

    pub(super) fn remove(&mut self, at: ListPosition) {
        if self.pageable.remove(&at).is_some() {
            self.count_pageable(at.list, -1);
        } else {
            self.pinned.remove(&at);
        }
    }

    fn count_pageable(&mut self, list: u32, change: i32) {
        let wait_list = self.at_mut(list);
        let before = wait_list.surplus();
        wait_list.pageable = wait_list.pageable.saturating_add_signed(change);
        let after = wait_list.surplus();
        self.surplus = self.surplus + u64::from(after) - u64::from(before);
        let [before, after] = [before, after].map(|it| Some((it.checked_ilog2()?, list)));
        if before != after {
            if let Some(before) = before {
                self.by_surplus.remove(&before);
            }
            self.by_surplus.extend(after);
        }
    }

    /// The messages in memory that may move to pages.
    pub(crate) const fn surplus(&self) -> u64 {
        self.surplus
    }

    /// The lists, and the messages that they keep in memory although a page could hold them.
    pub(crate) fn kept(&self) -> u64 {
        (self.lists.len() + self.pageable.len()) as u64 - self.surplus
    }

    /// The surplus of the longest lists, each from its end. Long runs need the fewest bookmarks.
    pub(super) fn to_page(&self) -> impl Iterator<Item = Slot> {
        self.by_surplus.iter().rev().flat_map(|&(_, list)| {
            let messages = self.pageable.range(ListPosition::all_of(list)).rev();
            messages
                .take(self.at(list).surplus() as usize)
                .map(|(_, slot)| *slot)
        })
    }

    /// Replaces messages by their page. They are in the order of [`Self::to_page`].
    pub(super) fn add_page(&mut self, page: u64, messages: &[ListPosition]) {
        let mut runs = Vec::new();
        for run in messages.chunk_by(|a, b| a.list == b.list) {
            let Some(&ListPosition { list, position }) = run.last() else {
                continue;
            };
            run.iter().for_each(|at| self.remove(*at));
            let bookmarks = &mut self.at_mut(list).bookmarks;
            let at = bookmarks.partition_point(|(first, _)| *first < position);
            bookmarks.insert(at, (position, page));
            let count = u32::try_from(run.len()).unwrap_or(u32::MAX);
            runs.push(Run { list, count });
        }
        self.runs += runs.len();
        self.pages.insert(page, runs.into());
    }

    /// Forgets a page, whose messages have these positions, and returns them with their lists.
    pub(super) fn remove_page(
        &mut self,
        page: u64,
        mut positions: impl Iterator<Item = u64>,
    ) -> Vec<ListPosition> {
        let mut messages = Vec::new();
        for Run { list, count } in self.pages.remove(&page).unwrap_or_default() {
            let run = positions.by_ref().take(count as usize);
            messages.extend(run.map(|position| ListPosition { list, position }));
            let bookmarks = &mut self.at_mut(list).bookmarks;
            if let Some(first) = messages.last()
                && let Ok(at) = bookmarks.binary_search(&(first.position, page))
            {
                bookmarks.remove(at);
            }
            self.runs -= 1;
        }
        self.wanted.remove(&page);
        self.unreadable.remove(&page);
        messages
    }

    pub(crate) fn has_page(&self, page: u64) -> bool {
        self.pages.contains_key(&page)
    }

    pub(super) fn lists_in(&self, page: u64) -> Vec<u32> {
        self.pages
            .get(&page)
            .into_iter()
            .flatten()
            .map(|run| run.list)
            .collect()
    }

    /// Requests the page with a list's first message, so that it is in memory before its turn.
    pub(super) fn want_first(&mut self, list: u32) {
        if !self.pages.is_empty()
            && let Some((_, Head::InPage(page))) = self.first(list)
            && !self.is_unreadable(page)
        {
            self.wanted.insert(page);
        }
    }

    pub(crate) fn wanted(&self) -> impl ExactSizeIterator<Item = u64> {
        self.wanted.iter().copied()
    }

    /// The queue's timer retries such a page.
    pub(super) fn set_unreadable(&mut self, page: u64) {
        self.wanted.remove(&page);
        self.unreadable.insert(page);
    }

    pub(super) fn is_unreadable(&self, page: u64) -> bool {
        self.unreadable.contains(&page)
    }

    pub(super) fn has_unreadable(&self) -> bool {
        !self.unreadable.is_empty()
    }

    pub(crate) fn in_memory(&self) -> usize {
        self.pageable.len() + self.pinned.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.lists.len() * LIST_BYTES
            + self.in_memory() * MESSAGE_BYTES
            + self.pages.len() * PAGE_BYTES
            + self.runs * RUN_BYTES
    }

    pub(super) fn assert_invariants(&self) {
        let mut paged = BTreeMap::<u32, Vec<u32>>::new();
        for run in self.pages.values().flatten() {
            paged.entry(run.list).or_default().push(run.count);
        }
        for (&list, wait_list) in &self.lists {
            let runs = paged.remove(&list).unwrap_or_default();
            assert_eq!(
                runs.len(),
                wait_list.bookmarks.len(),
                "bookmarks of {wait_list:?}"
            );
            let [pageable, pinned] = [&self.pageable, &self.pinned]
                .map(|messages| messages.range(ListPosition::all_of(list)).count());
            assert_eq!(
                pageable, wait_list.pageable as usize,
                "pageable messages of {wait_list:?}"
            );
            let len = pageable + pinned + runs.iter().sum::<u32>() as usize;
            assert_eq!(len, wait_list.len as usize, "messages of {wait_list:?}");
            assert!(
                wait_list.len + wait_list.woken > 0,
                "{wait_list:?} is unused"
            );
            if let Some((_, Head::InPage(page))) = self.first(list) {
                let is_due = self.wanted.contains(&page) || self.is_unreadable(page);
                assert!(is_due, "the first page of {wait_list:?} is never loaded");
            }
        }
        assert!(paged.is_empty(), "pages of removed wait lists: {paged:?}");
        let surplus = self.lists.values().map(|it| u64::from(it.surplus()));
        assert_eq!(surplus.sum::<u64>(), self.surplus, "surplus of wait lists");
    }
}
