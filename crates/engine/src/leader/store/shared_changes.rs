//! What the data groups have yet to copy.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::{ParameterKey, VhostId};
use tanda_routing::TopologyRecord;

use crate::record::catalog::CatalogRecord;
use crate::state::runtime_config::ConfigKey;

/// A group that lacks more changes, or more bytes of their names, gets the whole catalog.
const CHANGES_MAX: usize = 4096;
const NAME_BYTES_MAX: usize = 256 << 10;

/// The recent changes of the settings that the meta group copies to the data groups.
#[derive(Debug, Default)]
pub(crate) struct SharedChanges {
    /// Incremented by every change.
    version: u64,
    /// One key for each of the last versions.
    keys: VecDeque<SharedKey>,
    name_bytes: usize,
}

/// What a change has affected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedKey {
    NewVhost(VhostId),
    Parameter(ParameterKey),
    Config(ConfigKey),
    Throttles,
}

impl SharedKey {
    fn name_bytes(&self) -> usize {
        match self {
            Self::Parameter(it) => it.name.len(),
            Self::Config((_, name)) => name.len(),
            Self::NewVhost(_) | Self::Throttles => 0,
        }
    }
}

impl SharedChanges {
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn add(&mut self, key: SharedKey) {
        self.version += 1;
        self.name_bytes += key.name_bytes();
        while (self.keys.len() == CHANGES_MAX || self.name_bytes > NAME_BYTES_MAX)
            && let Some(oldest) = self.keys.pop_front()
        {
            self.name_bytes -= oldest.name_bytes();
        }
        self.keys.push_back(key);
    }

    pub(super) fn on_catalog_change(&mut self, record: &CatalogRecord) {
        if let CatalogRecord::Config(it) = record {
            self.add(SharedKey::Config((it.scope, it.key.clone())));
        } else if let CatalogRecord::Parameter(it) = record {
            self.add(SharedKey::Parameter(it.key.clone()));
        } else if let CatalogRecord::Topology(TopologyRecord::VhostCreated(id, _)) = record {
            self.add(SharedKey::NewVhost(*id));
        } else if let CatalogRecord::Topology(TopologyRecord::VhostDeleted(_)) = record {
            // No record lists what the virtual host had, so every group gets the whole catalog.
            self.version += 1;
            self.keys.clear();
            self.name_bytes = 0;
        }
    }

    /// What has changed after a version; `None` if that is no longer known.
    pub(crate) fn since(&self, version: u64) -> Option<BTreeSet<SharedKey>> {
        let count = usize::try_from(self.version.checked_sub(version)?).ok()?;
        let first = self.keys.len().checked_sub(count)?;
        Some(self.keys.range(first..).cloned().collect())
    }
}
