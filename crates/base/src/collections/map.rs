//! An incrementally resized hash map.

use core::borrow::Borrow;
use core::hash::Hash;

use ahash::RandomState;

use super::table::IncrementalTable;

/// Parts that an empty map keeps.
const PARTS_KEPT: usize = 4;

/// A hash map that grows one part at a time and frees most of its memory when empty.
#[derive(Debug)]
pub struct IncrementalMap<K, V> {
    table: IncrementalTable<(K, V)>,
    hasher: RandomState,
}

impl<K: Hash + Eq, V> IncrementalMap<K, V> {
    /// Creates an empty container without allocating.
    #[must_use]
    pub const fn new(hasher: RandomState) -> Self {
        Self {
            table: IncrementalTable::new(),
            hasher,
        }
    }

    /// Number of elements.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether there are no elements.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Approximate memory usage.
    #[must_use]
    pub const fn memory_bytes(&self) -> usize {
        self.table.capacity() * (size_of::<(K, V)>() + 1)
    }

    /// The value of `key`.
    #[must_use]
    #[inline]
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        if self.is_empty() {
            // The common case; avoids hashing.
            return None;
        }
        let hash = self.hasher.hash_one(key);
        let found = self.table.find(hash, |it| it.0.borrow() == key);
        found.map(|it| &it.1)
    }

    /// Whether `key` has a value.
    #[must_use]
    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Sets the value of `key` and returns the previous one.
    #[inline]
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let hasher = &self.hasher;
        let hash = hasher.hash_one(&key);
        if let Some(known) = self.table.find_mut(hash, |it| it.0 == key) {
            return Some(core::mem::replace(&mut known.1, value));
        }
        let of = |it: &(K, V)| hasher.hash_one(&it.0);
        self.table.insert_unique(hash, (key, value), of);
        None
    }

    /// Removes `key` and returns its value.
    #[inline]
    pub fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        if self.is_empty() {
            return None;
        }
        let hash = self.hasher.hash_one(key);
        let gone = self.table.remove(hash, |it| it.0.borrow() == key)?;
        self.table.shrink_if_empty(PARTS_KEPT);
        Some(gone.1)
    }

    /// Frees the unused capacity. Takes time in proportion to the capacity.
    pub fn shrink(&mut self) {
        let of = |it: &(K, V)| self.hasher.hash_one(&it.0);
        for element in core::mem::take(&mut self.table).into_elements() {
            self.table.insert_unique(of(&element), element, of);
        }
    }

    /// In arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.table.iter().map(|it| (&it.0, &it.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_the_elements_and_frees_the_rest() {
        let mut map = IncrementalMap::new(RandomState::with_seeds(1, 2, 3, 4));
        (0..10_000_u32).for_each(|key| _ = map.insert(key, key));
        (2..10_000).for_each(|key| _ = map.remove(&key));
        map.shrink();
        assert_eq!((map.get(&0), map.get(&1)), (Some(&0), Some(&1)));
        assert!(map.len() == 2 && map.memory_bytes() < 100);
    }

    #[test]
    fn it_is_a_map() {
        let mut map = IncrementalMap::new(RandomState::with_seeds(1, 2, 3, 4));
        assert_eq!((map.remove(&1), map.memory_bytes()), (None, 0));
        assert_eq!(map.get(&1), None);
        for key in 0..10_000_u32 {
            assert_eq!(map.insert(key, key), None);
            assert_eq!(map.insert(key, key + 1), Some(key));
        }
        map.insert(7, 70);
        assert!(map.contains_key(&7) && !map.contains_key(&10_000));
        assert_eq!(
            (map.get(&7), map.get(&8), map.len()),
            (Some(&70), Some(&9), 10_000)
        );
        assert_eq!(
            map.iter().map(|it| u64::from(*it.0)).sum::<u64>(),
            49_995_000
        );
        for key in 0..10_000 {
            assert!(map.remove(&key).is_some());
        }
        assert_eq!((map.len(), map.memory_bytes()), (0, 0));
    }
}
