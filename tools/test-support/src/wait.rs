//! Waits whose outcome does not depend on the speed of the machine.

use std::{
    thread,
    time::{Duration, Instant},
};

/// A timeout that only a hang reaches.
pub const PATIENCE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Polls until `found` returns a value. The pauses grow, because a poll may start a process.
#[track_caller]
pub fn wait_for<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = found() {
            return value;
        }
        let waited = start.elapsed();
        assert!(waited < PATIENCE, "timed out waiting for {what}");
        thread::sleep((waited / 5).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Polls until `condition` holds.
#[track_caller]
pub fn wait_until(mut condition: impl FnMut() -> bool) {
    wait_for("the condition", || condition().then_some(()));
}

/// Runs a test that must act before a real timeout, and then waits for that timeout. `attempt` gets
/// the timeout in milliseconds, and returns `None` if it was too late, which doubles the timeout.
#[track_caller]
pub fn with_growing_timeout(attempt: impl FnMut(u64) -> Option<()>) {
    let outcome = (0..8).map(|doublings| 250 << doublings).find_map(attempt);
    outcome.expect("the attempt failed with every timeout up to 32 s");
}
