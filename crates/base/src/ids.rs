//! Newtypes for time, log positions and ids.

use core::fmt;

use serde::{Deserialize, Serialize};

/// Engine time: milliseconds that begin as Unix time and then advance with the time that passes,
/// whatever the wall clock does (ADR 2). [`WallOffset`](crate::WallOffset) converts to wall time.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Millis(pub u64);

impl Millis {
    /// A deadline that is never reached.
    pub const NEVER: Self = Self(u64::MAX);

    /// The time `ms` later, saturating.
    #[must_use]
    #[inline]
    pub const fn after_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Milliseconds from `self` until `later`; 0 when that is past.
    #[must_use]
    #[inline]
    pub const fn until(self, later: Self) -> u64 {
        later.0.saturating_sub(self.0)
    }
}

/// A logical position in the write-ahead log, in bytes.
///
/// Positions only grow, also across restarts; the position of a record is that of its first
/// payload byte.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Lsn(pub u64);

impl Lsn {
    /// Precedes every record and is durable by definition, so an effect with this position is
    /// released immediately.
    pub const ZERO: Self = Self(0);

    /// The bit that marks a position as cold. Log positions count bytes written and never reach it.
    pub const COLD_SHIFT: u32 = 63;

    /// Whether the position is in a cold segment, which is never replayed.
    #[must_use]
    #[inline]
    pub const fn is_cold(self) -> bool {
        self.0 >> Self::COLD_SHIFT != 0
    }
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// A virtual host's id in the log; never reused. The default, `/`, is 0 and always exists.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct VhostId(pub u32);

impl VhostId {
    /// The virtual host `/`, which Fila serves.
    pub const DEFAULT: Self = Self(0);
}

/// A connection id, unique within the process.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ConnId(pub u64);

/// The destination of a reply: a connection and a session token (Fila: the request id).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplyTo {
    /// The requesting connection.
    pub conn: ConnId,
    /// The session's opaque token.
    pub token: u32,
}
