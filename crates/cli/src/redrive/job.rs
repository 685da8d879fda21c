//! Runs a redrive as a job of the HTTP API.

use std::time::Duration;

use hyper::StatusCode;
use serde_json::Value;
use tanda_api::redrive::{Job, List, Start, State};
use tokio::time::sleep;

use crate::{
    failure::Failure,
    http_client::{HttpClient, decode, queue_path, segment},
    progress::Progress,
    signals::StopSignals,
};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);

/// The redrives of one queue.
pub(super) struct Redrives {
    api: HttpClient,
    path: String,
}

impl Redrives {
    /// Uses the queue `preferred` if that exists. `None` if the caller may not consume from it.
    pub(super) async fn of(
        api: HttpClient,
        vhost: Option<&str>,
        preferred: &str,
        otherwise: &str,
    ) -> Result<Option<Self>, Failure> {
        let path_of = |name: &str| queue_path(vhost, name);
        let probe = format!("{}/messages?limit=1&payload_bytes=0", path_of(preferred));
        let name = match api.status(&probe).await? {
            StatusCode::FORBIDDEN => return Ok(None),
            StatusCode::NOT_FOUND => otherwise,
            _ => preferred,
        };
        let path = format!("{}/redrives", path_of(name));
        Ok(Some(Self { api, path }))
    }

    /// Runs a job to its end. A stop signal cancels it.
    pub(super) async fn run(&self, start: &Start) -> Result<Job, Failure> {
        let mut signals = StopSignals::listen()?;
        let mut job: Job = decode(&self.api.ask(&self.path, start).await?)?;
        let mut progress = Progress::new("examined");
        let mut interval = POLL_INTERVAL_MIN;
        while job.state == State::Running {
            tokio::select! {
                () = signals.arrived() => return self.cancel(&job).await,
                () = sleep(interval) => interval = POLL_INTERVAL_MAX.min(2 * interval),
            }
            job = decode(&self.api.read(&self.path_of(&job)).await?)?;
            progress.at(job.examined, Some(job.total));
        }
        Ok(job)
    }

    /// Cancels the running job that moves messages.
    pub(super) async fn cancel_running(&self) -> Result<Job, Failure> {
        let (list, missing) = self.api.read_partial(&self.path).await?;
        let List { redrives, .. } = decode(&list)?;
        let mut running = redrives.iter().filter(|it| it.state == State::Running);
        match (running.find(|it| !it.dry_run), missing) {
            (Some(job), _) => self.cancel(job).await,
            (None, Some(missing)) => Err(Failure::Refused(format!(
                "a redrive may be running on another node, and {missing}; send the command to \
                 that node, or try again later"
            ))),
            (None, None) => Err(Failure::NotFound(
                "the queue has no running redrive".to_owned(),
            )),
        }
    }

    /// The running and recently ended jobs.
    pub(super) async fn list(&self) -> Result<Value, Failure> {
        self.api.read_and_warn(&self.path).await
    }

    async fn cancel(&self, job: &Job) -> Result<Job, Failure> {
        decode(&self.api.delete(&self.path_of(job)).await?)
    }

    fn path_of(&self, job: &Job) -> String {
        format!("{}/{}", self.path, segment(&job.id))
    }
}
