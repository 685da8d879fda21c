//! Runtime configuration: the entries that scripts read, in one table for each virtual host.

use serde::{Deserialize, Serialize};

use crate::{AdminRequest, VhostId};

/// Identifies a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfigScope {
    /// The table of whichever virtual host `fila.vhost` names.
    Default,
    /// The table of another virtual host.
    Vhost(VhostId),
}

/// The new state of one entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    /// The table.
    pub scope: ConfigScope,
    /// The key.
    pub key: String,
    /// `None` removes the entry.
    pub value: Option<String>,
}

/// A request about one table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigRequest {
    /// Set an entry.
    Set {
        /// The key.
        key: String,
        /// The value; may be empty.
        value: String,
    },
    /// Read an entry.
    Get {
        /// The key.
        key: String,
    },
    /// List entries by key prefix.
    List {
        /// Empty = all.
        prefix: String,
    },
    /// Remove an entry, if it exists. The reply is that of `Set`.
    Unset {
        /// The key.
        key: String,
    },
}

impl ConfigRequest {
    /// The request for `fila_vhost`.
    #[must_use]
    pub fn in_default_scope(self, fila_vhost: VhostId) -> AdminRequest {
        match self {
            Self::Set { key, value } => AdminRequest::SetConfig { key, value },
            Self::Get { key } => AdminRequest::GetConfig { key },
            Self::List { prefix } => AdminRequest::ListConfig { prefix },
            Self::Unset { .. } => AdminRequest::VhostConfig(fila_vhost, self),
        }
    }

    /// Whether the request changes nothing.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        matches!(self, Self::Get { .. } | Self::List { .. })
    }

    pub(crate) const fn weight_bytes(&self) -> usize {
        match self {
            Self::Set { key, value } => key.len() + value.len(),
            Self::Get { key } | Self::Unset { key } | Self::List { prefix: key } => key.len(),
        }
    }
}

/// Why a runtime configuration entry was not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuntimeConfigError {
    /// The key is empty or too long.
    BadKey {
        /// The key's length in bytes.
        len: usize,
        /// The maximum length.
        max: usize,
    },
    /// The table is full.
    TooMany {
        /// The maximum number of entries.
        max: usize,
    },
    /// The disk is full.
    Storage,
    /// The virtual host was deleted.
    VhostNotFound,
    /// The table of the virtual host, or those of all, would be too large.
    TooManyBytes {
        /// The limit for one virtual host.
        max: usize,
        /// The limit for all virtual hosts.
        total_max: usize,
    },
}
