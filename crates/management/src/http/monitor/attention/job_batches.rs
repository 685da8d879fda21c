//! Decides which of a queue's job batches need attention.

use std::sync::Arc;

use tanda_api::attention::AttentionSubject;
use tanda_model::{
    Millis,
    manage::job_batches::{FailedJobBatches, JobBatchReport, JobBatchSummary},
};

use super::condition::{Cause, Condition, Subject};

pub(super) fn conditions(
    summary: JobBatchSummary,
    now: Millis,
    threshold_ms: u64,
) -> impl Iterator<Item = Condition> {
    let jobs = summary.counts.waiting_final_jobs;
    let batches = summary.idle;
    let blocked = (summary.blocked)
        .filter(|it| it.idle_ms >= Some(threshold_ms))
        .map(|it| condition(Cause::FinalJobWaiting { jobs }, it, now));
    let idle = (summary.longest_idle).map(|it| condition(Cause::JobBatchIdle { batches }, it, now));
    blocked.into_iter().chain(idle)
}

pub(super) fn failed(it: FailedJobBatches, now: Millis) -> Condition {
    condition(Cause::JobBatchFailed { batches: it.count }, it.latest, now)
}

fn condition(cause: Cause, batch: Box<JobBatchReport>, now: Millis) -> Condition {
    let since = Millis(now.0.saturating_sub(batch.idle_ms.unwrap_or(0)));
    let subject = Subject {
        names: AttentionSubject {
            fairness_key: Some(batch.fairness_key.clone()),
            batch: Some(batch.name.clone()),
            ..AttentionSubject::default()
        },
        job_batch: Some(batch),
        ..Subject::default()
    };
    Condition {
        subject: Some(Arc::new(subject)),
        ..cause.since(since)
    }
}
