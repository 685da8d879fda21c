//! Extendible hashing over small hash tables.

use hashbrown::HashTable;

use super::{SMALL_RESERVE, ShrinkIfSparse};

/// Elements per part: the capacity of a table with 1024 buckets.
const PART: usize = 896;
/// Maximum number of hash bits used to select a part.
const DEPTH_MAX: u32 = 24;

/// A hash table that grows by splitting one part at a time, and shrinks by merging two.
#[derive(Debug)]
pub struct IncrementalTable<T, const RESERVE: usize = SMALL_RESERVE> {
    parts: Vec<TablePart<T>>,
    /// Maps `depth` hash bits to a part; empty until the first split.
    directory: Vec<u32>,
    depth: u32,
    len: usize,
    capacity: usize,
}

#[derive(Debug)]
struct TablePart<T> {
    table: HashTable<T>,
    /// Unlike the table's own capacity, this does not fall when a removal leaves a tombstone.
    capacity: usize,
    /// The number and the value of the hash bits that all elements share.
    depth: u32,
    prefix: usize,
}

impl<T> TablePart<T> {
    fn new(capacity: usize, depth: u32, prefix: usize) -> Self {
        let table = HashTable::with_capacity(capacity);
        Self {
            capacity: table.capacity(),
            table,
            depth,
            prefix,
        }
    }
}

/// The bits that select a part. The inner tables use the lowest bits and the top seven.
#[inline]
const fn bits(hash: u64) -> usize {
    (hash >> 32) as usize & ((1 << DEPTH_MAX) - 1)
}

impl<T, const RESERVE: usize> IncrementalTable<T, RESERVE> {
    /// Creates an empty container without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            parts: Vec::new(),
            directory: Vec::new(),
            depth: 0,
            len: 0,
            capacity: 0,
        }
    }

    /// Number of elements.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no elements.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Number of elements for which memory is allocated.
    #[must_use]
    pub const fn capacity(&self) -> usize {
        self.capacity
    }

    #[inline]
    fn part_of(&self, hash: u64) -> usize {
        let number = bits(hash) & self.directory.len().wrapping_sub(1);
        self.directory.get(number).map_or(0, |part| *part as usize)
    }

    /// The element with this hash that satisfies `eq`.
    #[inline]
    pub fn find(&self, hash: u64, eq: impl FnMut(&T) -> bool) -> Option<&T> {
        self.parts.get(self.part_of(hash))?.table.find(hash, eq)
    }

    /// Like [`Self::find`], mutably.
    #[inline]
    pub fn find_mut(&mut self, hash: u64, eq: impl FnMut(&T) -> bool) -> Option<&mut T> {
        let part = self.part_of(hash);
        self.parts.get_mut(part)?.table.find_mut(hash, eq)
    }

    /// Adds an element that must not already be present.
    pub fn insert_unique(&mut self, hash: u64, value: T, hasher: impl Fn(&T) -> u64) {
        if self.parts.is_empty() {
            self.parts = vec![TablePart::new(0, 0, 0)];
        }
        let mut number = self.part_of(hash);
        // Rarely loops, since a split halves the part.
        while let Some(part) = self.parts.get(number)
            && part.table.len() >= PART
            && part.depth < DEPTH_MAX
        {
            self.split(number, &hasher);
            number = self.part_of(hash);
        }
        let Some(part) = self.parts.get_mut(number) else {
            return;
        };
        part.table.insert_unique(hash, value, hasher);
        if part.table.capacity() > part.capacity {
            self.capacity += part.table.capacity() - part.capacity;
            part.capacity = part.table.capacity();
        }
        self.len += 1;
    }

    fn split(&mut self, number: usize, hasher: impl Fn(&T) -> u64) {
        let old = self.take_part(number);
        let half = |bit: usize| TablePart::new(PART, old.depth + 1, old.prefix | bit << old.depth);
        let [mut lower, mut upper] = [0, 1].map(half);
        for value in old.table {
            let hash = hasher(&value);
            let side = match bits(hash) >> old.depth & 1 {
                0 => &mut lower,
                _ => &mut upper,
            };
            side.table.insert_unique(hash, value, &hasher);
        }
        if old.depth == self.depth {
            if self.directory.is_empty() {
                self.directory.push(0);
            }
            self.directory.extend_from_within(..);
            self.depth += 1;
        }
        self.add_part(lower);
        self.add_part(upper);
    }

    /// Removes the element with this hash that satisfies `eq`.
    #[inline]
    pub fn remove(
        &mut self,
        hash: u64,
        eq: impl FnMut(&T) -> bool,
        hasher: impl Fn(&T) -> u64,
    ) -> Option<T> {
        let number = self.part_of(hash);
        let part = self.parts.get_mut(number)?;
        let found = part.table.find_entry(hash, eq).ok()?;
        let (value, _) = found.remove();
        self.len -= 1;
        if self.capacity > RESERVE && 3 * part.table.len() < part.capacity {
            self.shrink_part(number, hasher);
        }
        Some(value)
    }

    /// Replaces a part by a smaller one, or merges it with its siblings while they fit into one.
    #[cold]
    fn shrink_part(&mut self, number: usize, hasher: impl Fn(&T) -> u64) {
        let TablePart {
            table,
            mut depth,
            mut prefix,
            ..
        } = self.take_part(number);
        let mut values = Vec::from_iter(table);
        while depth > 0
            && let Some(&number) = self.directory.get(prefix ^ 1 << (depth - 1))
            && let Some(sibling) = self.parts.get(number as usize)
            && sibling.depth == depth
            && sibling.table.len() + values.len() <= PART * 3 / 4
        {
            values.extend(self.take_part(number as usize).table);
            depth -= 1;
            prefix &= !(1 << depth);
        }
        let mut part = TablePart::new(values.len(), depth, prefix);
        for value in values {
            part.table.insert_unique(hasher(&value), value, &hasher);
        }
        self.add_part(part);
        while self.parts.iter().all(|it| it.depth < self.depth) {
            self.depth -= 1;
            self.directory.truncate(1 << self.depth);
        }
        self.directory.shrink_if_sparse();
        self.parts.shrink_if_sparse();
    }

    /// The part's entries in the directory are invalid until another part covers its prefix.
    fn take_part(&mut self, number: usize) -> TablePart<T> {
        let part = self.parts.swap_remove(number);
        self.capacity -= part.capacity;
        self.update_directory(number);
        part
    }

    fn add_part(&mut self, part: TablePart<T>) {
        self.capacity += part.capacity;
        self.parts.push(part);
        self.update_directory(self.parts.len() - 1);
    }

    fn update_directory(&mut self, number: usize) {
        if let Some(part) = self.parts.get(number) {
            let entries = self.directory.iter_mut().skip(part.prefix);
            for it in entries.step_by(1 << part.depth) {
                *it = u32::try_from(number).unwrap_or(u32::MAX);
            }
        }
    }

    /// The elements in arbitrary order.
    pub(super) fn into_elements(self) -> impl Iterator<Item = T> {
        self.parts.into_iter().flat_map(|part| part.table)
    }

    /// Iterates in arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.parts.iter().flat_map(|part| &part.table)
    }
}

impl<T, const RESERVE: usize> Default for IncrementalTable<T, RESERVE> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use ahash::RandomState;
    use proptest::prelude::*;

    use super::*;

    /// A well-spread hash, or with `coarse` one with many collisions.
    fn hash_of(key: u32, coarse: bool) -> u64 {
        let hash = RandomState::with_seeds(1, 2, 3, 4).hash_one(key);
        if coarse { hash & 0xff_0000_00ff } else { hash }
    }

    proptest! {
        #[test]
        fn it_is_a_table(
            ops in prop::collection::vec((0_u8..8, 0_u32..6000, 1_u32..2000), 1..40),
            coarse: bool,
        ) {
            let mut table = IncrementalTable::<(u32, u8)>::new();
            let mut model = BTreeMap::new();
            let hash = |key: u32| hash_of(key, coarse);
            for (op, from, count) in ops {
                for key in from..from + count {
                    if op < 5 {
                        if let Some(known) = model.get_mut(&key) {
                            let found = table.find_mut(hash(key), |it: &(u32, u8)| it.0 == key);
                            *known = op;
                            found.unwrap().1 = op;
                        } else {
                            table.insert_unique(hash(key), (key, op), |it| hash(it.0));
                            model.insert(key, op);
                        }
                    } else {
                        let gone = table.remove(hash(key), |it| it.0 == key, |it| hash(it.0));
                        prop_assert_eq!(gone.map(|it| it.1), model.remove(&key));
                    }
                }
                prop_assert_eq!(table.len(), model.len());
                prop_assert!(table.capacity() >= table.len());
                for key in 0..8000 {
                    let found = table.find(hash(key), |it| it.0 == key);
                    prop_assert_eq!(found.map(|it| &it.1), model.get(&key));
                }
            }
            let mut all: Vec<_> = table.iter().copied().collect();
            all.sort_unstable();
            prop_assert!(all.into_iter().eq(model));
        }
    }

    #[test]
    fn no_part_is_large_and_no_step_touches_another_one() {
        let mut table = IncrementalTable::<u32>::new();
        let hash = |key: &u32| hash_of(*key, false);
        let mut parts = 0;
        for key in 0..200_000 {
            table.insert_unique(hash(&key), key, hash);
            assert!(table.parts.len() <= parts + 2, "two parts more at most");
            parts = table.parts.len();
        }
        assert!(table.parts.iter().all(|part| part.table.len() <= PART));
        assert!(table.capacity() < 2 * 200_000, "{}", table.capacity());
        let capacity = table.parts.iter().map(|part| part.table.capacity());
        assert_eq!(capacity.sum::<usize>(), table.capacity());
        for key in 0..200_000 {
            let before = table.capacity();
            assert_eq!(table.remove(hash(&key), |it| *it == key, hash), Some(key));
            assert!(before <= table.capacity() + 3 * PART);
            assert!(table.capacity() <= 3 * table.len() + SMALL_RESERVE);
        }
        assert_eq!((table.parts.len(), table.directory.len()), (1, 1));
    }

    #[test]
    fn the_capacity_is_level_while_new_keys_replace_old_ones() {
        let mut table = IncrementalTable::<u32>::new();
        let hash = |key: &u32| hash_of(*key, false);
        for key in 0..100_000 {
            table.insert_unique(hash(&key), key, hash);
            let old = key.wrapping_sub(700);
            table.remove(hash(&old), |it| *it == old, hash);
        }
        assert!(table.capacity() <= 2 * PART, "{}", table.capacity());
    }
}
