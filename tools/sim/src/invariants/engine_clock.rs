//! A new leader that knew the previous one's clock continues it, and is never ahead of it.
//!
//! Source: ADR 14. Otherwise delays, TTLs and deduplication windows would end early.

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "a new leader continues the engine's clock";

/// An engine starts one millisecond after the newest record.
const AHEAD_MS_MAX: u64 = 1;

pub(crate) fn on_new_leader(host: usize, ahead_ms: u64) -> Check {
    ensure(ahead_ms <= AHEAD_MS_MAX, NAME, || {
        format!("the engine of h{host} starts {ahead_ms} ms ahead of the one that it followed")
    })
}

/// With anchors, the engine is never ahead of the real time, even after all nodes have restarted.
pub(crate) fn on_anchored_time(ahead_ms: i64, earlier_leaders: u64) -> Check {
    let ahead_ms_max = (earlier_leaders + 1) * AHEAD_MS_MAX;
    ensure(ahead_ms <= ahead_ms_max.cast_signed(), NAME, || {
        format!("the engine is {ahead_ms} ms ahead of the time that has passed")
    })
}
