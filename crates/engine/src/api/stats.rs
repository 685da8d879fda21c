//! Statistics and listings of queues.

use bytes::Bytes;

use crate::{QueueCounts, QueueKind, ThrottleSummary};

/// A queue's statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// The counters.
    pub counts: QueueCounts,
    /// One entry per fairness key with pending messages, by key. More than a few thousand are
    /// counted in slices, each by key: one that leaves and comes back meanwhile may be listed
    /// twice.
    pub keys: Vec<KeyStats>,
    /// The deficit round robin's quantum.
    pub quantum: u32,
    /// Throttles that apply to it, by name; their subscribers of this queue are counted.
    pub throttles: Vec<ThrottleSummary>,
}

/// One fairness key of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyStats {
    /// The key; empty for the unkeyed group.
    pub key: String,
    /// Pending messages.
    pub pending: u64,
    /// What is left of its turn.
    pub deficit: i64,
    /// Its weight.
    pub weight: u32,
}

/// A queue in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueSummary {
    /// Its name.
    pub name: String,
    /// Its counters.
    pub counts: QueueCounts,
}

/// How much there is in a virtual host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VhostCounts {
    /// Keys.
    pub keys: u64,
    /// Queues, dead-letter queues included.
    pub queues: u64,
}

/// A queue in the list of its virtual host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueInfo {
    /// Its name.
    pub name: String,
    /// Who made it.
    pub origin: QueueOrigin,
    /// It survives a restart.
    pub durable: bool,
    /// It is its declaring connection's, and goes with it.
    pub exclusive: bool,
    /// It goes with its last consumer.
    pub auto_delete: bool,
    /// What it was declared with: an AMQP field table without its length.
    pub args: Bytes,
    /// `x-queue-type`.
    pub kind: QueueKind,
    /// Its counters.
    pub counts: QueueCounts,
}

/// Who made a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueOrigin {
    /// AMQP or FireMQ declared it: what it was declared with makes the same queue elsewhere.
    Declared,
    /// Fila or an operator created it.
    Created,
    /// It came with the queue whose dead letters it keeps.
    DeadLetters,
}
