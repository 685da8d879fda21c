//! Remembers the keys that were ahead of their share when their last message left. A tenant that
//! sends one long job after another would otherwise never pay for them.

use std::collections::BTreeMap;

use super::account::Estimate;

const GENERATION_KEYS: usize = 2_048;

#[derive(Clone, Copy, Debug)]
pub(super) struct Debt {
    pub(super) round: u64,
    pub(super) estimate: Estimate,
}

/// The latest debts, by the hashes of their accounts.
#[derive(Debug, Default)]
pub(super) struct Debts {
    newer: BTreeMap<u64, Debt>,
    older: BTreeMap<u64, Debt>,
}

impl Debts {
    pub(super) fn insert(&mut self, hash: u64, debt: Debt) {
        if self.newer.len() >= GENERATION_KEYS {
            self.older = core::mem::take(&mut self.newer);
        }
        self.newer.insert(hash, debt);
    }

    pub(super) fn take(&mut self, hash: u64) -> Option<Debt> {
        self.newer
            .remove(&hash)
            .or_else(|| self.older.remove(&hash))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.newer.len() + self.older.len()) * 2 * size_of::<Debt>()
    }
}
