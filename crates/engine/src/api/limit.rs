//! The limits that refuse a message or block its publisher.

use crate::{QueueId, VhostId};

/// A limit that is reached, and what it applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// The share of memory of a queue, together with its dead-letter queue.
    QueueMemory(QueueId),
    /// The share of memory of a virtual host's key-value data.
    KeyspaceMemory(VhostId),
    /// The share of memory of a virtual host.
    VhostMemory(VhostId),
}
