//! What the data groups have yet to copy.

use std::collections::BTreeSet;

use crate::state::runtime_config::ConfigKey;

/// Changes of the settings that the meta group copies to the data groups.
#[derive(Debug, Default)]
pub(crate) struct SharedChanges {
    /// Incremented by every change.
    pub(crate) version: u64,
    /// The runtime configuration that has changed since the last copy.
    pub(crate) config_keys: BTreeSet<ConfigKey>,
}
