//! What uses memory, and which users are restricted for it.

use core::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A user of memory that is over its share. Its publishers are blocked or refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// The virtual host's name.
    pub vhost: Arc<str>,
    /// The part of the virtual host that is restricted.
    pub user: MemoryUser,
    /// The memory that it uses.
    pub bytes: u64,
    /// `memory.limit`.
    pub limit_bytes: u64,
}

/// A part of a virtual host that can be restricted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemoryUser {
    /// A queue, together with its dead-letter queue.
    Queue(Arc<str>),
    /// The key-value data.
    Keyspace,
    /// Everything in the virtual host.
    Vhost,
}

/// A kind of state that clients create in a virtual host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StateKind {
    /// The queues that have messages, without their state of other kinds.
    Messages,
    /// The other queues, with their statistics and cooldowns.
    EmptyQueues,
    /// Exchanges and bindings.
    Routes,
    /// Deduplication keys.
    DedupKeys,
    /// Job batches and their final jobs.
    JobBatches,
    /// Schedules.
    Schedules,
    /// The pauses, limits and weights of tenants.
    TenantLimits,
    /// The overrides of throttles.
    Overrides,
    /// Policies and parameters.
    Parameters,
    /// The runtime configuration.
    RuntimeConfig,
    /// Key-value data.
    Keyspace,
    /// The reports of tracked jobs.
    Reports,
}

impl StateKind {
    /// The words for users.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Messages => "messages",
            Self::Reports => "reports of tracked jobs",
            Self::EmptyQueues => "empty queues",
            Self::Routes => "exchanges and bindings",
            Self::DedupKeys => "deduplication keys",
            Self::JobBatches => "batches",
            Self::Schedules => "schedules",
            Self::TenantLimits => "tenants' pauses, limits and weights",
            Self::Overrides => "overrides of throttles",
            Self::Parameters => "policies and parameters",
            Self::RuntimeConfig => "runtime configuration",
            Self::Keyspace => "key-value data",
        }
    }
}

/// The approximate memory of one queue, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueMemory {
    /// Messages that are neither throttled nor unacknowledged, and the queue itself.
    pub messages: u64,
    /// Deduplication keys.
    pub dedup_keys: u64,
    /// Messages that a throttle holds.
    pub throttled: u64,
    /// Unacknowledged messages.
    pub unacknowledged: u64,
    /// The queue's dead-letter queue.
    pub dead_letters: u64,
}

/// Formats a size with one decimal, such as `1.5 MiB`.
#[derive(Clone, Copy, Debug)]
pub struct Size(pub u64);

impl Restriction {
    /// The queue's name, if the restriction applies to one queue.
    #[must_use]
    pub fn queue(&self) -> Option<&str> {
        match &self.user {
            MemoryUser::Queue(name) => Some(name),
            MemoryUser::Keyspace | MemoryUser::Vhost => None,
        }
    }
}

impl MemoryUser {
    /// `queue`, `keyspace` or `vhost`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Queue(_) => "queue",
            Self::Keyspace => "keyspace",
            Self::Vhost => "vhost",
        }
    }
}

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            MemoryUser::Queue(name) => write!(f, "queue '{name}' in ")?,
            MemoryUser::Keyspace => f.write_str("the key-value data in ")?,
            MemoryUser::Vhost => {}
        }
        let (vhost, used, limit) = (&self.vhost, Size(self.bytes), Size(self.limit_bytes));
        write!(f, "vhost '{vhost}' uses {used} of memory.limit ({limit})")
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shift, unit) = match self.0 {
            ..0x10_0000 => (10, "KiB"),
            0x10_0000..0x4000_0000 => (20, "MiB"),
            0x4000_0000.. => (30, "GiB"),
        };
        let tenths = (u128::from(self.0) * 10) >> shift;
        match (tenths / 10, tenths % 10) {
            (whole, 0) => write!(f, "{whole} {unit}"),
            (whole, tenth) => write!(f, "{whole}.{tenth} {unit}"),
        }
    }
}
