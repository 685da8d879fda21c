//! Notices that a member's disk is full or has stalled, so that the node hands over its groups.

use tanda_consensus::TICK_MS;

use crate::fitness::slow_disk::SyncSample;

/// A flush that takes this long has stalled. The time is counted in ticks, so that a pause of the
/// whole process does not look like a stall.
const STALL_TICKS: u64 = 5_000 / TICK_MS;
/// How long the disk counts as impaired after a problem. It exceeds `STALL_TICKS`, so that a disk
/// that stays slow does not regain the leadership between two stalls.
const RECOVERY_TICKS: u64 = 6_000 / TICK_MS;
/// A stall within this time of the previous one doubles the recovery time, at most `DOUBLINGS_MAX`
/// times.
const RELAPSE_TICKS: u64 = 600_000 / TICK_MS;
const DOUBLINGS_MAX: u32 = 5;

#[derive(Debug, Default)]
pub(crate) struct DiskHealth {
    /// The age of the flush in flight.
    flush_ticks: Option<u64>,
    flush_bytes: usize,
    /// The last flush that was timed since the previous tick.
    pub(crate) sample: Option<SyncSample>,
    /// The time until the disk counts as healthy again.
    impaired_ticks: u64,
    /// The time until the last stall is forgotten.
    relapse_ticks: u64,
    doublings: u32,
    /// The last value that [`Self::take_change`] returned.
    reported: bool,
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

    pub(crate) fn on_tick(&mut self, is_full: bool) {
        self.flush_ticks = self.flush_ticks.map(|it| it + 1);
        self.relapse_ticks = self.relapse_ticks.saturating_sub(1);
        if self.is_stalled() && !self.is_impaired() {
            let is_relapse = core::mem::replace(&mut self.relapse_ticks, RELAPSE_TICKS) > 0;
            self.doublings = u32::from(is_relapse) * DOUBLINGS_MAX.min(self.doublings + 1);
        }
        self.impaired_ticks = match is_full || self.is_stalled() {
            true => RECOVERY_TICKS << self.doublings,
            false => self.impaired_ticks.saturating_sub(1),
        };
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.flush_ticks >= Some(STALL_TICKS)
    }

    /// Whether the disk is full, stalled or within its recovery time.
    pub(crate) const fn is_impaired(&self) -> bool {
        self.impaired_ticks > 0
    }

    /// The new value of [`Self::is_impaired`], once after each change.
    pub(crate) fn take_change(&mut self) -> Option<bool> {
        let is_impaired = self.is_impaired();
        (core::mem::replace(&mut self.reported, is_impaired) != is_impaired).then_some(is_impaired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_relapse_doubles_the_recovery_until_the_disk_has_been_healthy_for_long() {
        let mut disk = DiskHealth::default();
        let seconds = [0, 0, 0, 0, 0, 0, 0, RELAPSE_TICKS].map(|healthy_ticks| {
            (0..healthy_ticks).for_each(|_| disk.on_tick(false));
            disk.on_flush_begun(1);
            (0..STALL_TICKS).for_each(|_| disk.on_tick(false));
            disk.on_flushed();
            let mut ms = 0;
            while disk.is_impaired() {
                disk.on_tick(false);
                ms += TICK_MS;
            }
            ms / 1_000
        });
        assert_eq!(seconds, [6, 12, 24, 48, 96, 192, 192, 6]);
    }
}
