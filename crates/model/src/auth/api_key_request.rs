//! Request and reply types for API keys.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ApiKey, ApiKeyHash, ApiKeyId, Grant, Millis};

/// An API key to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewApiKey {
    /// A display name: at most 255 bytes, without control characters.
    pub name: String,
    /// Expiry time, possibly in the past; `None` = never.
    pub expires_at: Option<Millis>,
    /// Grants every permission.
    pub is_superadmin: bool,
    /// The hash of the secret, which has 256 random bits.
    pub hash: ApiKeyHash,
}

/// An API key as listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKeyInfo {
    /// The id.
    pub id: ApiKeyId,
    /// The display name.
    pub name: Arc<str>,
    /// Creation time.
    pub created_at: Millis,
    /// Expiry time; `None` = never.
    pub expires_at: Option<Millis>,
    /// Grants every permission.
    pub is_superadmin: bool,
}

impl From<&ApiKey> for ApiKeyInfo {
    fn from(key: &ApiKey) -> Self {
        Self {
            id: key.id,
            name: Arc::clone(&key.name),
            created_at: key.created_at,
            expires_at: key.expires_at,
            is_superadmin: key.is_superadmin,
        }
    }
}

/// An API key and its permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclOf {
    /// The API key.
    pub key: ApiKeyInfo,
    /// The permissions, as they were set.
    pub grants: Arc<[Grant]>,
}

/// The outcome of creating the bootstrap key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bootstrapped {
    /// The key was created, replacing any earlier bootstrap key.
    Made {
        /// The new key.
        key: ApiKeyInfo,
        /// The previous bootstrap key.
        replaced: Option<ApiKeyId>,
    },
    /// The key was created earlier; nothing changed.
    Known {
        /// Whether it was revoked.
        is_revoked: bool,
    },
}

/// Why an API key was not created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CreateApiKeyError {
    /// The name is too long, or has control characters.
    BadName {
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// Another key has this secret.
    SecretInUse,
    /// `limits.api_keys_max` is reached.
    TooMany {
        /// The limit.
        max: u32,
    },
    /// The disk is full.
    Storage,
    /// The key cannot be bound to the virtual host.
    BadVhost {
        /// What is wrong and what to do.
        problem: String,
    },
}

/// Why permissions were not set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetAclError {
    /// The API key does not exist.
    NotFound,
    /// Too many permissions for one API key.
    TooMany {
        /// The limit.
        max: usize,
    },
    /// A pattern is empty or too long.
    BadPattern {
        /// The pattern's length in bytes.
        len: usize,
        /// The maximum length.
        max: usize,
    },
    /// The patterns of all API keys would exceed the total size limit.
    TooManyBytes {
        /// The limit in bytes.
        max: usize,
    },
}

/// The API key does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKeyNotFound;
