//! The workers and middleware of named jobs.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tanda_client::jobs::{
    Continuation, Job, JobError, JobMessage, JobRun, JobWorker, Middleware, NextRun, NextSend,
};
use tanda_client::{HandlerError, PermanentError, Receipt, Shutdown, Worker};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

use crate::arguments::Arguments;
use crate::emit;
use crate::failure::{Failure, Reply, done};
use crate::fila::throttle;
use crate::handles::Handles;
use crate::jobs::Client;
use crate::jobs_args::{AnyDefinition, JobArgs, with_definition};

const GRACE: Duration = Duration::from_millis(100);

type Runs = Handles<Run>;

struct Run {
    job: JobRun,
    client: Arc<Client>,
    /// Passes the command `jobs.finish` to the handler.
    finish: mpsc::UnboundedSender<Value>,
}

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
        let handler = self.handler(client, command.get("worker"));
        let concurrency = command.number("concurrency").unwrap_or(1);
        let throttles = command.list("throttles").map(throttle);
        let throttles = throttles.collect::<Result<Vec<_>, _>>()?;
        let configure = move |_: &str, it| throttles.iter().cloned().fold(it, Worker::throttle);
        let mut worker = handler
            .worker(&command.texts("names"))?
            .concurrency(concurrency)
            .configure(configure);
        if let Some(limit) = command.duration("timeout_ms") {
            worker = worker.timeout(limit);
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

    pub(crate) async fn drain(
        &self,
        client: &Arc<Client>,
        command: Arguments<'_>,
    ) -> Result<(), Failure> {
        let (fake, names) = client.fake()?;
        let worker = self.handler(client, command.get("jobs")).worker(&names)?;
        fake.drain(&worker).await.map(drop).map_err(Failure::other)
    }

    pub(crate) async fn on_run(&self, op: &str, command: Arguments<'_>) -> Reply {
        let run = self.runs.get(command.get("run"))?;
        match op {
            "progress" => Ok(run.job.progress(command.get("value").0).map(done)?),
            "part_results" => {
                let mut all = Vec::new();
                with_definition!(run.client.definition(command.text("name"))?, it => {
                    let mut results = run.job.part_results(it);
                    while let Some(result) = results.next().await {
                        all.push(json!(result?));
                    }
                });
                Ok(json!({ "results": all }))
            }
            // The handler may have been cancelled.
            _ => Ok(done(run.finish.send(command.0.clone()))),
        }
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

    fn handler(&self, client: &Arc<Client>, worker: Arguments<'_>) -> Handler {
        Handler {
            worker: worker.0.clone(),
            client: Arc::clone(client),
            runs: Arc::clone(&self.runs),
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
    fn worker(&self, names: &[impl AsRef<str>]) -> Result<JobWorker, Failure> {
        names.iter().try_fold(self.client.worker(), |worker, name| {
            let handler = self.clone();
            Ok(
                with_definition!(self.client.definition(name.as_ref())?, it => {
                    worker.handle_parent(it, move |job| handler.clone().run(job))
                }),
            )
        })
    }

    async fn run<A: JobArgs>(self, job: Job<A>) -> Result<Continuation<A::Result>, HandlerError> {
        let (finish, mut finished) = mpsc::unbounded_channel();
        let run = Run {
            job: JobRun::clone(&job),
            client: Arc::clone(&self.client),
            finish,
        };
        emit(&json!({
            "event": "run",
            "worker": self.worker,
            "run": self.runs.add(run),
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
        let present = |name| Some(command.get(name)).filter(|it| !it.0.is_null());
        let new_job = |it| self.client.job(it).map_err(|it| it.0.to_string());
        if let Some(child) = present("child") {
            job.jobs().send(new_job(child)?).await?;
        }
        if let Some(batch) = present("send_batch") {
            let batch = self.client.batch(batch).map_err(|it| it.0.to_string())?;
            job.jobs().send_batch(batch).await?;
        }
        match (command.optional_text("error"), present("continuation")) {
            (Some(text), _) if command.flag("permanent") => Err(PermanentError::new(text).into()),
            (Some(text), _) => Err(text.into()),
            (None, Some(it)) => {
                let parts: Result<Vec<_>, _> = it.list("parts").map(new_job).collect();
                Ok(job.continue_with(parts?, new_job(it.get("then"))?))
            }
            (None, None) => Ok(Continuation::complete(job.args.result(command))),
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
