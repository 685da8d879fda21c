//! Builds the report that a client sees, from those of a job and its continuations.

use std::sync::Arc;

use tanda_api::report::{JobReport, JobState, PartCounts};
use tanda_model::{
    DepartureReason, VhostId,
    manage::{
        job_batches::{FinalJobState, JobBatchReport, JobBatchState, ShowJobBatch},
        reports::{QueueName, Report, ValueKind},
    },
    report::{DEPTH_MAX, Link, ReportKey},
};
use tokio::sync::Notify;

use super::handle::{Access, Handle};
use super::untracked::{self, ended};
use crate::http::protocol::Problem;
use crate::http::queries::reports::{self, queue_name};
use crate::http::state::{ApiState, report_feeds::Subscription};

const NO_ACCESS: &str = "this API key may not read results; grant it `track` on the job's queue";

pub(super) struct Composer<'a> {
    state: &'a ApiState,
    /// For a watch, which each report that was read then wakes.
    wake: Option<&'a Arc<Notify>>,
    subscriptions: Vec<Subscription>,
    /// What the last report was built from.
    pub(super) source: Source,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Job,
    Continuation,
    Untracked,
}

impl<'a> Composer<'a> {
    pub(super) const fn new(state: &'a ApiState, wake: Option<&'a Arc<Notify>>) -> Self {
        Self {
            state,
            wake,
            subscriptions: Vec::new(),
            source: Source::Job,
        }
    }

    pub(super) async fn report(
        &mut self,
        handle: &Handle,
        access: Access,
    ) -> Result<JobReport, Problem> {
        self.source = Source::Job;
        let mut report = match self.read(&handle.queue, handle.key).await? {
            Some(job) if job.link.is_some() => {
                self.source = Source::Continuation;
                Box::pin(self.follow(handle.queue.vhost, job)).await?
            }
            Some(job) => describe(&job),
            None if access == Access::Queue => {
                self.source = Source::Untracked;
                Box::pin(untracked::report(self.state, handle)).await?
            }
            None => JobReport::default(),
        };
        if access < Access::Report {
            (report.result, report.error) = (None, None);
            report.result_error = (report.state == JobState::Completed).then(|| NO_ACCESS.into());
        }
        Ok(report)
    }

    async fn read(&mut self, queue: &QueueName, key: ReportKey) -> Result<Option<Report>, Problem> {
        let Some(wake) = self.wake else {
            return reports::read(&self.state.client, queue, key).await;
        };
        if let Some(it) = self.subscriptions.iter().find(|it| it.is_to(queue, key)) {
            return it.read().await;
        }
        let subscription = self.state.report_feeds.subscribe(queue, key, wake);
        self.subscriptions.reserve_exact(1);
        self.subscriptions.push_mut(subscription).read().await
    }

    /// Reads in the order of the work, so that a step that ends meanwhile is not missed.
    async fn follow(&mut self, vhost: VhostId, mut job: Report) -> Result<JobReport, Problem> {
        let (id, mut parts) = (Some(job.id.to_string()), None);
        let mut report = None;
        for _ in 0..=DEPTH_MAX {
            let Some(link) = job.link.take() else {
                break;
            };
            let queue = queue_name(vhost, &link.parts_queue);
            let kept = self.read(&queue, ReportKey::of_batch(link.parent)).await?;
            let batch = link.batch(vhost);
            let batch = self.state.client.ask(ShowJobBatch { batch }).await?.ok();
            let (final_queue, key) = link.final_job(vhost);
            let last = self.read(&final_queue, key).await?;
            parts = Some(counts(&link, batch.as_deref(), last.is_some()));
            let own = describe(&job);
            let is_cancelled = batch.as_ref().is_some_and(|it| it.state.is_cancelled());
            report = Some(if is_cancelled || own.state == JobState::Cancelled {
                in_state(JobState::Cancelled)
            } else if let Some(last) = last {
                job = last;
                continue;
            } else if let Some(key) = kept.and_then(|it| it.failed_part) {
                let part = reports::read(&self.state.client, &queue, key).await?;
                failed(
                    part.and_then(|it| describe(&it).error),
                    "a part was removed",
                )
            } else {
                before_final_job(own, batch.as_deref())
            });
            break;
        }
        let report = report.unwrap_or_else(|| describe(&job));
        Ok(JobReport {
            id,
            parts,
            ..report
        })
    }
}

/// The report of a continuation that has no final job and no failed part.
fn before_final_job(parent: JobReport, batch: Option<&JobBatchReport>) -> JobReport {
    let then = batch.and_then(|it| Some(it.then.as_ref()?.state));
    match (batch.map(|it| it.state), then) {
        (Some(JobBatchState::Failed), _) => failed(None, "a part has failed"),
        (_, Some(FinalJobState::Dropped)) => failed(None, "the final job was dropped"),
        // The reports of the later steps have gone.
        (_, Some(FinalJobState::Stored)) => JobReport::default(),
        (None, _) if parent.state == JobState::Completed => JobReport::default(),
        (None | Some(JobBatchState::Open), _) => parent,
        (Some(_), _) => in_state(JobState::Running),
    }
}

fn counts(link: &Link, batch: Option<&JobBatchReport>, has_finished: bool) -> PartCounts {
    let (total, jobs) = (
        link.parts.into(),
        batch.map(|it| it.jobs).unwrap_or_default(),
    );
    let completed = if has_finished { total } else { jobs.completed };
    PartCounts {
        total,
        pending: total.saturating_sub(completed + jobs.failed + jobs.removed),
        completed,
        failed: jobs.failed,
        removed: jobs.removed,
    }
}

fn in_state(state: JobState) -> JobReport {
    JobReport {
        state,
        ..JobReport::default()
    }
}

fn failed(error: Option<String>, otherwise: &str) -> JobReport {
    JobReport {
        error: error.or_else(|| Some(otherwise.to_owned())),
        ..in_state(JobState::Failed)
    }
}

/// The report of one job, without its continuation.
fn describe(job: &Report) -> JobReport {
    let mut report = match job.reason() {
        Some(reason) => ended(reason),
        None if job.is_leased => in_state(JobState::Running),
        None => in_state(JobState::Waiting),
    };
    let has_expired = matches!(
        job.reason(),
        Some(DepartureReason::DeadLetteredExpired | DepartureReason::DroppedExpired)
    );
    if report.state == JobState::Completed {
        let result = reports::result_of(job);
        report.result_error = result.as_ref().err().cloned();
        report.result = result.ok();
    } else if let Some((ValueKind::Error, error)) = &job.value
        && report.state == JobState::Failed
        && !has_expired
    {
        report.error = Some(String::from_utf8_lossy(error).into_owned());
    }
    report.id = Some(job.id.to_string());
    report.progress = job.progress.as_deref().and_then(reports::json);
    report
}
