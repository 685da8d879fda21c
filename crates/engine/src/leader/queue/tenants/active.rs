//! Counts the leases of each fairness key that has any.

use ahash::RandomState;
use tanda_base::collections::{Chunks, IncrementalTable};

use crate::state::queue::entries::NIL;

/// Free entries that an empty table keeps.
const ENTRIES_KEPT: usize = 4;
/// A free entry keeps a buffer of up to this size, which saves an allocation for each delivery.
const NAME_BYTES_KEPT: usize = 64;

#[derive(Debug)]
pub(super) struct ActiveKeys {
    keys: Chunks<ActiveKey>,
    free: Vec<u32>,
    table: IncrementalTable<u32>,
    hasher: RandomState,
    name_bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct ActiveKey {
    pub(super) name: String,
    hash: u64,
    pub(super) leases: u32,
}

#[expect(clippy::indexing_slicing, reason = "a key exists while it has a lease")]
impl ActiveKeys {
    pub(super) const fn new(hasher: RandomState) -> Self {
        Self {
            keys: Chunks::new(),
            free: Vec::new(),
            table: IncrementalTable::new(),
            hasher,
            name_bytes: 0,
        }
    }

    pub(super) fn at(&self, key: u32) -> &ActiveKey {
        &self.keys[key as usize]
    }

    /// The number of a key.
    pub(super) fn find(&self, name: &str) -> Option<u32> {
        self.find_hashed(name, self.hasher.hash_one(name))
    }

    pub(super) fn add_lease(&mut self, name: &str) {
        let hash = self.hasher.hash_one(name);
        let key = (self.find_hashed(name, hash)).unwrap_or_else(|| self.add(name, hash));
        self.keys[key as usize].leases += 1;
    }

    pub(super) fn remove_lease(&mut self, key: u32) {
        let it = &mut self.keys[key as usize];
        it.leases -= 1;
        if it.leases > 0 {
            return;
        }
        self.table.remove(it.hash, |other| *other == key);
        self.name_bytes -= it.name.len();
        it.name.clear();
        it.name.shrink_to(NAME_BYTES_KEPT);
        self.free.push(key);
        if self.table.is_empty() && self.free.len() > ENTRIES_KEPT {
            *self = Self::new(self.hasher.clone());
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ActiveKey> {
        self.table.iter().map(|key| self.at(*key))
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.table.len() * (size_of::<ActiveKey>() + 4 * size_of::<u32>()) + self.name_bytes
    }

    #[inline]
    fn find_hashed(&self, name: &str, hash: u64) -> Option<u32> {
        self.table
            .find(hash, |key| self.at(*key).name == name)
            .copied()
    }

    fn add(&mut self, name: &str, hash: u64) -> u32 {
        let key = self.free.pop().unwrap_or_else(|| {
            self.keys.push(ActiveKey::default());
            u32::try_from(self.keys.len() - 1).unwrap_or(NIL)
        });
        let it = &mut self.keys[key as usize];
        it.name.push_str(name);
        it.hash = hash;
        self.name_bytes += name.len();
        let hash_of = |key: &u32| self.keys[*key as usize].hash;
        self.table.insert_unique(hash, key, hash_of);
        key
    }
}
