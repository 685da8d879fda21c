//! Resource limits of scripts.

use std::time::Duration;

/// Limits of every script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// CPU time of one call of a hook, or of loading the script.
    pub time: Duration,
    /// Memory per state, in addition to the 0.6 MiB of an empty one. Covers the script, its data,
    /// the message and uncollected garbage.
    pub memory_bytes: usize,
    /// Total memory of a host's states. Above it, the least recently used are evicted and later
    /// reloaded on demand.
    pub states_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            time: Duration::from_millis(10),
            memory_bytes: 1 << 20,
            states_bytes_max: 64 << 20,
        }
    }
}

/// Maximum script size, in bytes.
pub const SOURCE_BYTES_MAX: usize = 1 << 20;
/// Longest fairness key a hook may return, set by the wire format.
pub const KEY_BYTES_MAX: usize = u16::MAX as usize;
/// Maximum attributes a hook may return for one message.
pub const ATTRIBUTES_MAX: usize = 64;
/// Maximum total size of attribute names and values, in bytes.
pub const ATTRIBUTE_BYTES_MAX: usize = 16 << 10;
/// Longest delay that `on_failure` may return: about 317 years, as for a queue's own delays.
pub const DELAY_MS_MAX: u64 = 10_000_000_000_000;

const _: () = assert!(
    ATTRIBUTE_BYTES_MAX <= u16::MAX as usize,
    "lengths of attributes are written in 16 bits"
);
