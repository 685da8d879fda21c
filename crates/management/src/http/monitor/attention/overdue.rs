//! Tells which jobs of a list have run much longer than usual.

use std::{collections::BTreeMap, sync::Arc};

use tanda_model::{
    VhostId,
    manage::{outcomes::JobReport, times::RunningRow},
};

use super::job_trend::JobTrend;
use crate::http::deps::ApiDeps;
use crate::http::monitor::Monitor;
use crate::http::queries::work;

/// The queues whose usual times one list asks for.
const QUEUES_MAX: usize = 32;
/// A queue's first jobs get this many thresholds, because their time may be usual.
const FIRST_JOB_THRESHOLDS: u64 = 4;

#[derive(Default)]
pub(crate) struct OverdueJobs {
    /// `None` if the queue has not answered.
    reports: BTreeMap<(VhostId, Arc<str>), Option<Box<JobReport>>>,
}

impl OverdueJobs {
    /// `None` if the usual time of the queue is unavailable.
    pub(crate) async fn includes(
        &mut self,
        deps: &ApiDeps,
        monitor: &Monitor,
        queue: (VhostId, Arc<str>),
        job: &RunningRow,
    ) -> Option<bool> {
        let threshold_ms = monitor.attention.threshold_ms;
        if job.age_ms < threshold_ms {
            return Some(false);
        }
        if !self.reports.contains_key(&queue) && self.reports.len() < QUEUES_MAX {
            let report = work::jobs(deps, queue.0, &queue.1).await.ok();
            self.reports.insert(queue.clone(), report);
        }
        let report = self.reports.get(&queue)?.as_ref()?;
        let of_tenant = report.key(&job.key).and_then(|it| it.jobs.usual_ms);
        let usual_ms = report.outcomes.jobs.usual_ms.max(of_tenant);
        let limit_ms = usual_ms.map_or(FIRST_JOB_THRESHOLDS * threshold_ms, JobTrend::tolerated_ms);
        let max_wait_ms = report.outcomes.expectations.max_wait_ms;
        Some(job.age_ms >= limit_ms.max(max_wait_ms.unwrap_or(0)))
    }
}
