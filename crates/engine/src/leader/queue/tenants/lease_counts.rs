//! Counts leases by lane, so that a delivery needs no search by the name of its key.

use tanda_base::collections::{BATCH_RESERVE, ShrinkIfSparse, SparseVec};

use crate::state::queue::keys::FairnessKeys;

/// A leased message keeps its lane, so a lane's number is not reused while it has a count.
#[derive(Debug, Default)]
pub(super) struct LeaseCounts(SparseVec<u32, BATCH_RESERVE>);

impl ShrinkIfSparse for LeaseCounts {
    fn shrink_if_sparse(&mut self) {
        self.0.shrink_if_sparse();
    }
}

impl LeaseCounts {
    pub(super) fn add(&mut self, lane: u32) {
        *self.0.get_or_insert_with(lane, || 0) += 1;
    }

    pub(super) fn remove(&mut self, lane: u32) {
        if let Some(count) = self.0.get_mut(lane) {
            *count -= 1;
            if *count == 0 {
                self.0.remove(lane);
            }
        }
    }

    pub(super) fn of_key(&self, keys: &FairnessKeys, key: &str) -> u32 {
        let mut sum = 0;
        keys.visit_lanes(key, |lane, _| sum += self.of_lane(lane));
        sum
    }

    /// The leases of the key to which a lane belongs.
    #[inline]
    pub(super) fn of_key_at(&self, keys: &FairnessKeys, lane: u32) -> u32 {
        match keys.has_one_lane_per_key() {
            true => self.of_lane(lane),
            false => self.of_key(keys, &keys.at(lane).name),
        }
    }

    /// The lanes that have leases, with their counts.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u32, u32)> {
        self.0.iter().map(|(lane, count)| (lane, *count))
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }

    fn of_lane(&self, lane: u32) -> u32 {
        self.0.get(lane).copied().unwrap_or(0)
    }
}
