//! API keys and their permissions.

use super::error_code::ErrorCode;
use super::wire_struct::wire_struct;

/// The permission to enqueue.
pub const PERMISSION_PRODUCE: &str = "produce";
/// The permission to consume, ack, nack and extend.
pub const PERMISSION_CONSUME: &str = "consume";
/// A Tanda extension: the kind of a permission to read and cancel tracked jobs.
pub const PERMISSION_TRACK: &str = "track";
/// The permission to administer.
pub const PERMISSION_ADMIN: &str = "admin";

wire_struct! {
    /// Creates an API key.
    pub struct CreateApiKey<'a>: CreateApiKey {
        /// A display name.
        name: &'a str,
        /// Unix time in milliseconds; 0 = never.
        expires_at_ms: u64,
        /// Whether the key has all permissions.
        is_superadmin: bool,
    }

    /// Answers `CreateApiKey`.
    pub struct CreateApiKeyResult<'a>: CreateApiKeyResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// The key's ID.
        key_id: &'a str,
        /// The secret, returned only once.
        key: &'a str,
        /// Whether the key has all permissions.
        is_superadmin: bool,
    }

    /// Revokes an API key.
    pub struct RevokeApiKey<'a>: RevokeApiKey {
        /// The key's ID.
        key_id: &'a str,
    }

    /// Answers `RevokeApiKey`.
    pub struct RevokeApiKeyResult: RevokeApiKeyResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
    }

    /// Lists all API keys.
    pub struct ListApiKeys: ListApiKeys {}

    /// Answers `ListApiKeys`.
    pub struct ListApiKeysResult<'a>: ListApiKeysResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// The keys, without their secrets.
        keys: Vec<ApiKeyInfo<'a>>,
    }

    /// One API key of a listing.
    pub struct ApiKeyInfo<'a> {
        /// The key's ID.
        key_id: &'a str,
        /// The display name.
        name: &'a str,
        /// Unix time in milliseconds.
        created_at_ms: u64,
        /// Unix time in milliseconds; 0 = never.
        expires_at_ms: u64,
        /// Whether the key has all permissions.
        is_superadmin: bool,
    }

    /// Replaces all permissions of a key.
    pub struct SetAcl<'a>: SetAcl {
        /// The key's ID.
        key_id: &'a str,
        /// The new permissions.
        permissions: Vec<Permission<'a>>,
    }

    /// A permission on a set of queues.
    pub struct Permission<'a> {
        /// [`PERMISSION_PRODUCE`], [`PERMISSION_CONSUME`] or [`PERMISSION_ADMIN`].
        kind: &'a str,
        /// A glob over queue names.
        pattern: &'a str,
    }

    /// Answers `SetAcl`.
    pub struct SetAclResult: SetAclResult {
        /// `Ok`, or why nothing changed.
        error_code: ErrorCode,
    }

    /// Requests the permissions of a key.
    pub struct GetAcl<'a>: GetAcl {
        /// The key's ID.
        key_id: &'a str,
    }

    /// Answers `GetAcl`.
    pub struct GetAclResult<'a>: GetAclResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// The key's ID.
        key_id: &'a str,
        /// Whether the key has all permissions.
        is_superadmin: bool,
        /// The granted permissions.
        permissions: Vec<Permission<'a>>,
    }
}
