//! Stores messages that come from another broker (ADR 23) or from a backup (ADR 40).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::browse::BrowseError;
use crate::{MessageId, PublishBatch, PublishError, Reasons, ReplayError, VhostId};

family! { Import:
    /// Appends messages to one queue, up to the first that it refuses. Evicts no message, and drops
    /// none as a duplicate. The reply waits until they are durable.
    ImportMessages {
        /// The queue's name, in the virtual host of the batch.
        name: String,
        /// The messages. Their targets are ignored.
        batch: PublishBatch,
    } -> ImportOutcome;
    /// Tells whether the queue has room for a message of this size.
    CheckImport {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The length of the body.
        body_bytes: u64,
        /// The length of the whole content.
        content_bytes: u64,
    } -> ImportOutcome;
    /// Like [`ImportMessages`], for the messages of a backup that the queue and its dead-letter
    /// queue lack.
    RestoreMessages {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The encoded messages (docs/development/formats/record-stream.md).
        batch: Bytes,
        /// The messages that [`FindMessages`] has found. They count as present.
        found: Vec<MessageId>,
        /// Only counts the messages, and checks no limit.
        dry_run: bool,
    } -> Result<RestoreOutcome, RestoreError>;
    /// Returns those of a restore's messages that a queue or its automatic dead-letter queue has.
    FindMessages {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// The IDs of one batch.
        ids: Vec<MessageId>,
        /// Looks for the dead letters that these messages have become, which have new IDs.
        as_dead_letters: bool,
    } -> Result<Vec<MessageId>, BrowseError>;
    /// Looks up the deduplication keys of a restore's messages.
    FindKnownJobs {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// See [`RestoreMessages::batch`].
        batch: Bytes,
    } -> Result<Vec<(MessageId, KnownJob)>, RestoreError>;
}

/// What a queue knows about a job of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KnownJob {
    /// The job is still queued.
    Present,
    /// A worker has completed the job.
    Completed,
    /// Its key belongs to another job that is queued or completed.
    SentAgain,
}

/// What an import did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportOutcome {
    /// How many messages, from the first, were stored.
    pub stored: u64,
    /// Why the next one was not.
    pub refusal: Option<PublishError>,
    /// The text of a limit.
    pub reasons: Reasons,
    /// How many more messages `max-length` allows.
    pub room: Option<u64>,
}

/// What the restore of a batch did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreOutcome {
    /// The messages that the queue or its dead-letter queue still has.
    pub present: u64,
    /// The messages whose TTL has passed.
    pub expired: u64,
    /// The outcome for the other messages.
    pub import: ImportOutcome,
}

/// Why no message of a batch was restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreError {
    /// The queue cannot be searched.
    Queue(BrowseError),
    /// The queue would lose the messages at a restart.
    NotDurable,
    /// The batch cannot be decoded.
    Invalid(String),
    /// The time in a message's ID has not come yet.
    Future {
        /// Its distance from the engine's time.
        ahead_ms: u64,
    },
}

impl From<ReplayError> for RestoreError {
    fn from(error: ReplayError) -> Self {
        Self::Invalid(error.problem)
    }
}
