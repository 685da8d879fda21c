//! Reads a queue's demand, its jobs, its cooldowns, its job batches and its missed schedules.

use tanda_api::queue;
use tanda_model::{
    Feature, QueueExplanation, QueueNotFound, ThrottleUnit, VhostId,
    cost::CostTurn,
    manage::{
        failures::FailureReport,
        job_batches::{
            FailedJobBatches, JobBatchSummary, ShowFailedJobBatches, SummarizeJobBatches,
        },
        outcomes::JobReport,
        schedules::{ListSchedules, ScheduleReport},
        shares::ShareReport,
        work::{Demand, ShowFailures, ShowJobs, ShowShares, ShowStarvation, ShowWork, WorkReport},
    },
    throttle::faults::Starvation,
};

use crate::http::deps::ApiDeps;
use crate::http::protocol::Problem;

/// The report includes the cooldown of `key`, however many there are.
pub(crate) async fn report(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
    key: Option<&str>,
) -> Result<WorkReport, Problem> {
    let request = ShowWork {
        vhost,
        name: name.to_owned(),
        key: key.map(str::to_owned),
    };
    let report = deps.client.ask(request).await?;
    report.map_err(|QueueNotFound| Problem::queue_not_found(name))
}

pub(crate) async fn jobs(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<Box<JobReport>, Problem> {
    let request = ShowJobs {
        vhost,
        name: name.to_owned(),
    };
    let report = deps.client.ask(request).await?;
    report.map_err(|QueueNotFound| Problem::queue_not_found(name))
}

/// One report with all lanes.
pub(crate) async fn shares(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<Box<ShareReport>, Problem> {
    let request = |from| ShowShares {
        vhost,
        name: name.to_owned(),
        from,
    };
    let not_found = |QueueNotFound| Problem::queue_not_found(name);
    let mut all = deps.client.ask(request(0)).await?.map_err(not_found)?;
    while let Some(from) = all.next {
        let part = deps.client.ask(request(from)).await?.map_err(not_found)?;
        all.next = part.next;
        all.lanes.extend(part.lanes);
    }
    Ok(all)
}

/// The jobs that go next in the queue's buckets that count cost.
pub(crate) async fn cost_turns(
    deps: &ApiDeps,
    vhost: VhostId,
    queue: &QueueExplanation,
) -> Result<Vec<CostTurn>, Problem> {
    if queue
        .throttles
        .iter()
        .all(|it| it.counts != ThrottleUnit::Cost)
    {
        return Ok(Vec::new());
    }
    let request = ShowShares {
        vhost,
        name: queue.name.clone(),
        from: 0,
    };
    let report = deps.client.ask(request).await?.unwrap_or_default();
    Ok(report.costs.unwrap_or_default().turns)
}

/// `None` if no job starves, or the queue has been deleted.
pub(crate) async fn starvation(
    deps: &ApiDeps,
    vhost: VhostId,
    queue: &QueueExplanation,
) -> Result<Option<Starvation>, Problem> {
    if queue.throttles.is_empty() {
        return Ok(None);
    }
    let request = ShowStarvation {
        vhost,
        name: queue.name.clone(),
    };
    Ok(deps.client.ask(request).await?.unwrap_or_default())
}

/// Empty if the queue has been deleted.
pub(crate) async fn failures(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<Box<FailureReport>, Problem> {
    let name = name.to_owned();
    let reply = deps.client.ask(ShowFailures { vhost, name }).await?;
    Ok(reply.unwrap_or_default())
}

/// The first schedule that has a miss. Call this only if a report has counted one.
pub(crate) async fn first_missed(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Option<ScheduleReport> {
    let request = ListSchedules {
        vhost,
        queue: name.to_owned(),
        after: None,
        fairness_key: None,
        only_missed: true,
        limit: 1,
    };
    deps.client.ask(request).await.ok()?.ok()?.schedules.pop()
}

/// `None` if the queue has been deleted.
pub(crate) async fn job_batches(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<Option<Box<JobBatchSummary>>, Problem> {
    let request = SummarizeJobBatches {
        vhost,
        queue: name.to_owned(),
    };
    Ok(deps.client.ask(request).await?.ok())
}

pub(crate) async fn failed_job_batches(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<Option<FailedJobBatches>, Problem> {
    if !Feature::FailedJobBatches.is_in(deps.client.cluster_version()) {
        return Ok(None);
    }
    let queue = name.to_owned();
    Ok(deps
        .client
        .ask(ShowFailedJobBatches { vhost, queue })
        .await?)
}

pub(crate) const fn describe_demand(demand: Demand) -> queue::Demand {
    queue::Demand {
        demand: demand.demand,
        in_flight: demand.in_flight,
        exact: demand.is_exact,
    }
}
