//! Permissions of API keys.

use serde::{Deserialize, Serialize};
use tanda_base::glob::{is_everything, matches_glob};

/// A class of operations on a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum Permission {
    /// Enqueue.
    Produce = 1,
    /// Consume, ack, nack, extend.
    Consume = 2,
    /// Create, change, delete, inspect, redrive, purge.
    Admin = 3,
    /// Read the reports of tracked jobs, and cancel those jobs.
    Track = 4,
}

impl Permission {
    /// All permissions.
    pub const ALL: [Self; 4] = [Self::Produce, Self::Consume, Self::Admin, Self::Track];

    /// Decodes a permission in a record.
    pub const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Produce,
            2 => Self::Consume,
            3 => Self::Admin,
            4 => Self::Track,
            _ => return None,
        })
    }
}

/// A permission on all queues whose names match a pattern.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    /// The permitted operations.
    pub permission: Permission,
    /// The queue name pattern: `*` matches any sequence (including dots or nothing), `?` one
    /// character.
    pub pattern: Box<str>,
}

impl Grant {
    /// Whether the pattern matches `queue`.
    #[must_use]
    pub fn covers(&self, queue: &str) -> bool {
        matches_glob(&self.pattern, queue)
    }

    /// Whether the pattern matches every possible name.
    #[must_use]
    pub fn covers_everything(&self) -> bool {
        is_everything(&self.pattern)
    }
}
