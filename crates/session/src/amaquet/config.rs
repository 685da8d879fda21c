//! Limits of Amaquet connections, and the traits that the server implements for them.

use core::fmt;
use std::sync::Arc;

use tanda_wire::amaquet::frame::PAYLOAD_BYTES_DEFAULT;

use super::claims::AmaquetShared;
use crate::login::Authentication;

/// Configuration shared by all Amaquet connections.
#[derive(Clone, Debug)]
pub struct AmaquetConfig {
    /// The commands and replies of the listener.
    pub dialect: Dialect,
    /// The virtual host of the connections that select no other.
    pub vhost: String,
    /// Whether clients must present an API key. If so, call [`crate::Session::on_keys`] before
    /// passing any input.
    pub authentication: Authentication,
    /// Connection limits.
    pub limits: AmaquetLimits,
    /// Counters shared by all connections.
    pub shared: Arc<AmaquetShared>,
    /// This node's identity.
    pub node: Arc<dyn NodeIdentity>,
    /// Server information.
    pub facts: Arc<dyn ServerFacts>,
}

/// The two sets of commands that share Amaquet's frames and keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Tanda's `family.verb` commands.
    Tanda,
    /// The commands of Amaquet's own SDKs.
    Published,
}

/// Limits of Amaquet connections.
#[derive(Clone, Debug)]
pub struct AmaquetLimits {
    /// Maximum payload size in bytes, advertised in HELLO. At most
    /// [`tanda_wire::amaquet::frame::PAYLOAD_BYTES_HARD_MAX`].
    pub max_payload: u32,
    /// Time allowed to complete a frame, plus one second per 64 KiB received.
    pub partial_frame_timeout_ms: u64,
    /// Maximum in-flight commands per connection. At most 65,000.
    pub active_per_connection: usize,
    /// Maximum in-flight commands across all connections.
    pub active_total: usize,
    /// Maximum bytes of declared and in-flight payloads across all connections. Small payloads and
    /// blocking commands do not count.
    pub payload_reservation: u64,
    /// Longest `wait_ms`.
    pub max_wait_ms: u64,
    /// Maximum message body size in bytes (`limits.max_message`).
    pub max_message_bytes: u64,
    /// The broker's memory limit, which INFO reports.
    pub memory_bytes_max: u64,
    /// Outbound budget for popped messages and events, in bytes. The engine enforces it.
    pub outbound_bytes_max: u64,
    /// Unwritten bytes above which the session stops reading frames.
    pub reply_bytes_max: u64,
    /// Maximum subscriptions per connection.
    pub subscriptions_max: u32,
    /// The retry hint sent with OVERLOADED.
    pub retry_after_ms: u64,
    /// How long a server-initiated close waits for in-flight replies.
    pub close_timeout_ms: u64,
}

impl Default for AmaquetLimits {
    fn default() -> Self {
        Self {
            max_payload: PAYLOAD_BYTES_DEFAULT,
            partial_frame_timeout_ms: 10_000,
            active_per_connection: 256,
            active_total: 16_384,
            payload_reservation: 256 << 20,
            max_wait_ms: 300_000,
            max_message_bytes: 128 << 20,
            memory_bytes_max: 0,
            outbound_bytes_max: 8 << 20,
            reply_bytes_max: 4 << 20,
            subscriptions_max: 1_024,
            retry_after_ms: 100,
            close_timeout_ms: 5_000,
        }
    }
}

/// A node's identity: an Ed25519 key pair generated on first start.
pub trait NodeIdentity: fmt::Debug + Send + Sync {
    /// The node's name: letters, digits and dashes.
    fn node_id(&self) -> &str;

    /// The public key.
    fn public_key(&self) -> [u8; 32];

    /// Signs bytes with the private key.
    fn sign(&self, bytes: &[u8]) -> [u8; 64];
}

/// Server information that the engine does not have.
pub trait ServerFacts: fmt::Debug + Send + Sync {
    /// The version of the broker.
    fn version(&self) -> &str;

    /// Milliseconds since the server started.
    fn uptime_ms(&self) -> u64;

    /// Open connections, excluding HTTP.
    fn connections(&self) -> u64;

    /// Bytes of memory in use.
    fn memory_bytes(&self) -> u64;
}
