//! The authenticated principal and its permissions.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ApiKey, ApiKeyId, Permission, Subject, VhostInfo};

/// The principal of a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Caller {
    /// Any client, because authentication is disabled.
    Anyone,
    /// A client authenticated with an API key.
    Key(Arc<ApiKey>),
}

impl Caller {
    /// Whether the caller has `permission` on `queue`.
    #[must_use]
    pub fn may(&self, permission: Permission, queue: &str) -> bool {
        match self {
            Self::Anyone => true,
            Self::Key(key) => key.may(permission, queue),
        }
    }

    /// Whether the caller has any permission on `queue`.
    #[must_use]
    pub fn may_touch(&self, queue: &str) -> bool {
        match self {
            Self::Anyone => true,
            Self::Key(key) => key.may_touch(queue),
        }
    }

    /// Whether the caller has `admin` on `*` in its virtual host.
    #[must_use]
    pub fn may_administer_all(&self) -> bool {
        match self {
            Self::Anyone => true,
            Self::Key(key) => key.may_administer_all(),
        }
    }

    /// Whether the caller may perform operations that concern all virtual hosts.
    #[must_use]
    pub fn may_administer_broker(&self) -> bool {
        self.may_administer_all() && self.bound_vhost().is_none()
    }

    /// The virtual host that the caller's API key is bound to.
    #[must_use]
    pub fn bound_vhost(&self) -> Option<&VhostInfo> {
        self.key()?.vhost.as_ref()
    }

    /// Whether the caller has every permission, including API key management.
    #[must_use]
    pub fn is_superadmin(&self) -> bool {
        match self {
            Self::Anyone => true,
            Self::Key(key) => key.is_superadmin,
        }
    }

    /// The API key whose quota applies.
    #[must_use]
    pub fn subject(&self) -> Option<Subject> {
        self.key().map(|key| Subject::Key(key.id))
    }

    /// The caller's API key.
    #[must_use]
    pub const fn key(&self) -> Option<&Arc<ApiKey>> {
        match self {
            Self::Anyone => None,
            Self::Key(key) => Some(key),
        }
    }
}

/// Why authentication failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// No secret was presented.
    #[error("this broker requires an API key, and none was given")]
    Missing,
    /// The secret matches no API key; it may have been revoked.
    #[error("the API key is unknown or was revoked")]
    Unknown,
    /// The API key has expired.
    #[error("the API key {key} has expired")]
    Expired {
        /// The API key's id.
        key: ApiKeyId,
    },
    /// The API key was revoked while in use.
    #[error("the API key {key} was revoked")]
    Revoked {
        /// The API key's id.
        key: ApiKeyId,
    },
}

impl CredentialError {
    /// One word, for logs.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Unknown => "unknown",
            Self::Expired { .. } => "expired",
            Self::Revoked { .. } => "revoked",
        }
    }

    /// The API key's id, if known.
    #[must_use]
    pub const fn key(self) -> Option<ApiKeyId> {
        match self {
            Self::Missing | Self::Unknown => None,
            Self::Expired { key } | Self::Revoked { key } => Some(key),
        }
    }
}
