//! The wall clock and its formatting.

use std::time::{SystemTime, UNIX_EPOCH};

pub(crate) use tanda_text::{ahead, utc};

/// The wall clock in Unix milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}
