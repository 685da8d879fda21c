//! The clock of one machine.

use tanda_model::{Millis, WallOffset};

use super::{Host, Process};
use crate::Canary;

/// Converts between the time of the run and the time that a machine reads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    pub(crate) ahead_ms: i64,
}

impl Clock {
    pub(crate) const fn local(self, now: Millis) -> Millis {
        Millis(now.0.saturating_add_signed(self.ahead_ms))
    }

    pub(crate) const fn global(self, local: Millis) -> Millis {
        Millis(local.0.saturating_add_signed(-self.ahead_ms))
    }
}

impl Host {
    /// Sets the wall clock that the engines read, and wakes their threads.
    pub(crate) fn set_wall_error(&mut self, error_ms: u64) {
        self.wall_error_ms = error_ms.cast_signed();
        self.report_wall_offset();
        self.sleep_unless(true);
        self.replicas.values_mut().for_each(|it| it.wake());
    }

    /// Tells each node how far the wall clock is ahead of its own, as the drivers do in each round.
    pub(crate) fn report_wall_offset(&mut self) {
        let error_ms =
            self.wall_error_ms + 2_000 * i64::from(self.canary == Canary::EarlySchedules);
        let offset = |clock: Clock| WallOffset(error_ms - clock.ahead_ms);
        match &mut self.process {
            Some(Process::Single(node)) => node.set_wall_offset(offset(self.clock)),
            Some(Process::Member(member)) => member.set_wall_offset(offset(self.clock)),
            None => {}
        }
        for replica in self.replicas.values_mut() {
            let offset = offset(replica.clock);
            replica
                .member_mut()
                .into_iter()
                .for_each(|it| it.set_wall_offset(offset));
        }
    }
}
