//! The error frame (`Error Frame`), which rejects an entire request.

use super::error_code::ErrorCode;
use super::wire_struct::wire_struct;

/// Metadata key of `NotLeader`: where the leader is, as `host:port`.
pub const META_LEADER_ADDR: &str = "leader_addr";
/// Metadata key of `ChannelFull`: milliseconds to wait, in decimal.
pub const META_RETRY_AFTER_MS: &str = "retry_after_ms";
/// Metadata key of a `ChannelFull` that concerns only a part of a queue; a Tanda extension.
pub const META_SCOPE: &str = "scope";
/// The value of [`META_SCOPE`] at the limit of a tenant.
pub const SCOPE_TENANT: &str = "tenant";
/// Metadata key of `NodeNotReady`, an extension of Tanda: [`OUTCOME_UNKNOWN`] if the request may
/// have taken effect.
pub const META_OUTCOME: &str = "outcome";
/// The value of [`META_OUTCOME`].
pub const OUTCOME_UNKNOWN: &str = "unknown";
/// Metadata key of `UnsupportedVersion`: the highest supported version, in decimal.
pub const META_MAX_VERSION: &str = "max_version";
/// Metadata key of `CreditExhausted`: the server's balance, in decimal.
pub const META_SERVER_CREDIT: &str = "server_credit";

wire_struct! {
    /// An error. The frame carries the ID of the rejected request.
    pub struct ErrorFrame<'a>: Error {
        /// The error code.
        error_code: ErrorCode,
        /// A human-readable description, truncated to 65,535 bytes when encoded.
        message: &'a str as clipped,
        /// Machine-readable details. Unknown keys are preserved.
        metadata: Vec<(&'a str, &'a str)> as list_u16,
    }
}

impl<'a> ErrorFrame<'a> {
    /// The value of the first metadata entry with this key.
    #[must_use]
    pub fn meta(&self, key: &str) -> Option<&'a str> {
        self.metadata
            .iter()
            .find(|(name, _)| *name == key)
            .map(|(_, value)| *value)
    }
}
