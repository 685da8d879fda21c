//! One limit of a throttle.

use serde::{Deserialize, Serialize};

/// A maximum number of deliveries in any sliding window of this length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ThrottleLimit {
    /// Length of the window in milliseconds; at least 1.
    pub window_ms: u64,
    /// Deliveries inside one window; at least 1.
    pub max_deliveries: u64,
}

impl ThrottleLimit {
    /// Whether respecting this limit guarantees `other`, by covering its window with windows of
    /// this one.
    pub fn implies(self, other: Self) -> bool {
        let windows = other.window_ms.div_ceil(self.window_ms.max(1));
        self.max_deliveries.saturating_mul(windows) <= other.max_deliveries
    }
}
