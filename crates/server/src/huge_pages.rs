//! Allows transparent huge pages only while the heap is large and memory is plentiful.
//!
//! The allocator asks for them, and they make streams of large messages faster. But each is
//! resident as a whole, which adds about 10 MiB to an idle broker and 25 MiB to a busy one.

use std::{sync::OnceLock, time::Duration};

use tanda_runtime::host::platform;
use tokio::time::sleep;

/// With a lower memory limit, huge pages would waste too large a share of it.
const LIMIT_BYTES_MIN: u64 = 1 << 30;
/// More than an idle broker uses during a password check.
const HEAP_BYTES_MIN: u64 = 32 << 20;

/// A heap under load grows quickly, and keeps the small pages that it got before.
const SMALL_HEAP_EVERY: Duration = Duration::from_millis(100);
const LARGE_HEAP_EVERY: Duration = Duration::from_secs(2);

/// The setting that the process started with.
static WERE_ALLOWED: OnceLock<bool> = OnceLock::new();

/// Disables transparent huge pages in this process until [`run`](crate::run) needs them. `run`
/// calls this itself; an earlier call also covers the memory that is allocated before it.
pub fn defer_huge_pages() {
    WERE_ALLOWED.get_or_init(platform::allows_huge_pages);
    platform::allow_huge_pages(false);
}

/// Follows the size of the heap, and returns only if huge pages are to stay disabled.
/// `memory_limit_bytes` is 0 if the limit follows from the machine's memory.
pub(crate) async fn allow_for_large_heap(memory_limit_bytes: u64) {
    let limit = Some(memory_limit_bytes).filter(|it| *it > 0);
    let limit = limit.or_else(platform::memory_bytes);
    if WERE_ALLOWED.get() != Some(&true) || limit.is_none_or(|it| it < LIMIT_BYTES_MIN) {
        return;
    }
    let mut is_allowed = false;
    loop {
        let is_large = platform::anonymous_bytes().is_some_and(|it| it >= HEAP_BYTES_MIN);
        if is_large != core::mem::replace(&mut is_allowed, is_large) {
            platform::allow_huge_pages(is_large);
        }
        let pause = if is_large {
            LARGE_HEAP_EVERY
        } else {
            SMALL_HEAP_EVERY
        };
        sleep(pause).await;
    }
}
