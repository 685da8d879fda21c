//! API keys and their permissions. Requires a superadmin.

use std::fmt;

use tanda_wire::fila::keys::{
    CreateApiKey, CreateApiKeyResult, GetAcl, GetAclResult, ListApiKeys, ListApiKeysResult,
    PERMISSION_ADMIN, PERMISSION_CONSUME, PERMISSION_PRODUCE, Permission as WirePermission,
    RevokeApiKey, RevokeApiKeyResult, SetAcl, SetAclResult,
};

use super::{Admin, check, read};
use crate::error::RequestError;

/// When an API key expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ApiKeyExpiry {
    /// Valid until revoked.
    #[default]
    Never,
    /// At this time in Unix milliseconds.
    AtMs(u64),
}

impl ApiKeyExpiry {
    const fn from_wire(at_ms: u64) -> Self {
        if at_ms == 0 {
            Self::Never
        } else {
            Self::AtMs(at_ms)
        }
    }

    const fn to_wire(self) -> u64 {
        match self {
            Self::Never => 0,
            Self::AtMs(at_ms) => at_ms,
        }
    }
}

/// A newly created API key.
#[derive(Clone, PartialEq, Eq)]
pub struct CreatedApiKey {
    /// The key ID.
    pub key_id: String,
    /// The secret. The server returns it only once.
    pub key: String,
    /// Whether the key has all permissions.
    pub is_superadmin: bool,
}

impl fmt::Debug for CreatedApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keep the secret out of logs.
        f.debug_struct("CreatedApiKey")
            .field("key_id", &self.key_id)
            .field("is_superadmin", &self.is_superadmin)
            .finish_non_exhaustive()
    }
}

/// An API key in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiKeyInfo {
    /// The key ID.
    pub key_id: String,
    /// The display name.
    pub name: String,
    /// Creation time, in Unix milliseconds.
    pub created_at_ms: u64,
    /// When the key expires.
    pub expiry: ApiKeyExpiry,
    /// Whether the key has all permissions.
    pub is_superadmin: bool,
}

/// The operations a permission allows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PermissionKind {
    /// Enqueue.
    Produce,
    /// Consume, ack, nack and extend.
    Consume,
    /// Administration.
    Admin,
    /// A kind this version does not know.
    Other(String),
}

impl PermissionKind {
    /// Returns the name used in the protocol.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Produce => PERMISSION_PRODUCE,
            Self::Consume => PERMISSION_CONSUME,
            Self::Admin => PERMISSION_ADMIN,
            Self::Other(name) => name,
        }
    }

    /// Parses a protocol name.
    #[must_use]
    pub fn from_name(name: &str) -> Self {
        match name {
            PERMISSION_PRODUCE => Self::Produce,
            PERMISSION_CONSUME => Self::Consume,
            PERMISSION_ADMIN => Self::Admin,
            other => Self::Other(other.to_owned()),
        }
    }
}

/// A permission on a set of queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// The allowed operations.
    pub kind: PermissionKind,
    /// A glob over queue names.
    pub pattern: String,
}

impl Permission {
    /// Creates a permission on the queues that match a glob.
    pub fn new(kind: PermissionKind, pattern: impl Into<String>) -> Self {
        Self {
            kind,
            pattern: pattern.into(),
        }
    }
}

/// The permissions of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyAcl {
    /// The key's ID.
    pub key_id: String,
    /// Whether the key has all permissions, regardless of `permissions`.
    pub is_superadmin: bool,
    /// The granted permissions.
    pub permissions: Vec<Permission>,
}

impl Admin {
    /// Creates an API key with no permissions; a superadmin needs none.
    ///
    /// # Errors
    /// `Forbidden`.
    pub async fn create_api_key(
        &self,
        name: &str,
        expiry: ApiKeyExpiry,
        is_superadmin: bool,
    ) -> Result<CreatedApiKey, RequestError> {
        let request = CreateApiKey {
            name,
            expires_at_ms: expiry.to_wire(),
            is_superadmin,
        };
        let body = self.modify(&request).await?;
        let answer = read(CreateApiKeyResult::decode(&body))?;
        check(answer.error_code)?;
        Ok(CreatedApiKey {
            key_id: answer.key_id.to_owned(),
            key: answer.key.to_owned(),
            is_superadmin: answer.is_superadmin,
        })
    }

    /// Revokes an API key immediately, including on open connections.
    ///
    /// # Errors
    /// `ApiKeyNotFound`, `Forbidden`.
    pub async fn revoke_api_key(&self, key_id: &str) -> Result<(), RequestError> {
        let body = self.modify(&RevokeApiKey { key_id }).await?;
        check(read(RevokeApiKeyResult::decode(&body))?.error_code)
    }

    /// Lists all API keys, without their secrets.
    ///
    /// # Errors
    /// `Forbidden`.
    pub async fn list_api_keys(&self) -> Result<Vec<ApiKeyInfo>, RequestError> {
        let body = self.query(&ListApiKeys {}).await?;
        let answer = read(ListApiKeysResult::decode(&body))?;
        check(answer.error_code)?;
        let keys = answer.keys.iter().map(|key| ApiKeyInfo {
            key_id: key.key_id.to_owned(),
            name: key.name.to_owned(),
            created_at_ms: key.created_at_ms,
            expiry: ApiKeyExpiry::from_wire(key.expires_at_ms),
            is_superadmin: key.is_superadmin,
        });
        Ok(keys.collect())
    }

    /// Replaces all permissions of a key.
    ///
    /// # Errors
    /// `ApiKeyNotFound`, `InvalidConfigValue` for an unknown kind, `Forbidden`.
    pub async fn set_acl(
        &self,
        key_id: &str,
        permissions: &[Permission],
    ) -> Result<(), RequestError> {
        let permissions = permissions.iter().map(|permission| WirePermission {
            kind: permission.kind.name(),
            pattern: &permission.pattern,
        });
        let request = SetAcl {
            key_id,
            permissions: permissions.collect(),
        };
        let body = self.modify(&request).await?;
        check(read(SetAclResult::decode(&body))?.error_code)
    }

    /// Returns the permissions of a key.
    ///
    /// # Errors
    /// `ApiKeyNotFound`, `Forbidden`.
    pub async fn acl(&self, key_id: &str) -> Result<KeyAcl, RequestError> {
        let body = self.query(&GetAcl { key_id }).await?;
        let answer = read(GetAclResult::decode(&body))?;
        check(answer.error_code)?;
        let permissions = answer.permissions.iter().map(|permission| Permission {
            kind: PermissionKind::from_name(permission.kind),
            pattern: permission.pattern.to_owned(),
        });
        Ok(KeyAcl {
            key_id: answer.key_id.to_owned(),
            is_superadmin: answer.is_superadmin,
            permissions: permissions.collect(),
        })
    }
}
