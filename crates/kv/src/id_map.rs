//! An ordered map keyed by sequential ids, with fast lookups.
//!
//! Consecutive ids share a page, so the table has one entry per `PAGE_IDS` ids and stays in the
//! CPU cache. This matters because a command looks up its key about six times. A page is freed with
//! its last entry.

use core::ops::{Bound, RangeBounds};
use std::collections::BTreeSet;

use tanda_base::collections::{IncrementalTable, ShrinkIfSparse};

const PAGE_IDS: u64 = 64;

/// A map that iterates in the order of its ids.
#[derive(Debug)]
pub struct IdMap<T> {
    /// Pages by number.
    pages: IncrementalTable<(u64, Page<T>)>,
    /// Page numbers, for ordered iteration.
    numbers: BTreeSet<u64>,
    len: usize,
}

#[derive(Debug)]
struct Page<T> {
    /// One bit for each id that has an entry.
    used: u64,
    /// Without gaps, so that a page with few entries is small.
    entries: Vec<Box<T>>,
}

impl<T> Page<T> {
    /// The index of the entry with this bit, or else the index that the entry would have.
    #[inline]
    const fn search(&self, bit: u64) -> Result<usize, usize> {
        let index = (self.used & (bit - 1)).count_ones() as usize;
        match self.used & bit {
            0 => Err(index),
            _ => Ok(index),
        }
    }
}

/// The page number of an id, and its bit in the page.
const fn locate(id: u64) -> (u64, u64) {
    (id / PAGE_IDS, 1 << (id % PAGE_IDS))
}

/// Clients do not control page numbers, so a multiplicative hash suffices.
const fn hash(number: u64) -> u64 {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ mixed >> 32
}

impl<T> IdMap<T> {
    /// Creates an empty map.
    #[expect(clippy::new_without_default, reason = "no caller needs it")]
    pub const fn new() -> Self {
        Self {
            pages: IncrementalTable::new(),
            numbers: BTreeSet::new(),
            len: 0,
        }
    }

    /// The number of entries.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    fn page(&self, number: u64) -> Option<&Page<T>> {
        let found = self.pages.find(hash(number), |it| it.0 == number);
        found.map(|(_, page)| page)
    }

    #[inline]
    fn page_mut(&mut self, number: u64) -> Option<&mut Page<T>> {
        let found = self.pages.find_mut(hash(number), |it| it.0 == number);
        found.map(|(_, page)| page)
    }

    /// The entry with this id.
    #[inline]
    pub fn get(&self, id: u64) -> Option<&T> {
        let (number, bit) = locate(id);
        let page = self.page(number)?;
        Some(page.entries.get(page.search(bit).ok()?)?)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut T> {
        let (number, bit) = locate(id);
        let page = self.page_mut(number)?;
        let index = page.search(bit).ok()?;
        Some(page.entries.get_mut(index)?)
    }

    /// Inserts or replaces an entry.
    pub fn insert(&mut self, id: u64, entry: T) {
        if let Some(known) = self.get_mut(id) {
            *known = entry;
            return;
        }
        let (number, bit) = locate(id);
        if self.numbers.insert(number) {
            let page = Page {
                used: 0,
                entries: Vec::new(),
            };
            self.pages
                .insert_unique(hash(number), (number, page), |it| hash(it.0));
        }
        if let Some(page) = self.page_mut(number)
            && let Err(index) = page.search(bit)
        {
            page.entries.insert(index, Box::new(entry));
            page.used |= bit;
            self.len += 1;
        }
    }

    /// Removes and returns an entry.
    pub fn remove(&mut self, id: u64) -> Option<T> {
        let (number, bit) = locate(id);
        let page = self.page_mut(number)?;
        let entry = page.entries.remove(page.search(bit).ok()?);
        page.entries.shrink_if_sparse();
        page.used &= !bit;
        if page.used == 0 {
            self.pages
                .remove(hash(number), |it| it.0 == number, |it| hash(it.0));
            self.numbers.remove(&number);
        }
        self.len -= 1;
        Some(*entry)
    }

    /// Iterates in id order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.range(..)
    }

    /// Iterates over a range of ids, which must not be empty.
    pub fn range(&self, ids: impl RangeBounds<u64>) -> impl Iterator<Item = (u64, &T)> {
        let page_of = |bound: Bound<&u64>| match bound {
            Bound::Included(id) | Bound::Excluded(id) => Bound::Included(id / PAGE_IDS),
            Bound::Unbounded => Bound::Unbounded,
        };
        let pages = (page_of(ids.start_bound()), page_of(ids.end_bound()));
        let numbers = self.numbers.range(pages);
        let pages = numbers.filter_map(|number| Some((number, self.page(*number)?)));
        let entries = pages.flat_map(|(number, page)| {
            let offsets = (0..PAGE_IDS).filter(|it| page.used >> it & 1 == 1);
            let ids = offsets.map(move |it| number * PAGE_IDS + it);
            ids.zip(page.entries.iter().map(Box::as_ref))
        });
        entries.filter(move |(id, _)| ids.contains(id))
    }

    /// Calls `change` with each entry.
    pub fn change_all(&mut self, mut change: impl FnMut(&mut T)) {
        for number in self.numbers.clone() {
            if let Some(page) = self.page_mut(number) {
                page.entries.iter_mut().for_each(|it| change(it));
            }
        }
    }

    /// Checks that only pages with entries are kept.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        assert_eq!(self.pages.len(), self.numbers.len(), "pages");
        let mut len = 0;
        for number in &self.numbers {
            let entries = self.page(*number).map_or(0, |page| page.entries.len());
            assert!(entries > 0, "page {number} is empty");
            len += entries;
        }
        assert_eq!(len, self.len, "entries");
    }
}
