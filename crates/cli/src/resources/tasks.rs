//! Runs redrives and removals, the tasks that the HTTP API calls jobs.

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tanda_api::redrive::{Job, State};
use tokio::time::sleep;

use crate::{
    connect::{HttpClient, decode, segment},
    failure::Failure,
    input::StopSignals,
    output::Progress,
};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// One queue's tasks of one kind. Every kind has the fields of [`Job`] that this type reads.
pub(crate) struct Tasks {
    api: HttpClient,
    /// `redrive` or `removal`.
    noun: &'static str,
    path: String,
}

pub(crate) struct Running {
    pub(crate) oldest: Job,
    pub(crate) others: Vec<Job>,
    /// A node that has not answered may run more.
    pub(crate) is_partial: bool,
}

impl Tasks {
    pub(crate) fn new(api: HttpClient, queue_path: &str, noun: &'static str) -> Self {
        let path = format!("{queue_path}/{noun}s");
        Self { api, noun, path }
    }

    /// Runs a task to its end. A stop signal cancels it.
    pub(crate) async fn run(&self, start: &impl Serialize) -> Result<Value, Failure> {
        self.run_until(start, StopSignals::listen()?.arrived())
            .await
    }

    /// Runs a task to its end, or cancels it when `stop` completes.
    pub(crate) async fn run_until(
        &self,
        start: &impl Serialize,
        stop: impl Future<Output = ()>,
    ) -> Result<Value, Failure> {
        let mut stop = std::pin::pin!(stop);
        let mut response = self.api.ask(&self.path, start).await?;
        let mut progress = Progress::new("examined");
        let mut interval = POLL_INTERVAL_MIN;
        loop {
            let task: Job = decode(&response)?;
            if task.state != State::Running {
                return Ok(response);
            }
            // The total includes the jobs of other tenants.
            progress.at(
                task.examined,
                task.fairness_key.is_none().then_some(task.total),
            );
            tokio::select! {
                () = &mut stop => return self.cancel(&task.id).await,
                () = sleep(interval) => interval = POLL_INTERVAL_MAX.min(2 * interval),
            }
            response = self.api.read(&self.path_of(&task.id)).await?;
        }
    }

    /// Fails unless an ended task did all of its work.
    pub(crate) fn check(&self, task: Job) -> Result<(), Failure> {
        let noun = self.noun;
        match task.error {
            Some(error) => Err(Failure::Refused(format!("the {noun} stopped: {error}"))),
            None if task.state == State::Done => Ok(()),
            None => Err(Failure::Refused(format!("the {noun} was {}", task.state))),
        }
    }

    /// Cancels the oldest of the [`Self::running`] tasks.
    pub(crate) async fn cancel_running(&self, origin: Option<&str>) -> Result<Value, Failure> {
        self.cancel(&self.running(origin).await?.oldest.id).await
    }

    pub(crate) async fn cancel(&self, id: &str) -> Result<Value, Failure> {
        self.api.delete(&self.path_of(id)).await
    }

    /// Omits dry runs. With `origin`, a task must have that filter.
    pub(crate) async fn running(&self, origin: Option<&str>) -> Result<Running, Failure> {
        let noun = self.noun;
        let (list, missing) = self.api.read_partial(&self.path).await?;
        let mut tasks: Vec<Job> = decode(list.get(format!("{noun}s")).unwrap_or(&Value::Null))?;
        tasks.retain(|it| origin.is_none() || it.origin.as_deref() == origin);
        tasks.retain(|it| it.state == State::Running && !it.dry_run);
        let mut running = tasks.into_iter();
        match (running.next(), missing) {
            (Some(oldest), missing) => Ok(Running {
                oldest,
                others: running.collect(),
                is_partial: missing.is_some(),
            }),
            (None, Some(missing)) => Err(Failure::Refused(format!(
                "a {noun} may be running on another node, and {missing}; send the command to that \
                 node, or try again later"
            ))),
            (None, None) => Err(Failure::NotFound(format!(
                "the queue has no running {noun}"
            ))),
        }
    }

    /// The running and recently ended tasks.
    pub(crate) async fn list(&self) -> Result<Value, Failure> {
        self.api.read_and_warn(&self.path).await
    }

    fn path_of(&self, id: &str) -> String {
        format!("{}/{}", self.path, segment(id))
    }
}
