//! An incrementally resized hash map.

use core::hash::Hash;

use ahash::RandomState;
use hashbrown::Equivalent;

use super::{IncrementalTable, SMALL_RESERVE, ShrinkIfSparse};

/// A hash map that grows and shrinks one part at a time.
#[derive(Debug)]
pub struct IncrementalMap<K, V, const RESERVE: usize = SMALL_RESERVE> {
    table: IncrementalTable<(K, V), RESERVE>,
    hasher: RandomState,
}

impl<K: Hash + Eq, V, const RESERVE: usize> IncrementalMap<K, V, RESERVE> {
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
    pub fn get<Q: Hash + Equivalent<K> + ?Sized>(&self, key: &Q) -> Option<&V> {
        if self.is_empty() {
            // The common case; avoids hashing.
            return None;
        }
        let hash = self.hasher.hash_one(key);
        let found = self.table.find(hash, |it| key.equivalent(&it.0));
        found.map(|it| &it.1)
    }

    /// The value of `key`, mutably.
    #[inline]
    pub fn get_mut<Q: Hash + Equivalent<K> + ?Sized>(&mut self, key: &Q) -> Option<&mut V> {
        let hash = self.hasher.hash_one(key);
        let found = self.table.find_mut(hash, |it| key.equivalent(&it.0));
        found.map(|it| &mut it.1)
    }

    /// Changes the value of `key`, which is `initial` if the key is new.
    pub fn upsert(&mut self, key: K, mut initial: V, change: impl FnOnce(&mut V)) {
        if let Some(value) = self.get_mut(&key) {
            return change(value);
        }
        change(&mut initial);
        self.insert(key, initial);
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
    pub fn remove<Q: Hash + Equivalent<K> + ?Sized>(&mut self, key: &Q) -> Option<V> {
        if self.is_empty() {
            return None;
        }
        let hash = self.hasher.hash_one(key);
        let of = |it: &(K, V)| self.hasher.hash_one(&it.0);
        let gone = self.table.remove(hash, |it| key.equivalent(&it.0), of)?;
        Some(gone.1)
    }

    /// In arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.table.iter().map(|it| (&it.0, &it.1))
    }

    /// In arbitrary order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.table.iter().map(|it| &it.0)
    }

    /// In arbitrary order.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.table.iter().map(|it| &it.1)
    }

    /// Whether [`ShrinkIfSparse`] would free memory. Removals prevent that in a large map.
    #[must_use]
    pub const fn is_sparse(&self) -> bool {
        self.table.capacity() > 4 * self.len() + SMALL_RESERVE
    }
}

impl<K: Hash + Eq, V, const RESERVE: usize> ShrinkIfSparse for IncrementalMap<K, V, RESERVE> {
    fn shrink_if_sparse(&mut self) {
        if self.is_sparse() {
            let of = |it: &(K, V)| self.hasher.hash_one(&it.0);
            for element in core::mem::take(&mut self.table).into_elements() {
                self.table.insert_unique(of(&element), element, of);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_the_elements_and_frees_the_rest() {
        let mut map = IncrementalMap::<_, _, 4096>::new(RandomState::with_seeds(1, 2, 3, 4));
        (0..10_000_u32).for_each(|key| _ = map.insert(key, key));
        (2..10_000).for_each(|key| _ = map.remove(&key));
        map.shrink_if_sparse();
        assert_eq!((map.get(&0), map.get(&1)), (Some(&0), Some(&1)));
        assert!(map.len() == 2 && map.memory_bytes() < 100);
    }

    #[test]
    fn it_is_a_map() {
        let mut map = IncrementalMap::<u32, u32, 0>::new(RandomState::with_seeds(1, 2, 3, 4));
        assert_eq!((map.remove(&1_u32), map.memory_bytes()), (None, 0));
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
