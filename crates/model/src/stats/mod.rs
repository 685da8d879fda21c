//! Statistics and listings of queues.

pub mod counts;
pub mod expired_queues;
pub mod explanation;
pub mod histogram;
pub mod ledger;
pub mod meter;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::settings::QueueType;
use crate::{QueueCounts, QueueKind, ThrottleSummary};

/// A queue's statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueStats {
    /// The counters.
    pub counts: QueueCounts,
    /// One entry per fairness key with pending messages. More than a few thousand are collected in
    /// slices, each sorted by key; a key that empties and returns meanwhile may appear twice.
    pub keys: Vec<KeyStats>,
    /// The deficit round robin's quantum.
    pub quantum: u32,
    /// The queue's group.
    pub group: crate::GroupId,
    /// The queue's throttles by name, counting only this queue's subscribers.
    pub throttles: Vec<ThrottleSummary>,
}

/// One fairness key of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyStats {
    /// The key; empty for the unkeyed group.
    pub key: String,
    /// Pending messages.
    pub pending: u64,
    /// Deliveries left in the key's turn.
    pub deficit: i64,
    /// The key's weight.
    pub weight: u32,
}

/// An entry of a queue listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueSummary {
    /// Its group.
    pub group: crate::GroupId,
    /// Its name.
    pub name: String,
    /// Its counters.
    pub counts: QueueCounts,
}

/// Object counts of a virtual host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VhostCounts {
    /// Key-value entries.
    pub keys: u64,
    /// Includes dead-letter queues.
    pub queues: u64,
}

/// An entry of a virtual host's queue listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueInfo {
    /// Its name.
    pub name: String,
    /// How the queue was created.
    pub origin: QueueOrigin,
    /// It survives a restart.
    pub durable: bool,
    /// The queue belongs to the declaring connection and is deleted with it.
    pub exclusive: bool,
    /// The queue is deleted when its last consumer ends.
    pub auto_delete: bool,
    /// The declared arguments: an AMQP field table without its length prefix.
    pub args: Bytes,
    /// `x-queue-type`.
    pub kind: QueueKind,
    /// Its counters.
    pub counts: QueueCounts,
}

impl QueueInfo {
    /// The queue's set of defaults.
    pub const fn queue_type(&self) -> QueueType {
        match (self.origin, self.kind) {
            (QueueOrigin::Created | QueueOrigin::DeadLetters, _) => QueueType::Fila,
            (QueueOrigin::Declared, QueueKind::Classic) => QueueType::Classic,
            (QueueOrigin::Declared, QueueKind::Quorum) => QueueType::Quorum,
        }
    }
}

/// How a queue was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueOrigin {
    /// Declared over AMQP or FireMQ; its arguments suffice to recreate it.
    Declared,
    /// Created over Fila or by an operator.
    Created,
    /// Created as another queue's dead-letter queue.
    DeadLetters,
}
