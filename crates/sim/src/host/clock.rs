//! The clock of one machine.

use tanda_model::Millis;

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
