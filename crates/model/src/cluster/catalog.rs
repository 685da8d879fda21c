//! The data groups' copies of the catalog, and what those groups report in return.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::call::{ENTRY_BYTES, Retired};
use crate::{ConfigChange, GroupId, KeyPart, ParameterKey, QueueId, Subject, VhostId};

/// The part of the catalog that data groups need.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Shared {
    /// All virtual hosts.
    pub vhosts: Vec<(VhostId, String)>,
    /// Policies and the metadata of virtual hosts.
    pub parameters: Vec<(ParameterKey, Bytes)>,
    /// Empty.
    pub retired: Vec<Retired>,
    /// The quotas on stored bytes.
    pub limits: Vec<ByteLimit>,
    /// The throttles that other groups declare, each with its [`crate::ThrottleSpec::signature`].
    pub throttles: Vec<(String, Vec<KeyPart>)>,
}

/// The present values of everything that has changed since a group last confirmed its copy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CatalogChanges {
    /// The new virtual hosts.
    pub vhosts: Vec<(VhostId, String)>,
    /// Policies and the metadata of virtual hosts; `None` for a removed one.
    pub parameters: Vec<(ParameterKey, Option<Bytes>)>,
    /// Entries of the runtime configuration.
    pub config: Vec<ConfigChange>,
    /// [`Shared::limits`], if a quota has changed.
    pub limits: Option<Vec<ByteLimit>>,
    /// [`Shared::throttles`], if a group's declarations have changed.
    pub throttles: Option<Vec<(String, Vec<KeyPart>)>>,
}

/// The runtime configuration that a data group may lack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedConfig {
    /// Sorted by scope and key.
    pub changes: Vec<ConfigChange>,
    /// Whether `changes` has all entries, so that the group removes any others.
    pub is_complete: bool,
}

/// A quota on stored bytes, and what the other groups use of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ByteLimit {
    /// Whose quota it is.
    pub subject: Subject,
    /// The limit in bytes.
    pub max: u64,
    /// The bytes that the other groups store.
    pub elsewhere: u64,
}

/// A data group's report on its quota usage and queues.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Survey {
    /// The bytes that the group stores for each subject of a quota.
    pub stored_bytes: Vec<(Subject, u64)>,
    /// Each queue, in order, and whether it is frozen.
    pub queues: Option<Vec<(QueueId, bool)>>,
    /// Higher than the id of any queue that the group has had.
    pub next_id: u32,
}

/// The current settings of some queues of a data group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SettingsReport {
    /// The reporting group.
    pub group: GroupId,
    /// The index in that group's log. A delayed report has a lower one.
    pub as_of: u64,
    /// Each queue with its settings.
    pub queues: Vec<(QueueId, crate::settings::QueueDefinition)>,
}

impl Shared {
    pub(super) fn weight_bytes(&self) -> usize {
        let parameters = self.parameters.iter().map(|(_, value)| value.len());

        let values = parameters.map(|len| len + ENTRY_BYTES);
        self.vhosts.len() * ENTRY_BYTES + values.sum::<usize>()
    }
}

impl CatalogChanges {
    pub(super) fn weight_bytes(&self) -> usize {
        let values = self.parameters.iter().filter_map(|(_, it)| it.as_ref());
        (self.vhosts.len() + self.parameters.len()) * ENTRY_BYTES
            + values.map(Bytes::len).sum::<usize>()
            + config_bytes(&self.config)
    }
}

pub(super) fn config_bytes(changes: &[ConfigChange]) -> usize {
    let bytes = |it: &ConfigChange| it.key.len() + it.value.as_ref().map_or(0, String::len);
    changes.iter().map(|it| bytes(it) + ENTRY_BYTES).sum()
}
