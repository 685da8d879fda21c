//! Reaches the jobs of all nodes. A job runs on the node that received its request.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tanda_api::redrive::Job;
use tanda_model::VhostId;
use tanda_runtime::host::random;
use tokio::time::sleep;

use super::{Call, Missing, Nodes};
use crate::collections;
use crate::http::protocol::Problem;
use crate::http::state::{
    ApiState,
    task_kind::JobKind,
    tasks::{JobEntry, check_conflict},
};

const ATTEMPTS_MAX: u32 = 4;
const BACKOFF_MS_MAX: u64 = 200;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ListJobs {
    OfQueue(JobKind, VhostId, String),
    /// The running jobs, except dry runs.
    Active(JobKind, VhostId),
}

impl ListJobs {
    /// The oldest first.
    pub(crate) async fn on(
        self,
        state: &ApiState,
        nodes: Nodes,
    ) -> Result<(Vec<Job>, Missing), Problem> {
        let (jobs, missing) = nodes.ask(state, self).await?.into_parts();
        let mut jobs: Vec<_> = jobs.flatten().collect();
        collections::sort_by_key(&mut jobs, |it| it.started_at_ms);
        Ok((jobs, missing))
    }
}

impl Call for ListJobs {
    const METHOD: &str = "jobs.list";
    type Reply = Vec<Job>;

    async fn answer(self, state: &ApiState) -> Result<Vec<Job>, Problem> {
        let now = state.clock.wall_now();
        Ok(match self {
            Self::OfQueue(kind, vhost, queue) => {
                let entries = kind.jobs(state).of(vhost, &queue, now);
                entries.iter().map(|it| it.job()).collect()
            }
            Self::Active(kind, vhost) => kind.jobs(state).active(vhost, now),
        })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindJob {
    pub(crate) kind: JobKind,
    pub(crate) vhost: VhostId,
    pub(crate) queue: String,
    pub(crate) id: String,
    pub(crate) action: Action,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    Show,
    Cancel,
}

impl Call for FindJob {
    const METHOD: &str = "jobs.find";
    type Reply = Option<Job>;

    async fn answer(self, state: &ApiState) -> Result<Option<Job>, Problem> {
        let now = state.clock.wall_now();
        let entries = self.kind.jobs(state).of(self.vhost, &self.queue, now);
        let found = entries.into_iter().find(|it| it.job().id == self.id);
        if let (Some(entry), Action::Cancel) = (&found, self.action) {
            entry.cancel().await;
        }
        Ok(found.map(|it| it.job()))
    }
}

/// Registers a job, unless it is exclusive and a node that answers runs another on the queue.
///
/// The node asks the others again after it has registered the job, so at least one of two nodes
/// that start together sees the other's job. It then withdraws its own, and retries.
pub(crate) async fn register(
    state: &ApiState,
    kind: JobKind,
    vhost: VhostId,
    job: Job,
) -> Result<(Arc<JobEntry>, Missing), Problem> {
    let mut attempts = 1;
    loop {
        check_others(state, kind, vhost, &job).await?;
        let reservation = kind.jobs(state).reserve(vhost, job.clone())?;
        match check_others(state, kind, vhost, &job).await {
            Ok(missing) => return Ok((reservation.keep(), missing)),
            Err(conflict) if attempts == ATTEMPTS_MAX => return Err(conflict),
            Err(_) => drop(reservation),
        }
        let [random, ..] = random::seed();
        sleep(Duration::from_millis(random % BACKOFF_MS_MAX)).await;
        attempts += 1;
    }
}

async fn check_others(
    state: &ApiState,
    kind: JobKind,
    vhost: VhostId,
    job: &Job,
) -> Result<Missing, Problem> {
    if !kind.is_exclusive(job) {
        return Ok(Missing::default());
    }
    let (others, missing) = ListJobs::Active(kind, vhost)
        .on(state, Nodes::Others)
        .await?;
    check_conflict(kind, &others, job).map(|()| missing)
}
