//! The limits that refuse a message or block its publisher.

use serde::{Deserialize, Serialize};

use crate::{QueueId, VhostId};

/// A limit that is reached, and what it applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Limit {
    /// The share of memory of a queue, together with its dead-letter queue.
    QueueMemory(QueueId),
    /// The share of memory of a virtual host's key-value data.
    KeyspaceMemory(VhostId),
    /// The share of memory of a virtual host.
    VhostMemory(VhostId),
    /// The `max-stored-bytes` of the quota with this number in the engine.
    StoredBytes(u32),
    /// A `max-publish-rate`. The session refuses the message, and knows the text.
    PublishRate,
    /// The `max-length-per-key` of a queue, for the fairness key of this lane.
    KeyLength(QueueId, u32),
    /// The unfinished job batches of one fairness key in a queue.
    KeyJobBatches,
}
