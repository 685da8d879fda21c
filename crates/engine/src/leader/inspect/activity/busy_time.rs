//! The recent worker time of a series of jobs, over the same period as a delivery rate.

use tanda_model::Millis;
use tanda_model::stats::meter::WINDOW_MS;

/// Unlike a meter, this divides a long job among the windows in which it has run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BusyTime {
    window_start: Millis,
    current_ms: u64,
    previous_ms: u64,
}

impl BusyTime {
    /// Adds a job that has run for `ms` until `now`.
    pub(super) fn add(&mut self, now: Millis, ms: u64) {
        let elapsed_ms = now.0 % WINDOW_MS;
        let start = Millis(now.0 - elapsed_ms);
        match core::mem::replace(&mut self.window_start, start).until(start) {
            0 => {}
            WINDOW_MS => self.previous_ms = core::mem::take(&mut self.current_ms),
            _ => (self.previous_ms, self.current_ms) = (0, 0),
        }
        self.current_ms += ms.min(elapsed_ms);
        self.previous_ms += ms.saturating_sub(elapsed_ms).min(WINDOW_MS);
    }

    /// The mean number of busy workers, in millionths.
    pub(super) fn workers(mut self, now: Millis) -> u64 {
        self.add(now, 0);
        (self.current_ms + self.previous_ms).saturating_mul(1_000_000)
            / (WINDOW_MS + now.0 % WINDOW_MS)
    }
}
