//! The fairness keys of a queue. The messages of one key and priority form a *lane*, and entries
//! refer to it by number.

use core::hash::{BuildHasher, Hash, Hasher};
use std::collections::VecDeque;
use std::sync::LazyLock;

use ahash::RandomState;
use tanda_base::collections::{IncrementalTable, ShrinkIfSparse, Slab};

use super::entries::NIL;
use crate::record::page::PagedLane;
use crate::storage::page_ref::PageRef;

/// One lane.
#[derive(Debug, Default)]
pub(crate) struct FairnessKey {
    pub(crate) name: Box<str>,
    /// The weight of the newest message that was published with the key.
    pub(crate) weight: u32,
    /// The lane's messages, in memory and in pages; 0 in a free lane.
    pub(crate) held: u32,
    /// Those of them in mixed pages.
    pub(crate) mixed: u32,
    /// The snapshot generation in which `mixed` was last saved or changed.
    is_odd: bool,
    pub(crate) priority: u8,
    /// Local: the leader moves oversized messages into lanes of their own size class.
    pub(crate) size_class: u8,
    /// In position order. Boxed because few lanes have any.
    #[expect(clippy::box_collection, reason = "24 bytes less for each key")]
    pages: Option<Box<VecDeque<PageRef>>>,
}

impl FairnessKey {
    pub(crate) fn pages(&self) -> &VecDeque<PageRef> {
        static NONE: VecDeque<PageRef> = VecDeque::new();
        self.pages.as_deref().unwrap_or(&NONE)
    }

    pub(crate) fn describe(&self) -> PagedLane<'_> {
        PagedLane {
            key: &self.name,
            priority: self.priority,
            weight: self.weight,
        }
    }

    /// Marks `mixed` as part of the snapshot. Returns whether the snapshot still needs it.
    pub(super) const fn mark(&mut self, is_odd: bool) -> bool {
        core::mem::replace(&mut self.is_odd, is_odd) != is_odd && self.mixed > 0
    }

    fn hash_with(&self, hasher: &RandomState) -> u64 {
        hasher.hash_one((&*self.name, self.priority))
    }

    fn matches(&self, name: &str, priority: u8, size_class: u8) -> bool {
        // Empty names have no address, and glibc's vector memcmp then takes a microcode assist
        // on the masked load, which costs a quarter of a publish.
        let both_empty = name.is_empty() && self.name.is_empty();
        (self.priority, self.size_class) == (priority, size_class)
            && (both_empty || &*self.name == name)
    }

    const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + 2 * size_of::<u32>() + self.name.len()
    }
}

/// The position of a walk over all pages of a queue.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PageCursor {
    pub(crate) lane: u32,
    /// The lane's next page starts at this position or later. Among mixed pages: the last id.
    pub(crate) from: u64,
}

impl PageCursor {
    /// Before the first mixed page.
    pub(crate) const MIXED: Self = Self { lane: NIL, from: 0 };

    pub(crate) const fn next_lane(&mut self) {
        (self.lane, self.from) = (self.lane + 1, 0);
    }
}

/// All lanes of a queue that have messages.
#[derive(Debug)]
pub(crate) struct FairnessKeys {
    lanes: Slab<FairnessKey>,
    table: IncrementalTable<u32>,
    hasher: RandomState,
    /// The lane that got the last message. Most messages have the key of the one before.
    last: u32,
    /// No lane has a higher priority or size class.
    priority_max: u8,
    size_class_max: u8,
    paged: u64,
    memory_bytes: usize,
}

impl FairnessKeys {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            lanes: Slab::new(),
            table: IncrementalTable::new(),
            hasher,
            last: NIL,
            priority_max: 0,
            size_class_max: 0,
            paged: 0,
            memory_bytes: 0,
        }
    }

    /// A free lane reads as an empty one.
    #[inline]
    pub(crate) fn at(&self, lane: u32) -> &FairnessKey {
        static FREE: LazyLock<FairnessKey> = LazyLock::new(FairnessKey::default);
        self.lanes.get(lane).unwrap_or_else(|| &FREE)
    }

    pub(super) fn at_mut(&mut self, lane: u32) -> &mut FairnessKey {
        self.lanes.at_mut(lane)
    }

    /// `None` past the last lane.
    pub(crate) fn get(&self, lane: u32) -> Option<&FairnessKey> {
        (lane < self.lanes.end()).then(|| self.at(lane))
    }

    pub(crate) fn priority(&self, lane: u32) -> u8 {
        self.at(lane).priority
    }

    /// The lane that holds the paged messages of a key and priority.
    pub(crate) fn find(&self, key: &str, priority: u8) -> Option<u32> {
        let is_match = |lane: &u32| self.at(*lane).matches(key, priority, 0);
        let hash = self.hasher.hash_one((key, priority));
        self.table.find(hash, is_match).copied()
    }

    /// The number of lanes with messages.
    pub(crate) fn len(&self) -> usize {
        self.lanes.len()
    }

    pub(crate) const fn has_one_lane_per_key(&self) -> bool {
        self.priority_max == 0 && self.size_class_max == 0
    }

    pub(crate) const fn paged(&self) -> u64 {
        self.paged
    }

    /// The messages of a key in all its lanes, and one of those lanes or [`NIL`].
    pub(crate) fn held_by(&self, name: &str) -> (u64, u32) {
        let (mut held, mut found) = (0, NIL);
        self.visit_lanes(name, |lane, key| {
            (held, found) = (held + u64::from(key.held), lane)
        });
        (held, found)
    }

    /// Visits the lanes of a key.
    #[inline]
    pub(crate) fn visit_lanes(&self, name: &str, mut visit: impl FnMut(u32, &FairnessKey)) {
        // The name may be long, so it is hashed once.
        let mut of_name = self.hasher.build_hasher();
        name.hash(&mut of_name);
        for priority in 0..=self.priority_max {
            let mut hasher = of_name.clone();
            priority.hash(&mut hasher);
            // The lanes of all size classes have this hash, so the search visits each of them.
            self.table.find(hasher.finish(), |lane| {
                let key = self.at(*lane);
                if key.matches(name, priority, key.size_class) {
                    visit(*lane, key);
                }
                false
            });
        }
    }

    /// All pages, each with its lane.
    pub(crate) fn pages(&self) -> impl Iterator<Item = (u32, &PageRef)> {
        let lanes = self.lanes.iter();
        lanes.flat_map(|(lane, key)| key.pages().iter().map(move |page| (lane, page)))
    }

    /// Page `id` of a lane, if it still exists. `first` is its first position.
    pub(crate) fn page_of(&self, lane: u32, id: u64, first: u64) -> Option<&PageRef> {
        let pages = self.get(lane)?.pages();
        let index = pages.partition_point(|page| page.first < first);
        pages.get(index).filter(|page| page.id == id)
    }

    /// The next page that `is_wanted`, examining at most `budget` lanes and pages. With `None`,
    /// a budget above 0 means that the walk has ended.
    pub(crate) fn next_page(
        &self,
        cursor: &mut PageCursor,
        budget: &mut u32,
        is_wanted: impl Fn(&PageRef) -> bool,
    ) -> Option<&PageRef> {
        while let Some(pages) = self.get(cursor.lane).map(FairnessKey::pages) {
            let start = pages.partition_point(|page| page.first < cursor.from);
            for page in pages.range(start..) {
                *budget = budget.checked_sub(1)?;
                cursor.from = page.first + 1;
                if is_wanted(page) {
                    return Some(page);
                }
            }
            *budget = budget.checked_sub(1)?;
            cursor.next_lane();
        }
        *budget = (*budget).max(1);
        None
    }

    /// Counts `count` more messages in the lane of a key, and returns the lane. `weight` counts
    /// only if the lane is new.
    pub(super) fn hold(&mut self, key: PagedLane<'_>, size_class: u8, count: u32) -> u32 {
        let lanes = &self.lanes;
        let is_match = |lane: &u32| {
            let found = lanes.get(*lane).filter(|it| it.held > 0);
            found.is_some_and(|it| it.matches(key.key, key.priority, size_class))
        };
        if !is_match(&self.last) {
            let hash = self.hasher.hash_one((key.key, key.priority));
            let found = self.table.find(hash, is_match).copied();
            self.last = found.unwrap_or_else(|| self.add(key, size_class, hash));
        }
        self.at_mut(self.last).held += count;
        self.last
    }

    fn add(&mut self, key: PagedLane<'_>, size_class: u8, hash: u64) -> u32 {
        let lane = self.lanes.insert(FairnessKey {
            name: key.key.into(),
            weight: key.weight.max(1),
            held: 0,
            mixed: 0,
            is_odd: false,
            priority: key.priority,
            size_class,
            pages: None,
        });
        self.memory_bytes += self.at(lane).memory_bytes();
        self.priority_max = self.priority_max.max(key.priority);
        self.size_class_max = self.size_class_max.max(size_class);
        let hash_of = |lane: &u32| self.lanes.at(*lane).hash_with(&self.hasher);
        self.table.insert_unique(hash, lane, hash_of);
        lane
    }

    /// Counts one message less. The last message frees its lane.
    pub(super) fn release(&mut self, lane: u32) {
        let key = self.at_mut(lane);
        key.held -= 1;
        if key.held > 0 {
            return;
        }
        self.memory_bytes -= self.at(lane).memory_bytes();
        let hash_of = |lane: &u32| self.lanes.at(*lane).hash_with(&self.hasher);
        self.table.remove(hash_of(&lane), |it| *it == lane, hash_of);
        self.lanes.remove(lane);
        if self.lanes.is_empty() {
            self.priority_max = 0;
            self.size_class_max = 0;
        }
    }

    /// Adds a page whose messages are already counted. A snapshot lists pages in any order.
    pub(super) fn add_page(&mut self, lane: u32, page: PageRef) {
        self.paged += u64::from(page.count);
        self.memory_bytes += page.memory_bytes();
        let pages = self.at_mut(lane).pages.get_or_insert_default();
        pages.insert(pages.partition_point(|it| it.first <= page.first), page);
    }

    /// Removes a page; its messages stay counted. `first` is a position at or before the page.
    pub(super) fn remove_page(&mut self, lane: u32, id: u64, first: u64) -> Option<PageRef> {
        let slot = &mut self.at_mut(lane).pages;
        let pages = slot.as_mut()?;
        let start = pages.partition_point(|page| page.first < first);
        let index = start + pages.range(start..).position(|page| page.id == id)?;
        let page = pages.remove(index)?;
        pages.shrink_if_sparse();
        slot.take_if(|pages| pages.is_empty());
        self.paged -= u64::from(page.count);
        self.memory_bytes -= page.memory_bytes();
        Some(page)
    }

    /// Replaces the page that has the same id and first position, and returns the old one.
    pub(super) fn replace_page(&mut self, lane: u32, page: PageRef) -> Option<PageRef> {
        let added = page.memory_bytes();
        let pages = self.at_mut(lane).pages.as_mut()?;
        let index = pages.partition_point(|it| it.first < page.first);
        let old = core::mem::replace(pages.get_mut(index).filter(|it| it.id == page.id)?, page);
        self.memory_bytes = self.memory_bytes + added - old.memory_bytes();
        Some(old)
    }

    /// See [`FairnessKey::mark`].
    pub(super) fn mark_mixed(&mut self, lane: u32, is_odd: bool) -> bool {
        self.lanes.get_mut(lane).is_some_and(|it| it.mark(is_odd))
    }

    /// Marks at most `most` unmarked pages of the cursor's lane as part of the snapshot, and
    /// returns copies of them; `None` past the last lane.
    pub(super) fn mark_pages(
        &mut self,
        cursor: &mut PageCursor,
        is_odd: bool,
        most: usize,
    ) -> Option<Vec<PageRef>> {
        let mut marked = Vec::new();
        let key = self.lanes.get_mut(cursor.lane);
        let Some(pages) = key.and_then(|it| it.pages.as_mut()) else {
            return (cursor.lane < self.lanes.end()).then_some(marked);
        };
        let start = pages.partition_point(|it| it.first < cursor.from);
        for page in pages.range_mut(start..) {
            if marked.len() == most {
                break;
            }
            cursor.from = page.first + 1;
            if core::mem::replace(&mut page.is_odd, is_odd) != is_odd {
                marked.push(page.clone());
            }
        }
        Some(marked)
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }
}
