//! The wall clock of one machine, which is wrong at times, and the anchor that its node stores.

use tanda_model::Millis;
use tanda_node::{Boot, ClockAnchor, MachineTime};

use super::Death;
use crate::random::Random;

const DAY_MS: i64 = 86_400_000;
const ERRORS_MS: [i64; 6] = [0, 0, -DAY_MS, DAY_MS, -30_000, 30_000];

#[derive(Debug, Default)]
pub(crate) struct WallClock {
    error_ms: i64,
    boots: u128,
    pub(crate) anchor: Option<ClockAnchor>,
}

impl WallClock {
    /// Changes the clock of the running process, which stores an anchor.
    pub(crate) fn change_while_up(&mut self, real_ms: u64, engine: Millis, random: &mut Random) {
        self.error_ms = *random.pick(&ERRORS_MS).unwrap_or(&0);
        let machine = self.read(real_ms);
        self.anchor = Some(ClockAnchor { engine, machine });
    }

    /// Changes the clock after the process has ended. Across a reboot it never moves forward,
    /// because that equals downtime (`docs/reference/guarantees.md`).
    pub(crate) fn change_while_down(&mut self, death: Death, random: &mut Random) {
        let error_ms = *random.pick(&ERRORS_MS).unwrap_or(&0);
        self.boots += u128::from(death == Death::PowerLoss);
        let error_ms_max = self.anchor.and_then(|it| {
            let boot = it.machine.boot.filter(|boot| boot.id != self.boots)?;
            it.machine.wall.0.checked_signed_diff(boot.uptime_ms)
        });
        self.error_ms = error_ms.min(error_ms_max.unwrap_or(i64::MAX));
    }

    /// The time at which a process starts, if an earlier one has left an anchor.
    pub(crate) fn resume(&self, real_ms: u64) -> Option<Millis> {
        Some(self.anchor?.resume(self.read(real_ms)))
    }

    pub(crate) const fn read(&self, real_ms: u64) -> MachineTime {
        MachineTime {
            wall: Millis(real_ms.saturating_add_signed(self.error_ms)),
            boot: Some(Boot {
                id: self.boots,
                uptime_ms: real_ms,
            }),
        }
    }
}
