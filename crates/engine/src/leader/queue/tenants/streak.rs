//! Replaces jobs that were acknowledged together with jobs of one key. If the keys alternated,
//! every acknowledgement would cover the same mix, and no key's job time could be told apart.

use super::account::MS;

const DELIVERIES_MAX: u64 = 16;

#[derive(Debug, Default)]
pub(super) struct Streak {
    lane: Option<u32>,
    left: u64,
}

impl Streak {
    /// Jobs near the least charge need no streak, because they all cost the same.
    pub(super) fn after(jobs: u64, total_us: u64) -> Self {
        let left = if total_us > 2 * MS * jobs {
            jobs.min(DELIVERIES_MAX)
        } else {
            0
        };
        Self { lane: None, left }
    }

    pub(super) const fn lane(&self) -> Option<u32> {
        self.lane
    }

    /// Returns whether the delivery continues a streak.
    pub(super) fn on_delivery(&mut self, lane: u32) -> bool {
        self.left = self.left.saturating_sub(1);
        core::mem::replace(&mut self.lane, (self.left > 0).then_some(lane)) == Some(lane)
    }
}
