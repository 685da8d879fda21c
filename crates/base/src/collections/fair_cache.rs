//! A cache of bounded size that several owners share.

use core::hash::Hash;

use ahash::RandomState;
use hashbrown::HashMap;

/// A table may have this many unused slots, beyond three for each entry.
const SPARE_SLOTS_MAX: usize = 256;

/// A map for each owner. When the cache is full, the owners with the most entries lose their oldest
/// until it is half full. Keys are stored as 64-bit hashes.
#[derive(Debug)]
pub struct FairCache<V> {
    /// Each value has the time of its insertion.
    by_owner: HashMap<u64, HashMap<u64, (u32, V), RandomState>, RandomState>,
    /// Counts insertions, and wraps.
    clock: u32,
    len: usize,
    len_max: usize,
}

impl<V: Copy> FairCache<V> {
    /// An empty cache. An eviction visits all `len_max` entries in one step.
    pub const fn new(seed: u64, len_max: usize) -> Self {
        Self {
            by_owner: HashMap::with_hasher(RandomState::with_seeds(seed, !seed, 0, 0)),
            clock: 0,
            len: 0,
            len_max,
        }
    }

    /// False if the owner has never had an entry, or was removed since.
    pub fn has_owner(&self, owner: u64) -> bool {
        self.by_owner.contains_key(&owner)
    }

    /// The value of one of the owner's keys.
    pub fn get(&self, owner: u64, key: impl Hash) -> Option<V> {
        let entries = self.by_owner.get(&owner)?;
        entries.get(&entries.hasher().hash_one(key)).map(|it| it.1)
    }

    /// Adds or replaces an entry.
    pub fn insert(&mut self, owner: u64, key: impl Hash, value: V) {
        if self.len >= self.len_max {
            self.evict();
        }
        self.clock = self.clock.wrapping_add(1);
        let hasher = self.by_owner.hasher().clone();
        let key = hasher.hash_one(key);
        let entries = self
            .by_owner
            .entry(owner)
            .or_insert_with(|| HashMap::with_hasher(hasher));
        self.len += usize::from(entries.insert(key, (self.clock, value)).is_none());
    }

    /// Removes an entry, if it exists.
    pub fn remove(&mut self, owner: u64, key: impl Hash) {
        if let Some(entries) = self.by_owner.get_mut(&owner) {
            let key = entries.hasher().hash_one(key);
            self.len -= usize::from(entries.remove(&key).is_some());
            if entries.capacity() > 4 * entries.len() + SPARE_SLOTS_MAX {
                entries.shrink_to_fit();
            }
        }
    }

    /// Removes an owner with its entries.
    pub fn remove_owner(&mut self, owner: u64) {
        self.len -= self.by_owner.remove(&owner).map_or(0, |it| it.len());
    }

    fn evict(&mut self) {
        let mut tables: Vec<_> = self.by_owner.iter_mut().collect();
        tables.sort_unstable_by_key(|(owner, entries)| (entries.len(), **owner));
        self.len = 0;
        for (owners_left, (_, entries)) in (1..=tables.len()).rev().zip(tables) {
            let share = (self.len_max / 2 - self.len) / owners_left;
            if entries.len() > share {
                let age = |entry: &(u32, V)| self.clock.wrapping_sub(entry.0);
                let mut ages: Vec<_> = entries.values().map(age).collect();
                let evicted_from = *ages.select_nth_unstable(share).1;
                entries.retain(|_, entry| age(entry) < evicted_from);
                entries.shrink_to_fit();
            }
            self.len += entries.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_owner_evicts_only_its_own_oldest_entries() {
        let mut cache = FairCache::new(7, 100);
        (0..25).for_each(|key| cache.insert(1, key, ()));
        for key in 0..1_000 {
            cache.insert(2, key, ());
            assert!(cache.len <= 100);
        }
        assert!((0..25).all(|key| cache.get(1, key).is_some()));
        assert!((975..1_000).all(|key| cache.get(2, key).is_some()));
        assert!((0..925).all(|key| cache.get(2, key).is_none()));
        cache.remove_owner(2);
        cache.remove(1, 0);
        assert_eq!((cache.len, cache.get(1, 0)), (24, None));
    }
}
