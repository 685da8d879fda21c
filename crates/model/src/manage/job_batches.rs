//! Closes, cancels and lists the job batches of a queue
//! ([ADR 45](../../../../docs/development/adr/0045-job-batches.md)).

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{DeadLetterProblem, VhostId};

/// The longest name of a batch.
pub const NAME_BYTES_MAX: usize = 255;
/// The most batches in a [`JobBatchPage`].
pub const PAGE_JOB_BATCHES_MAX: u32 = 1_000;
/// The most batches of one fairness key in one queue that are unfinished or have a waiting final
/// job. The queue also remembers at most this many ended batches of the key.
pub const KEY_JOB_BATCHES_MAX: u64 = 100_000;
/// The largest size of a final job's headers and payload.
pub const FINAL_JOB_BYTES_MAX: usize = 64 << 10;
/// The most headers that a client can give a final job.
pub const FINAL_JOB_HEADERS_MAX: usize = 64;
/// The header of a final job that has the batch's name.
pub const NAME_HEADER: &str = "x-batch";
/// The header of a final job that names the batch's queue.
pub const QUEUE_HEADER: &str = "x-batch-queue";
/// The headers that the broker gives a final job.
pub const FINAL_JOB_HEADERS: [&str; 5] = [
    NAME_HEADER,
    "x-batch-completed",
    "x-batch-failed",
    "x-batch-removed",
    QUEUE_HEADER,
];
/// An open batch is idle once it has had no pending job for this time.
pub const IDLE_MS: u64 = 3_600_000;

family! { JobBatches:
    /// Lets a batch finish when it has no pending job. The caller checks that the queue of the
    /// final job exists, because that queue can be in another group.
    CloseJobBatch {
        /// The batch.
        batch: JobBatchRef,
        /// The final job.
        then: Option<Box<FinalJob>>,
        /// An unknown batch is created, and finishes at once.
        allow_empty: bool,
    } -> Result<JobBatchUpdate, JobBatchError>;
    /// Removes the jobs and the waiting final jobs of all batches of a name.
    /// The reply follows the removal, except for jobs that wait for `on-failure` or are on their
    /// way to another queue.
    CancelJobBatch {
        /// The batch.
        batch: JobBatchRef,
    } -> Result<JobBatchUpdate, JobBatchError>;
    /// Reports the newest batch of a name.
    ShowJobBatch {
        /// The batch.
        batch: JobBatchRef,
    } -> Result<Box<JobBatchReport>, JobBatchError>;
    /// Lists the newest batch of each name, by fairness key and name. A page can be short or empty
    /// although more follow.
    ListJobBatches {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// Selects the batches of this key.
        fairness_key: Option<String>,
        /// Selects the batches in this state.
        state: Option<JobBatchState>,
        /// `None`, or the `next` of the previous page.
        after: Option<JobBatchName>,
        /// From 1 to [`PAGE_JOB_BATCHES_MAX`].
        limit: u32,
    } -> Result<JobBatchPage, JobBatchError>;
    /// Reports the totals of a queue, without a scan.
    SummarizeJobBatches {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
    } -> Result<Box<JobBatchSummary>, JobBatchError>;
    /// Like [`CancelJobBatch`], and the batch becomes [`JobBatchState::Blocked`]. An unknown batch
    /// is created.
    BlockJobBatch {
        /// The batch.
        batch: JobBatchRef,
    } -> Result<JobBatchUpdate, JobBatchError>;
    /// Asks the queue of a final job why it could never store that job.
    CheckFinalJob {
        /// The batch.
        batch: JobBatchRef,
        /// The final job.
        job: Box<FinalJob>,
    } -> Option<String>;
    /// Like [`CloseJobBatch`], but the batch fails unless all its jobs complete.
    CloseJobBatchStrictly {
        /// The rule applies only if this gives the batch its final job.
        close: CloseJobBatch,
    } -> Result<JobBatchUpdate, JobBatchError>;
    /// Marks a finished batch as cancelled, after the caller has removed its stored final job.
    DropStoredFinalJob {
        /// The batch.
        batch: JobBatchRef,
    } -> Result<(), JobBatchError>;
    /// Reports the failed batches of a queue, if it has any.
    ShowFailedJobBatches {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
    } -> Option<FailedJobBatches>;
}

/// Identifies a batch in the broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchRef {
    /// The virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: String,
    /// Empty for messages without a key.
    pub fairness_key: String,
    /// The value of the queue's `batch-header`.
    pub name: String,
}

/// Identifies a batch in its queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchName {
    /// Empty for messages without a key.
    pub fairness_key: String,
    /// The value of the queue's `batch-header`.
    pub name: String,
}

/// The message that the broker stores when a batch finishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalJob {
    /// A queue of the batch's virtual host.
    pub queue: String,
    /// The headers besides [`FINAL_JOB_HEADERS`].
    pub headers: Vec<(String, String)>,
    /// The AMQP property.
    pub content_type: Option<String>,
    /// The body.
    pub payload: Bytes,
}

/// The state of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobBatchState {
    /// The batch cannot finish yet.
    Open,
    /// The batch finishes when it has no pending job.
    Closed,
    /// All jobs have left after the batch was closed.
    Finished,
    /// The broker has removed the jobs, or is removing them.
    Cancelled,
    /// The batch is cancelled, and the broker also removes later jobs of its name.
    Blocked,
    /// All jobs have left, but the final job needs all of them to complete. A redrive makes the
    /// batch `Closed` again.
    Failed,
}

/// The jobs of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobCounts {
    /// They are in the queue.
    pub pending: u64,
    /// They were acknowledged, or needed no acknowledgement.
    pub completed: u64,
    /// They were dead-lettered, dropped or lost.
    pub failed: u64,
    /// They were cancelled, purged, replaced or moved by an operator.
    pub removed: u64,
}

/// One batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchReport {
    /// Empty for messages without a key.
    pub fairness_key: String,
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: JobBatchState,
    /// Its jobs.
    pub jobs: JobCounts,
    /// The time since its creation.
    pub age_ms: u64,
    /// The time since its last job left or it ended; `None` while it has a pending job.
    pub idle_ms: Option<u64>,
    /// The final job, if the batch was closed with one.
    pub then: Option<FinalJobReport>,
}

/// The final job of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalJobReport {
    /// Its queue.
    pub queue: String,
    /// Its state.
    pub state: FinalJobState,
}

/// The state of a final job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FinalJobState {
    /// The batch is unfinished.
    Planned,
    /// The job is on its way; with the cause once an attempt has failed. `NoRoute` means that its
    /// queue is missing.
    Waiting(Option<DeadLetterProblem>),
    /// Its queue has stored the job.
    Stored,
    /// A cancellation has dropped the job.
    Dropped,
}

/// The reply to [`CloseJobBatch`] and [`CancelJobBatch`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchUpdate {
    /// False if the request was a repetition, or closed a cancelled batch.
    pub is_changed: bool,
    /// The batch after the request.
    pub batch: Box<JobBatchReport>,
}

/// The reply to [`ListJobBatches`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchPage {
    /// By fairness key and name.
    pub batches: Vec<JobBatchReport>,
    /// `None` on the last page.
    pub next: Option<JobBatchName>,
    /// All batches of the selected fairness key, or else of the queue.
    pub counts: JobBatchCounts,
}

/// Numbers of batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "a field counts the state of that name")]
pub struct JobBatchCounts {
    pub open: u64,
    /// Includes the failed batches.
    pub closed: u64,
    pub finished: u64,
    pub cancelled: u64,
    /// Final jobs that their queues have not stored yet.
    pub waiting_final_jobs: u64,
}

/// The batches of one queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobBatchSummary {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: Arc<str>,
    /// All its batches.
    pub counts: JobBatchCounts,
    /// The open batches that have had no pending job for [`IDLE_MS`], counted up to
    /// [`PAGE_JOB_BATCHES_MAX`].
    pub idle: u64,
    /// The one that has been idle for the longest time.
    pub longest_idle: Option<Box<JobBatchReport>>,
    /// A batch whose final job waits after a failed attempt.
    pub blocked: Option<Box<JobBatchReport>>,
}

/// The failed batches of one queue, without those whose name a newer batch has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedJobBatches {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: Arc<str>,
    /// Their number, up to [`PAGE_JOB_BATCHES_MAX`].
    pub count: u64,
    /// The one that has failed last.
    pub latest: Box<JobBatchReport>,
}

/// Why a request changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobBatchError {
    /// The queue does not exist.
    QueueNotFound,
    /// The fairness key has no batch of this name.
    NotFound,
    /// The batch is unknown, and the queue has no `batch-header`.
    NoJobBatchHeader,
    /// The group's cluster version is too low for the request.
    NeedsFinalize,
    /// The batch has finished and no final job waits, so there is nothing to cancel.
    Finished,
    /// The fairness key has [`KEY_JOB_BATCHES_MAX`] unfinished batches.
    TooMany,
    /// The name or the final job is wrong; with the text for the client.
    Invalid(String),
    /// The request can succeed later, as when memory or disk space is short; with the text for the
    /// client.
    NoRoom(String),
    /// The batch has another final job, or has finished without one.
    OtherFinalJob,
}

/// Why a queue is not deleted, after its name.
pub const NEEDED_BY_FINAL_JOB: &str =
    "is needed by the final job of a batch; wait for that job, or cancel the batch";

/// The name in the value of a `batch-header`, if the value is valid.
#[must_use]
pub fn parse_name(value: &[u8]) -> Option<&str> {
    let name = core::str::from_utf8(value).ok()?;
    // A URL cannot have these two as a segment of its path.
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len()) && !matches!(name, "." | "..");
    is_valid.then_some(name)
}

impl FinalJob {
    /// The size of the headers and the payload.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        let headers = self.headers.iter();
        self.payload.len() + headers.map(|it| it.0.len() + it.1.len()).sum::<usize>()
    }

    /// Checks the job against the limits.
    ///
    /// # Errors
    /// The text for the client.
    pub fn check(&self) -> Result<(), String> {
        let is_name = |it: &str| (1..=NAME_BYTES_MAX).contains(&it.len());
        let names = || self.headers.iter().map(|(name, _)| name.as_str());
        let bytes = self.content_bytes();
        let count = self.headers.len();
        Err(if !is_name(&self.queue) {
            let len = self.queue.len();
            format!("the name of the final job's queue has {len} bytes; use 1 to {NAME_BYTES_MAX}")
        } else if let Some(len) = self.content_type.as_ref().map(String::len)
            && len > NAME_BYTES_MAX
        {
            format!("the final job's content type has {len} bytes; use at most {NAME_BYTES_MAX}")
        } else if bytes > FINAL_JOB_BYTES_MAX {
            format!("the final job has {bytes} bytes; use at most {FINAL_JOB_BYTES_MAX}")
        } else if count > FINAL_JOB_HEADERS_MAX {
            format!("the final job has {count} headers; use at most {FINAL_JOB_HEADERS_MAX}")
        } else if let Some(len) = names().find(|it| !is_name(it)).map(str::len) {
            format!("a header name of the final job has {len} bytes; use 1 to {NAME_BYTES_MAX}")
        } else if let Some(name) = names().find(|it| FINAL_JOB_HEADERS.contains(it)) {
            format!("the broker sets the header '{name}' of a final job; remove it")
        } else {
            return Ok(());
        })
    }
}

impl JobBatchState {
    /// The states that have their own names.
    pub const ALL: [Self; 5] = [
        Self::Open,
        Self::Closed,
        Self::Finished,
        Self::Cancelled,
        Self::Failed,
    ];

    /// The name in the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Closed => "closed",
            Self::Finished => "finished",
            Self::Cancelled | Self::Blocked => "cancelled",
            Self::Failed => "failed",
        }
    }

    /// Whether no further job of the batch will run.
    #[must_use]
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Finished) || self.is_cancelled()
    }

    /// Whether the batch is cancelled, with or without a block.
    #[must_use]
    pub const fn is_cancelled(self) -> bool {
        matches!(self, Self::Cancelled | Self::Blocked)
    }
}

impl JobCounts {
    /// All jobs that have joined the batch.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.pending + self.completed + self.failed + self.removed
    }
}

impl JobBatchCounts {
    /// The batches in any state.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.open + self.closed + self.finished + self.cancelled
    }
}

impl Request {
    /// The queue that the request is about.
    #[must_use]
    pub const fn queue(&self) -> (VhostId, &String) {
        match self {
            Self::CloseJobBatch(CloseJobBatch { batch, .. })
            | Self::CancelJobBatch(CancelJobBatch { batch })
            | Self::BlockJobBatch(BlockJobBatch { batch })
            | Self::DropStoredFinalJob(DropStoredFinalJob { batch })
            | Self::ShowJobBatch(ShowJobBatch { batch }) => (batch.vhost, &batch.queue),
            Self::CloseJobBatchStrictly(it) => (it.close.batch.vhost, &it.close.batch.queue),
            Self::CheckFinalJob(CheckFinalJob { batch, job }) => (batch.vhost, &job.queue),
            Self::ListJobBatches(ListJobBatches { vhost, queue, .. })
            | Self::ShowFailedJobBatches(ShowFailedJobBatches { vhost, queue })
            | Self::SummarizeJobBatches(SummarizeJobBatches { vhost, queue }) => (*vhost, queue),
        }
    }

    /// Whether the request changes nothing.
    #[must_use]
    pub const fn is_read(&self) -> bool {
        !matches!(
            self,
            Self::CloseJobBatch(_)
                | Self::CancelJobBatch(_)
                | Self::BlockJobBatch(_)
                | Self::CloseJobBatchStrictly(_)
                | Self::DropStoredFinalJob(_)
        )
    }
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let Self::ListJobBatches(Ok(page)) = self else {
            return 0;
        };
        let bytes = |it: &JobBatchReport| size_of_val(it) + it.fairness_key.len() + it.name.len();
        page.batches.iter().map(bytes).sum()
    }
}
