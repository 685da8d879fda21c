//! Job batches. The routes are below a queue's path, and take the query parameter `fairness_key`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::message::Encoding;

/// `GET .../batches/{batch}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobBatch {
    pub name: String,
    pub fairness_key: String,
    pub state: JobBatchState,
    /// The batch is cancelled, and later jobs of its name are removed.
    pub blocked: bool,
    /// The sum of the next four fields.
    pub total: u64,
    /// The jobs that are waiting or running.
    pub pending: u64,
    pub completed: u64,
    pub failed: u64,
    pub removed: u64,
    pub created_at_ms: u64,
    /// Null unless the batch was closed with `then`.
    pub final_job: Option<FinalJob>,
}

string_enum! {
    /// A batch has `failed` if its final job needs all jobs to complete, and one has not.
    JobBatchState { Open, Closed, Finished, Cancelled, Failed }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct FinalJob {
    pub queue: String,
    pub state: FinalJobState,
    /// Why the queue has refused a `waiting` job.
    pub error: Option<String>,
}

string_enum! {
    /// `planned` until the batch finishes, and then `waiting` until the queue has stored the job.
    /// After a cancellation, the job is `dropped`.
    FinalJobState { Planned, Waiting, Stored, Dropped }
}

/// `GET .../batches`, by fairness key and name.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobBatchPage {
    pub batches: Vec<JobBatch>,
    /// The `cursor` of the next page; `null` on the last. A page can be empty and still have one.
    pub next_cursor: Option<String>,
    /// The batches of the selected fairness key, or else of the queue, in any state.
    pub total: u64,
}

/// `GET .../batch-header`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct BatchHeader {
    /// The name of the header that the queue's `batch-header` selects.
    pub batch_header: Option<String>,
}

/// The optional body of `POST .../batches/{batch}/close`. The server refuses unknown fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CloseJobBatch {
    pub then: Option<FinalJobSpec>,
    /// An unknown batch is created without jobs, and finishes at once.
    pub allow_empty: bool,
    /// The sends that were duplicates: the ID in each receipt, with the idempotency key or an empty
    /// text. The close fails unless each original has completed or is in this batch.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub duplicates: BTreeMap<String, String>,
}

/// The job that is stored when a batch finishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct FinalJobSpec {
    /// A queue of the batch's virtual host.
    pub queue: String,
    pub payload: String,
    /// `string` by default.
    pub payload_encoding: Option<Encoding>,
    pub headers: BTreeMap<String, String>,
    pub content_type: Option<String>,
    /// The batch fails, and stores no final job, unless all its jobs complete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_if_completed: bool,
}

/// The response of `POST .../batches/{batch}/close` and `/cancel`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobBatchChange {
    #[serde(flatten)]
    pub batch: JobBatch,
    /// False if the request had no effect, because the batch was already closed or cancelled.
    pub changed: bool,
}

impl JobBatch {
    /// Whether a cancellation would remove jobs or prevent a final job.
    #[must_use]
    pub fn is_cancellable(&self) -> bool {
        let waits = |job: &FinalJob| job.state == FinalJobState::Waiting;
        matches!(
            self.state,
            JobBatchState::Open | JobBatchState::Closed | JobBatchState::Failed
        ) || self.final_job.as_ref().is_some_and(waits)
    }
}
