//! How engine time continues after a restart (ADR 2).

use tanda_model::Millis;

/// Readings lose a fraction of a millisecond, which must not add up over restarts.
const ROUNDING_MS: u64 = 5;
/// The kind, version, queue, term and index of a backup's `Clock` record.
const RECORD_START: [u8; 18] = [33, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// A machine's clocks at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MachineTime {
    /// The wall clock, which may be wrong.
    pub wall: Millis,
    /// `None` if the system does not identify its boots.
    pub boot: Option<Boot>,
}

/// The time since a machine's boot, which no change of the wall clock affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boot {
    /// Differs for each boot of each machine.
    pub id: u128,
    /// The time since that boot.
    pub uptime_ms: u64,
}

/// The engine's time and the machine's at one moment, which a node stores for its next start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockAnchor {
    /// The engine's time.
    pub engine: Millis,
    /// The machine's time.
    pub machine: MachineTime,
}

impl ClockAnchor {
    /// The engine's time at `now`, unless the machine has rebooted since the anchor.
    #[must_use]
    pub fn measure(&self, now: MachineTime) -> Option<Millis> {
        let (then, boot) = (self.machine.boot?, now.boot?);
        let elapsed_ms = boot.uptime_ms.checked_sub(then.uptime_ms);
        let measured = self
            .engine
            .after_ms(elapsed_ms.filter(|_| boot.id == then.id)?);
        let agrees = measured.0.abs_diff(now.wall.0) <= ROUNDING_MS;
        Some(if agrees { now.wall } else { measured })
    }

    /// The engine's time at `now`. After a reboot, only the wall clock tells how much time has
    /// passed.
    #[must_use]
    pub fn resume(&self, now: MachineTime) -> Millis {
        let by_wall_clock = self.engine.after_ms(self.machine.wall.until(now.wall));
        // The anchor may be of a wall clock that was behind, and has been corrected since.
        let is_corrected = (self.engine..by_wall_clock).contains(&now.wall);
        self.measure(now).unwrap_or(if is_corrected {
            now.wall
        } else {
            by_wall_clock
        })
    }

    /// The `Clock` record of a backup (docs/development/formats/records.md).
    #[must_use]
    pub fn to_record(&self) -> Vec<u8> {
        let [engine, wall] = [self.engine, self.machine.wall].map(|it| it.0.to_be_bytes());
        [&RECORD_START[..], &engine, &wall].concat()
    }

    /// `None` for any other record.
    #[must_use]
    pub fn from_record(record: &[u8]) -> Option<Self> {
        let (engine, wall) = record.strip_prefix(&RECORD_START)?.split_first_chunk()?;
        let wall = Millis(u64::from_be_bytes(wall.try_into().ok()?));
        Some(Self {
            engine: Millis(u64::from_be_bytes(*engine)),
            machine: MachineTime { wall, boot: None },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn machine(wall: u64, id: u128, uptime_ms: u64) -> MachineTime {
        MachineTime {
            wall: Millis(wall),
            boot: Some(Boot { id, uptime_ms }),
        }
    }

    const ANCHOR: ClockAnchor = ClockAnchor {
        engine: Millis(10_000),
        machine: machine(90_000, 1, 500),
    };

    #[test]
    fn within_one_boot_the_wall_clock_does_not_matter() {
        for wall in [0, 10_000, 90_200, u64::MAX] {
            assert_eq!(ANCHOR.resume(machine(wall, 1, 700)), Millis(10_200));
        }
    }

    #[test]
    fn after_a_reboot_time_advances_as_far_as_the_wall_clock_has() {
        assert_eq!(ANCHOR.resume(machine(93_000, 2, 700)), Millis(13_000));
        assert_eq!(ANCHOR.resume(machine(50_000, 2, 700)), Millis(10_000));
        // A virtual machine that resumes from an older snapshot keeps its boot ID.
        assert_eq!(ANCHOR.resume(machine(93_000, 1, 400)), Millis(13_000));
    }

    #[test]
    fn a_clock_that_was_behind_for_one_boot_adds_no_time() {
        let anchor = ClockAnchor {
            machine: machine(1_000, 1, 500),
            ..ANCHOR
        };
        assert_eq!(anchor.resume(machine(10_300, 2, 100)), Millis(10_300));
    }

    #[test]
    fn the_record_keeps_both_times() {
        let record = ANCHOR.to_record();
        let read = ClockAnchor::from_record(&record).unwrap();
        assert_eq!(read.resume(machine(93_000, 1, 700)), Millis(13_000));
        assert!((0..record.len()).all(|len| ClockAnchor::from_record(&record[..len]).is_none()));
    }
}
