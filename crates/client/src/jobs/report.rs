//! The report of a tracked job.

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use tanda_api::report as api;

use super::JobError;
use super::values::decode_result;

/// What the broker knows of a tracked job, from [`Jobs::inspect`](super::Jobs::inspect).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobReport {
    /// With a continuation, the state of the whole work.
    pub state: JobState,
    /// The broker's ID of the job.
    pub id: Option<String>,
    /// The latest [progress](super::JobRun::progress) of the running attempt.
    pub progress: Option<Value>,
    /// The parts of the job's [continuation](super::JobRun::continue_with).
    pub parts: Option<PartCounts>,
    /// The handler's return value, if the job has completed without a `result_error`.
    pub result: Option<Value>,
    /// Why a completed job has no result to show.
    pub result_error: Option<String>,
    /// Why the job has failed.
    pub error: Option<String>,
}

/// The state of a tracked job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobState {
    /// The job waits for a run, a delay or a retry.
    Waiting,
    /// A worker has the job, or its parts have not ended.
    Running,
    /// The handler has succeeded.
    Completed,
    /// The job or one of its parts was dead-lettered or dropped, or has expired.
    Failed,
    /// The job was cancelled, purged or replaced.
    Cancelled,
    /// The queue has never had the job, or no longer remembers it.
    Unknown,
}

/// How the parts of a continuation stand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartCounts {
    /// The sum of the other counts.
    pub total: u64,
    /// The parts that wait, run, or are still to be sent.
    pub pending: u64,
    /// The parts whose handlers have succeeded.
    pub completed: u64,
    /// The parts that expired, or were dead-lettered or dropped.
    pub failed: u64,
    /// The parts that were cancelled, removed, purged or replaced.
    pub removed: u64,
}

impl JobReport {
    pub(super) fn of(report: &api::JobReport) -> Self {
        let state = JobState::of(&report.state);
        let value = |json: Option<&RawValue>| serde_json::from_str(json?.get()).ok();
        let has_result = state == JobState::Completed && report.result_error.is_none();
        Self {
            state,
            id: report.id.clone(),
            progress: value(report.progress.as_deref()),
            parts: report.parts.map(|it| PartCounts {
                total: it.total,
                pending: it.pending,
                completed: it.completed,
                failed: it.failed,
                removed: it.removed,
            }),
            result: has_result.then(|| value(report.result.as_deref()).unwrap_or_default()),
            result_error: report.result_error.clone(),
            error: report.error.clone(),
        }
    }
}

impl JobState {
    pub(super) const fn of(state: &api::JobState) -> Self {
        match state {
            api::JobState::Waiting => Self::Waiting,
            api::JobState::Running => Self::Running,
            api::JobState::Completed => Self::Completed,
            api::JobState::Failed => Self::Failed,
            api::JobState::Cancelled => Self::Cancelled,
            api::JobState::Other(_) => Self::Unknown,
        }
    }
}

/// Decodes the result in a final report. A [`Value`] would round a number beyond 64 bits.
pub(super) fn result<R: DeserializeOwned>(report: &api::JobReport) -> Result<R, JobError> {
    match JobState::of(&report.state) {
        JobState::Completed => {
            let reason = report.result_error.as_deref();
            decode_result("the job", report.result.as_deref(), reason)
        }
        JobState::Failed => {
            let error = report.error.as_deref().unwrap_or("the report has no error");
            Err(JobError::Failed(error.to_owned()))
        }
        JobState::Cancelled => Err(JobError::Cancelled),
        JobState::Unknown | JobState::Waiting | JobState::Running => Err(JobError::NoResult(
            "the job is unknown; check the handle, and the queue's result-retention".to_owned(),
        )),
    }
}
