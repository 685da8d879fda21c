//! Newtypes for ids and positions.

use core::fmt;

use serde::{Deserialize, Serialize};
pub use tanda_base::{ConnId, Lsn, Millis, ReplyTo, VhostId};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// A message id: a UUIDv7 as a big-endian number, stable across redrives. The first 48 bits are
/// `enqueued_at`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct MessageId(pub u128);

impl MessageId {
    /// Represents "no id" where the wire format requires 16 bytes.
    pub const NIL: Self = Self(0);

    /// The 16 bytes in RFC 9562 order.
    #[must_use]
    #[inline]
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    /// From 16 bytes in RFC 9562 order.
    #[must_use]
    #[inline]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }

    /// When the message was enqueued.
    #[must_use]
    #[inline]
    pub const fn enqueued_at(self) -> Millis {
        Millis((self.0 >> 80) as u64)
    }

    /// Parses the 36-character text form, case-insensitively.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let uuid = text.parse::<Hyphenated>().ok()?.into_uuid();
        Some(Self(uuid.as_u128()))
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Uuid::from_u128(self.0).hyphenated())
    }
}

/// A slot in the page file; opaque to the engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PageSlot(pub u32);

/// A queue's id in the log; never reused.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct QueueId(pub u32);

impl fmt::Display for QueueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "q{}", self.0)
    }
}

/// A subscription: the connection and the session's token for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SubId {
    /// The subscribing connection.
    pub conn: ConnId,
    /// The session's opaque token.
    pub token: u32,
}

/// A range inside a batch's shared bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// First byte.
    pub start: u32,
    /// Number of bytes; 0 stands for absent where absence and emptiness mean the same.
    pub len: u32,
}

impl Span {
    /// The bytes of this span; empty if it is out of bounds.
    #[must_use]
    #[inline]
    pub fn of(self, data: &[u8]) -> &[u8] {
        let start = self.start as usize;
        data.get(start..start.saturating_add(self.len as usize))
            .unwrap_or_default()
    }

    /// The text of this span; empty if it is not UTF-8, which sessions validate.
    #[must_use]
    #[inline]
    pub fn text(self, data: &[u8]) -> &str {
        core::str::from_utf8(self.of(data)).unwrap_or_default()
    }
}

/// The index that means "none", for slots, lanes, groups and throttles.
pub const NIL: u32 = u32::MAX;

/// A queue's index; reused after the queue is deleted.
pub type QueueIndex = u32;

/// An exchange's id in the log; never reused. Predeclared exchanges are not logged; their ids
/// derive from the virtual host's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ExchangeId(pub u64);

/// The first id of predeclared exchanges.
const PREDECLARED: u64 = 1 << 40;

impl ExchangeId {
    /// The id of a virtual host's `n`th predeclared exchange.
    #[inline]
    pub fn predeclared(vhost: VhostId, n: u8) -> Self {
        Self(PREDECLARED + (u64::from(vhost.0) << 8) + u64::from(n))
    }

    /// The id of a virtual host's default exchange, which is not in the catalog.
    #[inline]
    pub fn default_of(vhost: VhostId) -> Self {
        Self::predeclared(vhost, 0)
    }

    /// Whether every virtual host has this exchange from its creation.
    pub const fn is_predeclared(self) -> bool {
        self.0 >= PREDECLARED
    }
}
