//! The headers, limits and keys of reports (docs/reference/reports.md).

use serde::{Deserialize, Serialize};

use crate::manage::{job_batches::JobBatchRef, reports::QueueName};
use crate::{MessageId, VhostId, idempotency_hash};

/// The header with the name of a named job.
pub const NAME_HEADER: &str = "tanda-job";
/// The header with the key of a tracked job.
pub const TRACK_HEADER: &str = "tanda-track";
/// The header with the name of the job that follows a dead letter.
pub const ON_DEAD_LETTER_HEADER: &str = "tanda-on-dead-letter";
/// The header that a parent gets with its link.
pub const CONTINUED_HEADER: &str = "tanda-continued";
/// The header of a final job with the number of continuations that have led to it.
pub const DEPTH_HEADER: &str = "tanda-depth";

/// The largest result.
pub const RESULT_BYTES_MAX: usize = 64 << 10;
/// The largest progress, and the length to which an error is cut.
pub const TEXT_BYTES_MAX: usize = 1 << 10;
/// How often a final job may continue in turn.
pub const DEPTH_MAX: u32 = 16;

/// The start of every name that the broker derives from a parent's ID.
const PREFIX: &str = "tanda:";
/// The bits of a part's key that hold its index.
const INDEX: u128 = u32::MAX as u128;

/// Identifies a report in its queue. The keys of a continuation's parts are consecutive.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ReportKey(pub u128);

impl ReportKey {
    /// The key in a handle, or in [`TRACK_HEADER`].
    #[must_use]
    pub fn of(text: &[u8]) -> Self {
        Self::of_part(text).unwrap_or_else(|| Self(idempotency_hash(text)))
    }

    /// `None` unless the text is a batch's name and an index.
    #[must_use]
    pub fn of_part(text: &[u8]) -> Option<Self> {
        let rest = str::from_utf8(text.strip_prefix(PREFIX.as_bytes())?).ok()?;
        let (parent, index) = rest.split_once(':')?;
        let index = index.parse().ok().filter(|it| *it < u32::MAX)?;
        Some(Self::of_batch(MessageId::parse(parent)?).part(index))
    }

    /// The key of the report that keeps a parent's parts.
    #[must_use]
    pub fn of_batch(parent: MessageId) -> Self {
        Self(idempotency_hash(batch_name(parent).as_bytes())).batch()
    }

    /// A key that no handle has. `number` tells several keys of one message apart.
    #[must_use]
    pub fn of_message(id: MessageId, number: u32) -> Self {
        let text = [&[0xfe][..], &id.to_bytes(), &number.to_be_bytes()].concat();
        Self(idempotency_hash(&text))
    }

    /// [`Self::of_batch`], from the key of a part.
    #[must_use]
    pub const fn batch(self) -> Self {
        Self(self.0 | INDEX)
    }

    /// The key of a part, from [`Self::of_batch`].
    #[must_use]
    pub const fn part(self, index: u32) -> Self {
        Self(self.0 & !INDEX | index as u128)
    }
}

/// Where a parent's work continues. The parent's queue and the parts' queue each have a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The parent's ID, from which all names are derived.
    pub parent: MessageId,
    /// The key of the parent's report.
    pub parent_key: ReportKey,
    /// The parent's fairness key.
    pub tenant: String,
    /// The parent's queue.
    pub parent_queue: String,
    /// The parts' queue.
    pub parts_queue: String,
    /// The final job's queue.
    pub final_queue: String,
    /// The number of parts.
    pub parts: u32,
    /// The continuations that have led to the parent.
    pub depth: u32,
}

impl Link {
    /// The batch of the parts.
    #[must_use]
    pub fn batch(&self, vhost: VhostId) -> JobBatchRef {
        JobBatchRef {
            vhost,
            queue: self.parts_queue.clone(),
            fairness_key: self.tenant.clone(),
            name: batch_name(self.parent),
        }
    }

    /// The queue and the key of the final job's report.
    #[must_use]
    pub fn final_job(&self, vhost: VhostId) -> (QueueName, ReportKey) {
        let name = self.final_queue.clone();
        let key = ReportKey::of(final_key(self.parent).as_bytes());
        (QueueName { vhost, name }, key)
    }

    /// Approximate memory usage.
    #[must_use]
    pub const fn memory_bytes(&self) -> usize {
        let queues = self.parent_queue.len() + self.parts_queue.len() + self.final_queue.len();
        size_of::<Self>() + self.tenant.len() + queues
    }
}

/// Whether a key has the form of those that the broker derives for a continuation.
#[must_use]
pub fn is_reserved(key: &[u8]) -> bool {
    let rest = str::from_utf8(key).ok().and_then(|it| it.rsplit_once(':'));
    rest.is_some_and(|(batch, _)| parent_of(batch).is_some())
}

/// The name of the batch with a parent's parts.
#[must_use]
pub fn batch_name(parent: MessageId) -> String {
    format!("{PREFIX}{parent}")
}

/// The inverse of [`batch_name`].
#[must_use]
pub fn parent_of(batch: &str) -> Option<MessageId> {
    MessageId::parse(batch.strip_prefix(PREFIX)?)
}

/// The [`TRACK_HEADER`] of a parent's final job.
#[must_use]
pub fn final_key(parent: MessageId) -> String {
    format!("{PREFIX}{parent}:final")
}
