//! A queue's failures and waits, reduced to the counts that its history keeps.

use serde::{Deserialize, Serialize};
use tanda_model::manage::outcomes::JobCounts;

/// Like the counters, they restart with each leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JobTotals {
    pub(crate) failed: u64,
    /// The number of first deliveries.
    waits: u64,
    /// The sum of their waits.
    waited_ms: u64,
}

impl JobTotals {
    pub(super) const COUNT: usize = 3;

    pub(super) const fn of(counts: &JobCounts) -> Self {
        Self {
            failed: counts.failed,
            waits: counts.wait.count,
            waited_ms: counts.wait.total_ms,
        }
    }

    /// `None` if no job was delivered for the first time after `earlier`.
    pub(super) const fn mean_wait_ms_since(self, earlier: Self) -> Option<u64> {
        let waited_ms = self.waited_ms.saturating_sub(earlier.waited_ms);
        waited_ms.checked_div(self.waits.saturating_sub(earlier.waits))
    }

    pub(super) const fn fields(&mut self) -> [&mut u64; Self::COUNT] {
        [&mut self.failed, &mut self.waits, &mut self.waited_ms]
    }
}
