//! Notices that a member's disk has stalled, and samples its flushes.

use tanda_consensus::TICK_MS;

use crate::fitness::SyncSample;

/// A flush that takes this long has stalled. The time is counted in ticks, so that a pause of the
/// whole process does not look like a stall.
const STALL_TICKS: u64 = 5_000 / TICK_MS;

#[derive(Debug, Default)]
pub(crate) struct DiskHealth {
    /// The age of the flush in flight.
    flush_ticks: Option<u64>,
    flush_bytes: usize,
    /// The last flush that was timed since the previous tick.
    pub(crate) sample: Option<SyncSample>,
}

impl DiskHealth {
    pub(crate) const fn on_flush_begun(&mut self, bytes: usize) {
        (self.flush_ticks, self.flush_bytes) = (Some(0), bytes);
    }

    pub(crate) const fn on_flushed(&mut self) {
        self.flush_ticks = None;
    }

    pub(crate) fn on_flush_timed(&mut self, took_ms: u64) {
        // A flush without bytes only maintains files.
        if self.flush_bytes > 0 {
            self.sample = Some(SyncSample {
                took_ms: u32::try_from(took_ms).unwrap_or(u32::MAX),
                bytes: self.flush_bytes,
            });
        }
    }

    pub(crate) fn on_tick(&mut self) {
        self.flush_ticks = self.flush_ticks.map(|it| it + 1);
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.flush_ticks >= Some(STALL_TICKS)
    }
}
