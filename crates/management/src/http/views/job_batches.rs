//! Describes a job batch.

use tanda_api::job_batch::{self as api, JobBatch};
use tanda_model::{
    Millis,
    manage::job_batches::{FinalJobReport, FinalJobState, JobBatchReport, JobBatchState},
};

use crate::explain::job_batches::refusal_text;

/// `can_see` says whether the caller may see a queue.
pub(crate) fn describe(
    report: JobBatchReport,
    now: Millis,
    can_see: impl Fn(&str) -> bool,
) -> JobBatch {
    JobBatch {
        name: report.name,
        fairness_key: report.fairness_key,
        state: match report.state {
            JobBatchState::Open => api::JobBatchState::Open,
            JobBatchState::Closed => api::JobBatchState::Closed,
            JobBatchState::Finished => api::JobBatchState::Finished,
            JobBatchState::Failed => api::JobBatchState::Failed,
            JobBatchState::Cancelled | JobBatchState::Blocked => api::JobBatchState::Cancelled,
        },
        blocked: report.state == JobBatchState::Blocked,
        total: report.jobs.total(),
        pending: report.jobs.pending,
        completed: report.jobs.completed,
        failed: report.jobs.failed,
        removed: report.jobs.removed,
        created_at_ms: now.0.saturating_sub(report.age_ms),
        final_job: report.then.map(|it| final_job(&it, can_see(&it.queue))),
    }
}

fn final_job(job: &FinalJobReport, is_visible: bool) -> api::FinalJob {
    api::FinalJob {
        error: refusal_text(job, is_visible),
        queue: if is_visible {
            job.queue.clone()
        } else {
            String::new()
        },
        state: match job.state {
            FinalJobState::Planned => api::FinalJobState::Planned,
            FinalJobState::Waiting(_) => api::FinalJobState::Waiting,
            FinalJobState::Stored => api::FinalJobState::Stored,
            FinalJobState::Dropped => api::FinalJobState::Dropped,
        },
    }
}
