//! Notices that a member's disk is full or has stalled, so that the node hands over its groups.

use tanda_consensus::TICK_MS;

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
    /// The time until the disk counts as healthy again.
    impaired_ticks: u64,
    /// The time until the last stall is forgotten.
    relapse_ticks: u64,
    doublings: u32,
    /// The last value that [`Self::take_change`] returned.
    reported: bool,
}

impl DiskHealth {
    pub(crate) fn set_flushing(&mut self, is_flushing: bool) {
        self.flush_ticks = is_flushing.then_some(0);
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
            disk.set_flushing(true);
            (0..STALL_TICKS).for_each(|_| disk.on_tick(false));
            disk.set_flushing(false);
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
