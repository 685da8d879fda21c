//! Cancels a final job that its queue has stored. That queue can be in another group.

use tanda_model::{
    Feature,
    manage::{
        browse::{BrowseError, Filter, OpenRedrive},
        job_batches::{DropStoredFinalJob, FinalJobState, NAME_HEADER, QUEUE_HEADER, ShowJobBatch},
        messages::{ForcedStep, RemovalStep},
    },
};

use super::target::Target;
use crate::http::protocol::Problem;
use crate::http::state::browse::{browse, browse_problem};

/// Returns whether a final job was removed. Its batch is then cancelled.
pub(super) async fn cancel(target: &Target<'_>) -> Result<bool, Problem> {
    if !Feature::FailedJobBatches.is_in(target.state.client.cluster_version()) {
        return Ok(false);
    }
    let batch = target.batch.clone();
    let report = target.state.client.ask(ShowJobBatch { batch }).await?;
    let job = report.ok().and_then(|it| it.then);
    let Some(job) = job.filter(|it| it.state == FinalJobState::Stored) else {
        return Ok(false);
    };
    target.require_read(&job.queue)?;
    let is_removed = match remove(target, &job.queue).await? {
        Ok(count) => count > 0,
        Err(BrowseError::NotFound) => false,
        Err(error) => return Err(browse_problem(&job.queue, error)),
    };
    if is_removed {
        let batch = target.batch.clone();
        target.ask(DropStoredFinalJob { batch }).await?;
    }
    Ok(is_removed)
}

/// Returns the number of removed jobs.
async fn remove(target: &Target<'_>, queue: &str) -> Result<Result<u64, BrowseError>, Problem> {
    let batch = &target.batch;
    let open = OpenRedrive {
        vhost: batch.vhost,
        name: queue.to_owned(),
    };
    let source = match target.state.client.ask(open).await? {
        Ok(source) => source,
        Err(error) => return Ok(Err(error)),
    };
    let headers = [(NAME_HEADER, &batch.name), (QUEUE_HEADER, &batch.queue)];
    let filter = Filter {
        fairness_key: Some(batch.fairness_key.clone()),
        headers: Vec::from(headers.map(|(name, value)| (name.to_owned(), value.clone()))),
        ..Filter::default()
    };
    let (mut from, mut removed, mut in_use) = (0, 0, 0);
    while from < source.end {
        let step = RemovalStep {
            queue: source.queue,
            positions: from..source.end,
            filter: filter.clone(),
            count: u64::MAX,
            dry_run: false,
        };
        let forgets_keys = false;
        match browse(target.state, ForcedStep { step, forgets_keys }).await? {
            Ok(it) => (from, removed, in_use) = (it.next, removed + it.removed, in_use + it.in_use),
            Err(error) => return Ok(Err(error)),
        }
    }
    // A script or another request holds the job, so the caller must try again.
    Ok(match in_use {
        0 => Ok(removed),
        _ => Err(BrowseError::Unavailable),
    })
}
