//! The reports of tracked jobs, and continuations (docs/reference/reports.md).

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::Error;
use crate::job_batch::FinalJobSpec;

/// The value of the header `Upgrade` that switches `GET .../reports` to watches.
pub const PROTOCOL: &str = "tanda-reports";

/// `GET .../reports/{handle}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobReport {
    pub state: JobState,
    /// The ID of the job that has the handle's key.
    pub id: Option<String>,
    pub progress: Option<Box<RawValue>>,
    pub parts: Option<PartCounts>,
    pub result: Option<Box<RawValue>>,
    /// Why a completed job has no result to show.
    pub result_error: Option<String>,
    /// Why the job has failed.
    pub error: Option<String>,
}

string_enum! {
    /// Every state but `waiting` and `running` is final.
    JobState { Waiting, Running, Completed, Failed, Cancelled }
}

/// The parts of a continuation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct PartCounts {
    /// The sum of the other fields.
    pub total: u64,
    /// The parts that wait, run, or are still to be sent.
    pub pending: u64,
    pub completed: u64,
    pub failed: u64,
    pub removed: u64,
}

/// The response of `POST .../reports/{handle}/cancel`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct JobCancellation {
    /// False if nothing was left to cancel.
    pub cancelled: bool,
}

/// A client's line on a connection for watches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WatchRequest {
    pub id: u64,
    /// `None` ends the watch.
    pub handle: Option<String>,
}

/// The broker's line, with either a report or an error and its HTTP status.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchEvent {
    pub id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<JobReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
}

/// The body of `POST .../messages/{id}/continuation` and `/continuation/close`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
pub struct ContinuationSpec {
    /// The queue of the parts.
    pub queue: String,
    /// Their number.
    pub parts: u32,
    pub then: FinalJobSpec,
}

/// The batch of a parent's parts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Continuation {
    pub batch: String,
    /// The batch takes no more parts, so the worker only acknowledges the parent.
    pub closed: bool,
}

/// `GET .../messages/{id}/part-results`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct PartResults {
    pub results: Vec<PartResult>,
    /// The `from` of the next page; `null` on the last.
    pub next: Option<u32>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct PartResult {
    pub result: Option<Box<RawValue>>,
    /// Why the part has no result.
    pub result_error: Option<String>,
}

impl JobState {
    #[must_use]
    pub const fn is_final(&self) -> bool {
        !matches!(self, Self::Waiting | Self::Running)
    }
}
