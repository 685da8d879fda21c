//! Counts leases by lane, so that a delivery needs no search by the name of its key.

use crate::state::queue::keys::FairnessKeys;

/// A leased message keeps its lane, so a lane's number is not reused while it has a count.
#[derive(Debug, Default)]
pub(super) struct LeaseCounts(Vec<u32>);

impl LeaseCounts {
    pub(super) fn add(&mut self, lane: u32) {
        match self.0.get_mut(lane as usize) {
            Some(count) => *count += 1,
            None => {
                self.0.resize(lane as usize, 0);
                self.0.push(1);
            }
        }
    }

    pub(super) fn remove(&mut self, lane: u32) {
        if let Some(count) = self.0.get_mut(lane as usize) {
            *count -= 1;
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
        (0..).zip(self.0.iter().copied()).filter(|it| it.1 > 0)
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.0.len() * size_of::<u32>()
    }

    fn of_lane(&self, lane: u32) -> u32 {
        self.0.get(lane as usize).copied().unwrap_or(0)
    }
}
