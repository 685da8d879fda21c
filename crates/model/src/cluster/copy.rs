//! The calls that copy a queue while its group serves it.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{GroupId, Millis, QueueId, RemainingGraces};

/// Identifies a chunk, so that the target detects one that is lost or repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkId {
    /// The source group.
    pub group: GroupId,
    /// Distinguishes the leaders of that group.
    pub epoch: u64,
    /// Distinguishes the copies of that leader.
    pub copy: u64,
    /// The number of earlier chunks of that copy.
    pub sequence: u64,
}

impl ChunkId {
    /// The id of the following chunk.
    #[must_use]
    pub const fn next(self) -> Self {
        let sequence = self.sequence.wrapping_add(1);
        Self { sequence, ..self }
    }
}

/// A request for the next chunk of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyRequest {
    /// The queue to read.
    pub queue: QueueId,
    /// The last chunk that the meta group has received; `None` begins a copy.
    pub after: Option<ChunkId>,
    /// The most messages that the queue may have when the copy begins.
    pub messages_max: u64,
    /// The approximate cost of the chunk, in the unit of [`CopyProgress::backlog`].
    pub budget: u64,
    /// Whether to freeze the queue first.
    pub freezes: bool,
}

/// Records that bring the target's copy closer to the queue.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CopyChunk {
    /// The queue that moves.
    pub queue: QueueId,
    /// The first chunk of a copy replaces any earlier copy.
    pub id: ChunkId,
    /// The queue's own record, and then the others. Pages have the source's ids.
    pub records: Vec<Bytes>,
    /// The time of the engine that read the chunk.
    pub read_at: Millis,
    /// The queue's deduplication window under its policies; `None` once it is frozen.
    pub dedup_window_ms: Option<u64>,
    /// The state of the copy with this chunk.
    pub progress: CopyProgress,
    /// A purge, a redrive or a script keeps the source from freezing the queue.
    pub is_busy: bool,
    /// Only the last chunk has the graces: the queue is frozen, and the copy is complete.
    pub graces: Option<RemainingGraces>,
}

impl CopyChunk {
    /// The total size of the records.
    pub fn bytes(&self) -> usize {
        self.records.iter().map(Bytes::len).sum()
    }
}

/// How much of a queue and its dead-letter queue the target has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyProgress {
    /// The messages in the source.
    pub messages: u64,
    /// Those that the target has.
    pub copied: u64,
    /// The bytes left to send, with a fixed charge for each item; 0 if the target lacks nothing.
    pub backlog: u64,
}

/// The progress of one move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveProgress {
    /// The name of the queue's virtual host.
    pub vhost: Arc<str>,
    /// The queue's name.
    pub queue: Arc<str>,
    /// The state of the copy.
    pub progress: CopyProgress,
    /// The source has stopped serving the queue.
    pub is_paused: bool,
}
