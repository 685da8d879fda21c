//! Returns freed memory to the OS even while the broker is idle.
//!
//! The allocator of `tanda` keeps freed memory for a second, and releases it only when another
//! large buffer is freed after that. An idle broker frees none, so the memory of a load peak would
//! stay resident.

use std::{hint::black_box, time::Duration};

use tokio::time::{MissedTickBehavior, interval};

/// How often a large buffer is freed. Each time takes a few microseconds.
const EVERY: Duration = Duration::from_secs(2);

/// Above 0.5 MiB, the allocator gives a buffer its own pages and reclaims them as soon as it is
/// freed. The buffer is never written, so it uses no memory.
const BUFFER_BYTES: usize = 1 << 20;

/// Periodically triggers the release of freed memory. Never returns.
pub(crate) async fn release_periodically() {
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        drop(black_box(Vec::<u8>::with_capacity(BUFFER_BYTES)));
    }
}
