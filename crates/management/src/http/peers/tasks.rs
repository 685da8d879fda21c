//! Reaches the tasks of all nodes. A task runs on the node that received its request.
//!
//! The methods are named `jobs.*`, as nodes of release 0.1.6 expect.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tanda_api::redrive::Job as Task;
use tanda_model::VhostId;
use tanda_runtime::host::random;
use tokio::time::sleep;

use super::{Call, Missing, Nodes};
use crate::collections;
use crate::http::protocol::Problem;
use crate::http::state::{
    ApiState,
    task_kind::TaskKind,
    tasks::{TaskEntry, check_conflict},
};

const ATTEMPTS_MAX: u32 = 4;
const BACKOFF_MS_MAX: u64 = 200;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ListTasks {
    OfQueue(TaskKind, VhostId, String),
    /// The running tasks, except dry runs.
    Active(TaskKind, VhostId),
}

impl ListTasks {
    /// The oldest first.
    pub(crate) async fn on(
        self,
        state: &ApiState,
        nodes: Nodes,
    ) -> Result<(Vec<Task>, Missing), Problem> {
        let (tasks, missing) = nodes.ask(state, self).await?.into_parts();
        let mut tasks: Vec<_> = tasks.flatten().collect();
        collections::sort_by_key(&mut tasks, |it| it.started_at_ms);
        Ok((tasks, missing))
    }
}

impl Call for ListTasks {
    const METHOD: &str = "jobs.list";
    type Reply = Vec<Task>;

    async fn answer(self, state: &ApiState) -> Result<Vec<Task>, Problem> {
        let now = state.clock.wall_now();
        Ok(match self {
            Self::OfQueue(kind, vhost, queue) => {
                let entries = kind.tasks(state).of(vhost, &queue, now);
                entries.iter().map(|it| it.task()).collect()
            }
            Self::Active(kind, vhost) => kind.tasks(state).active(vhost, now),
        })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindTask {
    pub(crate) kind: TaskKind,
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

impl Call for FindTask {
    const METHOD: &str = "jobs.find";
    type Reply = Option<Task>;

    async fn answer(self, state: &ApiState) -> Result<Option<Task>, Problem> {
        let now = state.clock.wall_now();
        let entries = self.kind.tasks(state).of(self.vhost, &self.queue, now);
        let found = entries.into_iter().find(|it| it.task().id == self.id);
        if let (Some(entry), Action::Cancel) = (&found, self.action) {
            entry.cancel().await;
        }
        Ok(found.map(|it| it.task()))
    }
}

/// Registers a task, unless it is exclusive and a node that answers runs another on the queue.
///
/// The node asks the others again after it has registered the task, so at least one of two nodes
/// that start together sees the other's task. It then withdraws its own, and retries.
pub(crate) async fn register(
    state: &ApiState,
    kind: TaskKind,
    vhost: VhostId,
    task: Task,
) -> Result<(Arc<TaskEntry>, Missing), Problem> {
    let mut attempts = 1;
    loop {
        check_others(state, kind, vhost, &task).await?;
        let reservation = kind.tasks(state).reserve(vhost, task.clone())?;
        match check_others(state, kind, vhost, &task).await {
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
    kind: TaskKind,
    vhost: VhostId,
    task: &Task,
) -> Result<Missing, Problem> {
    if !kind.is_exclusive(task) {
        return Ok(Missing::default());
    }
    let (others, missing) = ListTasks::Active(kind, vhost)
        .on(state, Nodes::Others)
        .await?;
    check_conflict(kind, &others, task).map(|()| missing)
}
