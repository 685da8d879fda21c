//! Starts the retention of continuations that have ended. Their queues can be in three groups, so
//! no engine can tell that alone.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use tanda_model::{
    Feature, VhostId,
    manage::{
        job_batches::{FinalJobState, JobBatchState, ShowJobBatch},
        reports::{QueueName, ReleaseLink, TakeDueLinks},
    },
    report::{Link, ReportKey},
};
use tanda_runtime::client::LocalClient;

use super::Monitor;
use crate::http::protocol::Problem;
use crate::http::queries::reports::{self, queue_name};

const INTERVAL: Duration = Duration::from_secs(5);
const CONCURRENCY: usize = 16;

pub(super) struct LinkSweeper(LocalClient);

impl LinkSweeper {
    pub(super) async fn run(monitor: Arc<Monitor>) {
        let sweeper = Self(monitor.deps.client.bulk());
        loop {
            tokio::time::sleep(INTERVAL).await;
            // After an error, the engine lists the link again later.
            while Feature::Reports.is_in(sweeper.0.cluster_version())
                && sweeper.sweep().await.is_ok_and(|it| it > 0)
            {}
        }
    }

    /// Returns the number of links that were due.
    async fn sweep(&self) -> Result<usize, Problem> {
        let (mut next, mut count) = (Some(0), 0);
        while let Some(from) = next {
            let slice = self.0.ask(TakeDueLinks { from }).await?;
            (next, count) = (slice.next, count + slice.part.len());
            let check = async |(queue, key, link)| drop(self.check(queue, key, link).await);
            (stream::iter(slice.part).for_each_concurrent(CONCURRENCY, check)).await;
        }
        Ok(count)
    }

    async fn check(&self, queue: QueueName, key: ReportKey, link: Link) -> Result<(), Problem> {
        let mut next = self.has_ended(queue.vhost, &link).await?.then_some(0);
        while let Some(from) = next {
            let release = ReleaseLink {
                queue: queue.clone(),
                key,
                parent: link.parent,
                from,
            };
            next = self.0.ask(release).await?.unwrap_or(None);
        }
        Ok(())
    }

    /// Follows the order of the work, so that a step that ends meanwhile is not missed.
    async fn has_ended(&self, vhost: VhostId, link: &Link) -> Result<bool, Problem> {
        let queue = queue_name(vhost, &link.parent_queue);
        let parent = reports::read(&self.0, &queue, link.parent_key).await?;
        if parent.is_some_and(|it| it.id == link.parent && it.is_held) {
            return Ok(false);
        }
        let batch = link.batch(vhost);
        if let Ok(batch) = self.0.ask(ShowJobBatch { batch }).await? {
            let is_active = match batch.state {
                JobBatchState::Open => batch.jobs.pending > 0,
                // A redrive can still finish a failed batch.
                JobBatchState::Closed | JobBatchState::Failed => true,
                JobBatchState::Finished => (batch.then.map(|it| it.state)).is_some_and(|it| {
                    !matches!(it, FinalJobState::Stored | FinalJobState::Dropped)
                }),
                JobBatchState::Cancelled | JobBatchState::Blocked => false,
            };
            if is_active {
                return Ok(false);
            }
        }
        let (queue, key) = link.final_job(vhost);
        let last = reports::read(&self.0, &queue, key).await?;
        Ok(last.is_none_or(|it| !it.is_held && !it.is_pinned))
    }
}
