//! An ordered map keyed by sequential ids, with fast lookups.
//!
//! Consecutive ids share a page, so the table has one entry per [`PAGE_SLOTS`] ids and stays in the
//! CPU cache. This matters because a command looks up its key about six times. A page is freed with
//! its last entry.

use core::ops::{Bound, RangeBounds};
use std::collections::BTreeSet;

use tanda_base::collections::IncrementalTable;

const PAGE_IDS: u64 = 64;
const PAGE_SLOTS: usize = 64;
const _: () = assert!(PAGE_IDS == PAGE_SLOTS as u64, "one slot per id");

#[derive(Debug)]
pub(crate) struct IdMap<T> {
    /// Pages by number.
    pages: IncrementalTable<(u64, Box<Page<T>>)>,
    /// Page numbers, for ordered iteration.
    numbers: BTreeSet<u64>,
    len: usize,
}

#[derive(Debug)]
struct Page<T> {
    slots: [Option<Box<T>>; PAGE_SLOTS],
    used: u32,
}

impl<T> Page<T> {
    fn new() -> Self {
        Self {
            slots: [const { None }; PAGE_SLOTS],
            used: 0,
        }
    }
}

/// The page number and slot of an id.
const fn locate(id: u64) -> (u64, usize) {
    (id / PAGE_IDS, (id % PAGE_IDS) as usize)
}

/// Clients do not control page numbers, so a multiplicative hash suffices.
const fn hash(number: u64) -> u64 {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ mixed >> 32
}

impl<T> IdMap<T> {
    pub(crate) const fn new() -> Self {
        Self {
            pages: IncrementalTable::new(),
            numbers: BTreeSet::new(),
            len: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    fn page(&self, number: u64) -> Option<&Page<T>> {
        let found = self.pages.find(hash(number), |it| it.0 == number);
        found.map(|(_, page)| &**page)
    }

    #[inline]
    fn page_mut(&mut self, number: u64) -> Option<&mut Page<T>> {
        let found = self.pages.find_mut(hash(number), |it| it.0 == number);
        found.map(|(_, page)| &mut **page)
    }

    #[inline]
    pub(crate) fn get(&self, id: u64) -> Option<&T> {
        let (page, slot) = locate(id);
        self.page(page)?.slots.get(slot)?.as_deref()
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut T> {
        let (page, slot) = locate(id);
        self.page_mut(page)?.slots.get_mut(slot)?.as_deref_mut()
    }

    /// Inserts or replaces an entry.
    pub(crate) fn insert(&mut self, id: u64, entry: T) {
        let (number, slot) = locate(id);
        if self.numbers.insert(number) {
            let page = (number, Box::new(Page::new()));
            self.pages
                .insert_unique(hash(number), page, |it| hash(it.0));
        }
        if let Some(page) = self.page_mut(number)
            && let Some(slot) = page.slots.get_mut(slot)
            && slot.replace(Box::new(entry)).is_none()
        {
            page.used += 1;
            self.len += 1;
        }
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<T> {
        let (number, slot) = locate(id);
        let page = self.page_mut(number)?;
        let entry = page.slots.get_mut(slot)?.take()?;
        page.used -= 1;
        if page.used == 0 {
            self.pages.remove(hash(number), |it| it.0 == number);
            self.numbers.remove(&number);
        }
        self.len -= 1;
        Some(*entry)
    }

    /// Iterates in id order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.range(..)
    }

    /// Iterates over a range of ids, which must not be empty.
    pub(crate) fn range(&self, ids: impl RangeBounds<u64>) -> impl Iterator<Item = (u64, &T)> {
        let page_of = |bound: Bound<&u64>| match bound {
            Bound::Included(id) | Bound::Excluded(id) => Bound::Included(id / PAGE_IDS),
            Bound::Unbounded => Bound::Unbounded,
        };
        let pages = (page_of(ids.start_bound()), page_of(ids.end_bound()));
        let numbers = self.numbers.range(pages);
        let pages = numbers.filter_map(|number| Some((number, self.page(*number)?)));
        let entries = pages.flat_map(|(page, entries)| {
            let slots = (0..).zip(&entries.slots);
            slots.filter_map(move |(slot, entry): (u64, _)| {
                Some((page * PAGE_IDS + slot, entry.as_deref()?))
            })
        });
        entries.filter(move |(id, _)| ids.contains(id))
    }

    pub(crate) fn change_all(&mut self, mut change: impl FnMut(&mut T)) {
        for number in self.numbers.clone() {
            let slots = self
                .page_mut(number)
                .into_iter()
                .flat_map(|it| &mut it.slots);
            slots.filter_map(Option::as_deref_mut).for_each(&mut change);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    /// Ids near page boundaries and near the maximum.
    fn id() -> impl Strategy<Value = u64> {
        prop_oneof![0..300_u64, Just(u64::MAX), u64::MAX - 130..u64::MAX]
    }

    proptest! {
        #[test]
        fn is_a_map(
            steps in prop::collection::vec((id(), any::<Option<u8>>()), 0..200),
            from in id(),
            to in id(),
        ) {
            let (mut map, mut model) = (IdMap::new(), BTreeMap::new());
            for (id, entry) in steps {
                if let Some(entry) = entry {
                    map.insert(id, entry);
                    model.insert(id, entry);
                } else {
                    prop_assert_eq!(map.remove(id), model.remove(&id));
                }
                prop_assert_eq!(map.get(id), model.get(&id));
                prop_assert_eq!(map.len(), model.len());
            }
            let (from, to) = (from.min(to), from.max(to));
            let of_model = model.range(from..=to).map(|(id, entry)| (*id, entry));
            prop_assert!(map.range(from..=to).eq(of_model));
            prop_assert!(map.range(from..).eq(model.range(from..).map(|(id, entry)| (*id, entry))));
            map.change_all(|entry| *entry = entry.wrapping_add(1));
            model.values_mut().for_each(|entry| *entry = entry.wrapping_add(1));
            prop_assert!(map.iter().eq(model.iter().map(|(id, entry)| (*id, entry))));
            for id in model.into_keys() {
                prop_assert!(map.remove(id).is_some());
            }
            prop_assert!(map.pages.is_empty() && map.numbers.is_empty());
        }
    }
}
