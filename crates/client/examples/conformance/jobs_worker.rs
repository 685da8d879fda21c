//! The workers and middleware of named jobs.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tanda_client::jobs::{Job, JobError, JobMessage, JobRun, Middleware, NextRun, NextSend};
use tanda_client::{HandlerError, PermanentError, Receipt, Shutdown, Worker};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

use crate::arguments::Arguments;
use crate::emit;
use crate::failure::Failure;
use crate::fila::throttle;
use crate::handles::Handles;
use crate::jobs::Client;
use crate::jobs_args::{AnyDefinition, JobArgs};

const GRACE: Duration = Duration::from_millis(100);

/// Passes each `jobs.finish` command to its handler.
type Runs = Handles<mpsc::UnboundedSender<Value>>;

#[derive(Default)]
pub(crate) struct Workers {
    running: Handles<Running>,
    runs: Arc<Runs>,
}

struct Running {
    client: Arc<Client>,
    shutdown: Shutdown,
    task: Mutex<Option<JoinHandle<()>>>,
}

/// What the handlers of one worker share.
#[derive(Clone)]
struct Handler {
    worker: Value,
    client: Arc<Client>,
    runs: Arc<Runs>,
}

impl Workers {
    pub(crate) fn start(
        &self,
        client: &Arc<Client>,
        command: Arguments<'_>,
    ) -> Result<(), Failure> {
        let handler = Handler {
            worker: command.get("worker").0.clone(),
            client: Arc::clone(client),
            runs: Arc::clone(&self.runs),
        };
        let concurrency = command.number("concurrency").unwrap_or(1);
        let throttles = command.list("throttles").map(throttle);
        let throttles = throttles.collect::<Result<Vec<_>, _>>()?;
        let configure = move |_: &str, it| throttles.iter().cloned().fold(it, Worker::throttle);
        let mut worker = client
            .worker()
            .concurrency(concurrency)
            .configure(configure);
        if let Some(limit) = command.duration("timeout_ms") {
            worker = worker.timeout(limit);
        }
        for name in command.texts("names") {
            let handler = handler.clone();
            worker = match client.definition(name)? {
                AnyDefinition::Plain(it) => worker.handle(it, move |job| handler.clone().run(job)),
                AnyDefinition::Typed(it) => worker.handle(it, move |job| handler.clone().run(job)),
            };
        }
        let shutdown = Shutdown::new();
        let run = worker.shutdown_timeout(GRACE).run_with(shutdown.clone());
        let task = tokio::spawn(async move {
            if let Err(error) = run.await {
                let message = error.to_string();
                emit(&json!({ "event": "failed", "worker": handler.worker, "message": message }));
            }
        });
        let running = Running {
            client: Arc::clone(client),
            shutdown,
            task: Mutex::new(Some(task)),
        };
        self.running.insert(command.get("worker"), running);
        Ok(())
    }

    pub(crate) fn finish(&self, command: Arguments<'_>) -> Result<(), Failure> {
        // The handler may have been cancelled.
        drop(self.runs.get(command.get("run"))?.send(command.0.clone()));
        Ok(())
    }

    pub(crate) async fn stop(&self, command: Arguments<'_>) -> Result<(), Failure> {
        self.running.get(command.get("worker"))?.stop().await;
        Ok(())
    }

    pub(crate) async fn stop_all_of(&self, client: &Arc<Client>) {
        for running in self.running.all() {
            if Arc::ptr_eq(&running.client, client) {
                running.stop().await;
            }
        }
    }
}

impl Running {
    async fn stop(&self) {
        self.shutdown.stop(GRACE);
        // A second stop waits for the lock.
        let mut task = self.task.lock().await;
        if let Some(task) = task.take() {
            drop(task.await);
        }
    }
}

impl Handler {
    async fn run(self, job: Job<impl JobArgs>) -> Result<(), HandlerError> {
        let (finish, mut finished) = mpsc::unbounded_channel();
        emit(&json!({
            "event": "run",
            "worker": self.worker,
            "run": self.runs.add(finish),
            "name": job.name(),
            "args": job.args.to_suite(),
            "tenant": job.tenant(),
            "attempt": job.attempt(),
            "is_last": job.is_last_attempt(),
            "middleware": letters(),
            "batch": job.batch().map(|it| json!({
                "name": it.name,
                "completed": it.completed,
                "failed": it.failed,
                "removed": it.removed,
            })),
        }));
        let command = finished.recv().await.unwrap_or_default();
        let command = Arguments(&command);
        if !command.get("child").0.is_null() {
            let child = self.client.job(command.get("child"));
            job.jobs()
                .send(child.map_err(|it| it.0.to_string())?)
                .await?;
        }
        match command.optional_text("error") {
            None => Ok(()),
            Some(text) if command.flag("permanent") => Err(PermanentError::new(text).into()),
            Some(text) => Err(text.into()),
        }
    }
}

tokio::task_local! {
    static LETTERS: String;
}

fn letters() -> String {
    LETTERS.try_with(String::clone).unwrap_or_default()
}

pub(crate) struct SetTenant(pub(crate) String);

impl Middleware for SetTenant {
    async fn send(&self, mut message: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
        message.fairness_key.clone_from(&self.0);
        next.send(message).await
    }
}

pub(crate) struct Letter(pub(crate) char);

impl Middleware for Letter {
    async fn send(&self, mut message: JobMessage, next: NextSend<'_>) -> Result<Receipt, JobError> {
        message
            .headers
            .entry("seen".to_owned())
            .or_default()
            .push(self.0);
        next.send(message).await
    }

    async fn run(&self, _job: &JobRun, next: NextRun<'_>) -> Result<(), HandlerError> {
        LETTERS
            .scope(format!("{}{}", letters(), self.0), next.run())
            .await
    }
}
