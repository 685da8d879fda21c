//! A list whose items have stable positions, so that a popped item can be restored in place.
//!
//! Items are stored in parts of about a thousand, so that growing and trimming take bounded steps.

use std::collections::VecDeque;

use tanda_base::collections::ShrinkIfSparse;

use crate::datum::Datum;

/// Maximum items per part.
const PART: usize = 1024;

/// Positions increase from front to back, with gaps where items were removed.
#[derive(Debug)]
pub struct List {
    /// No part is empty.
    parts: VecDeque<ListPart>,
    len: usize,
    /// Below every position ever used.
    low: i64,
    /// Above every position ever used.
    high: i64,
    bytes: usize,
}

/// A run of consecutive items.
#[derive(Debug, Default)]
struct ListPart {
    items: VecDeque<(i64, Datum)>,
    bytes: usize,
}

/// Memory overhead per item.
const ITEM: usize = size_of::<i64>();

fn bytes_of(datum: &Datum) -> usize {
    datum.memory_bytes() + ITEM
}

fn is_compact<T>(buffer: &VecDeque<T>) -> bool {
    buffer.capacity() <= 4 * buffer.len().max(1)
}

impl ListPart {
    fn of(items: VecDeque<(i64, Datum)>) -> Self {
        let bytes = items.iter().map(|(_, it)| bytes_of(it)).sum();
        Self { items, bytes }
    }

    fn find(&self, position: i64) -> Result<usize, usize> {
        self.items.binary_search_by_key(&position, |(at, _)| *at)
    }

    fn is_full(&self) -> bool {
        self.items.len() >= PART
    }

    fn last(&self) -> i64 {
        self.items.back().map_or(i64::MIN, |(at, _)| *at)
    }

    fn split_off(&mut self, at: usize) -> Self {
        let behind = Self::of(self.items.split_off(at));
        self.bytes -= behind.bytes;
        self.items.shrink_if_sparse();
        behind
    }
}

impl List {
    /// Creates an empty list.
    #[expect(clippy::new_without_default, reason = "no caller needs it")]
    pub const fn new() -> Self {
        Self {
            parts: VecDeque::new(),
            len: 0,
            low: -1,
            high: 0,
            bytes: 0,
        }
    }

    /// The number of items.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// The number of parts that store the items.
    pub fn part_count(&self) -> usize {
        self.parts.len()
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// The exclusive bounds of all positions ever used.
    pub(crate) const fn bounds(&self) -> (i64, i64) {
        (self.low, self.high)
    }

    /// Extends the bounds.
    pub fn widen(&mut self, low: i64, high: i64) {
        self.low = self.low.min(low);
        self.high = self.high.max(high);
    }

    /// The first part that ends at or after `position`.
    fn part_at(&self, position: i64) -> usize {
        self.parts.partition_point(|part| part.last() < position)
    }

    /// Inserts or replaces the item at `position`.
    pub fn put(&mut self, position: i64, datum: Datum) {
        // Appending is the common case; skip the search and its cache misses.
        let is_last = position >= self.high && position != i64::MAX;
        self.widen(position.saturating_sub(1), position.saturating_add(1));
        let number = if is_last {
            self.last_part()
        } else {
            self.part_for(position)
        };
        let Some(part) = self.parts.get_mut(number) else {
            return;
        };
        let bytes = bytes_of(&datum);
        (part.bytes, self.bytes) = (part.bytes + bytes, self.bytes + bytes);
        let slot = if is_last {
            Err(part.items.len())
        } else {
            part.find(position)
        };
        match slot {
            Ok(at) => {
                if let Some((_, before)) = part.items.get_mut(at) {
                    let bytes = bytes_of(before);
                    (part.bytes, self.bytes) = (part.bytes - bytes, self.bytes - bytes);
                    *before = datum;
                }
                return;
            }
            Err(at) if at == part.items.len() => part.items.push_back((position, datum)),
            Err(at) => part.items.insert(at, (position, datum)),
        }
        self.len += 1;
        if part.items.len() > PART {
            let behind = part.split_off(PART / 2);
            self.parts.insert(number + 1, behind);
        }
    }

    /// The part for `position`. A full part at either end starts a new one.
    fn part_for(&mut self, position: i64) -> usize {
        let number = self.part_at(position);
        if number == self.parts.len() {
            return self.last_part();
        }
        let front = self.parts.front();
        let is_before = front.and_then(|part| part.items.front());
        if is_before.is_some_and(|(at, _)| position < *at) && front.is_some_and(ListPart::is_full) {
            self.parts.push_front(ListPart::default());
            return 0;
        }
        number
    }

    /// The part for an appended item.
    fn last_part(&mut self) -> usize {
        if self.parts.back().is_none_or(ListPart::is_full) {
            self.parts.push_back(ListPart::default());
        }
        self.parts.len() - 1
    }

    /// Whether an item is at `position`.
    pub fn has(&self, position: i64) -> bool {
        self.get(position).is_some()
    }

    pub(crate) fn get(&self, position: i64) -> Option<&Datum> {
        let part = self.parts.get(self.part_at(position))?;
        let (_, datum) = part.items.get(part.find(position).ok()?)?;
        Some(datum)
    }

    /// Removes the item at `position`.
    pub fn take(&mut self, position: i64) -> Option<Datum> {
        let number = self.part_at(position);
        let part = self.parts.get_mut(number)?;
        let at = part.find(position).ok()?;
        let (_, datum) = part.items.remove(at)?;
        let bytes = bytes_of(&datum);
        (part.bytes, self.bytes) = (part.bytes - bytes, self.bytes - bytes);
        self.len -= 1;
        if part.items.is_empty() {
            self.parts.remove(number);
            self.parts.shrink_if_sparse();
        } else {
            part.items.shrink_if_sparse();
        }
        Some(datum)
    }

    /// The first item, with its position.
    pub fn front(&self) -> Option<&(i64, Datum)> {
        self.parts.front()?.items.front()
    }

    /// The last item, with its position.
    pub fn back(&self) -> Option<&(i64, Datum)> {
        self.parts.back()?.items.back()
    }

    /// The item that `index` items precede, with its position.
    pub fn at(&self, index: usize) -> Option<&(i64, Datum)> {
        self.skip_to(index).next()
    }

    /// Iterates from `index` on.
    pub fn skip_to(&self, index: usize) -> impl Iterator<Item = &(i64, Datum)> {
        let (mut number, mut skip) = (0, index);
        while let Some(part) = self.parts.get(number)
            && skip >= part.items.len()
        {
            skip -= part.items.len();
            number += 1;
        }
        self.items_from(number, skip)
    }

    /// Iterates from `position` on.
    pub fn from(&self, position: i64) -> impl Iterator<Item = &(i64, Datum)> {
        let number = self.part_at(position);
        let part = self.parts.get(number);
        let skip = part.map_or(0, |part| match part.find(position) {
            Ok(at) | Err(at) => at,
        });
        self.items_from(number, skip)
    }

    fn items_from(&self, number: usize, skip: usize) -> impl Iterator<Item = &(i64, Datum)> {
        let mut parts = self.parts.range(number.min(self.parts.len())..);
        let first = parts.next().map(|part| part.items.range(skip..));
        first
            .into_iter()
            .flatten()
            .chain(parts.flat_map(|part| &part.items))
    }

    /// Keeps only positions `low..=high` and returns the removed items.
    pub fn keep(&mut self, low: i64, high: i64) -> Self {
        let behind = self.cut(high.saturating_add(1));
        let kept = self.cut(low);
        let mut left = Self::new();
        let before = core::mem::replace(&mut self.parts, kept);
        for part in before.into_iter().chain(behind) {
            (left.len, left.bytes) = (left.len + part.items.len(), left.bytes + part.bytes);
            left.parts.push_back(part);
        }
        self.parts.shrink_if_sparse();
        (self.len, self.bytes) = (self.len - left.len, self.bytes - left.bytes);
        left
    }

    /// Splits off everything from `position` on.
    fn cut(&mut self, position: i64) -> VecDeque<ListPart> {
        let number = self.part_at(position);
        let mut behind = self.parts.split_off(number);
        if let Some(part) = behind.front_mut() {
            let (Ok(at) | Err(at)) = part.find(position);
            if at > 0 {
                let rest = part.split_off(at);
                let before = core::mem::replace(part, rest);
                self.parts.push_back(before);
            }
        }
        behind
    }

    /// Removes one item, for incremental cleanup. Returns false if none remains.
    pub fn shrink(&mut self) -> bool {
        if let Some(part) = self.parts.back_mut() {
            part.items.pop_back();
            if part.items.is_empty() {
                self.parts.pop_back();
            }
        }
        !self.parts.is_empty()
    }

    /// Checks the order of the items, and the size and capacity of each part.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        let (mut before, mut len, mut all) = (self.low, 0, 0);
        for part in &self.parts {
            assert!(!part.items.is_empty(), "a part is empty");
            assert!(part.items.len() <= PART, "{} items", part.items.len());
            assert!(
                is_compact(&part.items),
                "excess capacity: {}",
                part.items.capacity()
            );
            for (position, _) in &part.items {
                assert!(*position > before, "positions rise");
                before = *position;
            }
            let bytes = part.items.iter().map(|(_, it)| bytes_of(it));
            assert_eq!(bytes.sum::<usize>(), part.bytes, "bytes of a part");
            (len, all) = (len + part.items.len(), all + part.bytes);
        }
        assert!(
            is_compact(&self.parts),
            "excess capacity: {}",
            self.parts.capacity()
        );
        assert!(before < self.high, "{before} below {}", self.high);
        assert_eq!((len, all), (self.len, self.bytes), "items and their bytes");
    }
}
