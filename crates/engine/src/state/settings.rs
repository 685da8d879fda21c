//! Runtime configuration and the rebalancing mode.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{Millis, Rebalancing};

/// The memory of a configuration entry besides its key and value.
const ENTRY_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct Settings {
    /// Shared with the script jobs that are running.
    runtime: Arc<BTreeMap<String, String>>,
    runtime_bytes: usize,
    rebalancing: Rebalancing,
    pause_ends_at: Millis,
}

impl Settings {
    pub(crate) const fn runtime(&self) -> &Arc<BTreeMap<String, String>> {
        &self.runtime
    }

    /// The mode, and when its pause ends.
    pub(crate) const fn rebalancing(&self) -> (Rebalancing, Millis) {
        (self.rebalancing, self.pause_ends_at)
    }

    pub(super) fn set(&mut self, key: String, value: String) {
        let entry_bytes = ENTRY_BYTES + key.len();
        self.runtime_bytes += entry_bytes + value.len();
        if let Some(old) = Arc::make_mut(&mut self.runtime).insert(key, value) {
            self.runtime_bytes -= entry_bytes + old.len();
        }
    }

    pub(super) const fn set_rebalancing(&mut self, mode: Rebalancing, pause_ends_at: Millis) {
        (self.rebalancing, self.pause_ends_at) = (mode, pause_ends_at);
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.runtime_bytes
    }
}
