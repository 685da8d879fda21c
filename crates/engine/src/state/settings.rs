//! The rebalancing mode.

use tanda_model::{Millis, Rebalancing};

#[derive(Debug, Default)]
pub(crate) struct Settings {
    rebalancing: Rebalancing,
    pause_ends_at: Millis,
}

impl Settings {
    /// The mode, and when its pause ends.
    pub(crate) const fn rebalancing(&self) -> (Rebalancing, Millis) {
        (self.rebalancing, self.pause_ends_at)
    }

    pub(super) const fn set_rebalancing(&mut self, mode: Rebalancing, pause_ends_at: Millis) {
        (self.rebalancing, self.pause_ends_at) = (mode, pause_ends_at);
    }
}
