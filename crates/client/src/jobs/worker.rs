//! The worker for named jobs: one Fila worker for each queue of its handlers.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryFutureExt;
use futures_util::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dispatch::{Dispatcher, Handler};
use super::queue_worker::QueueWorker;
use super::running_keys::RunningKeys;
use super::{Continuation, Definition, Job, JobError, Jobs};
use crate::worker::{SHUTDOWN_TIMEOUT, Signals};
use crate::{HandlerError, Shutdown, Worker};

pub(super) type Configure = Box<dyn Fn(&str, Worker) -> Worker + Send + Sync>;

/// Runs the handlers of named jobs, with one [`Worker`] for each of their queues.
///
/// A handler that returns an error, panics or times out is retried by its [`Definition`]. A
/// [`PermanentError`](crate::PermanentError), or arguments that cannot be decoded, dead-letter the
/// job at once. The worker postpones a job with an unknown name for about 10 s, without using an
/// attempt. If the broker is down at the start, the worker logs that and waits.
///
/// Workers of one client on one queue pass each job to the one that has its handler, whose
/// concurrency, timeout and shutdown then apply. A backlog of one worker's jobs delays those of the
/// other, so prefer separate queues.
#[must_use = "call run() to start the worker"]
pub struct JobWorker {
    pub(super) jobs: Jobs,
    pub(super) handlers: Vec<Arc<Handler>>,
    pub(super) concurrency: u16,
    pub(super) timeout: Option<Duration>,
    pub(super) shutdown_timeout: Duration,
    pub(super) configure: Configure,
}

impl JobWorker {
    pub(super) fn new(jobs: Jobs) -> Self {
        Self {
            jobs,
            handlers: Vec::new(),
            concurrency: 1,
            timeout: None,
            shutdown_timeout: SHUTDOWN_TIMEOUT,
            configure: Box::new(|_, worker| worker),
        }
    }

    /// Adds the handler of a definition. Its return value is the result of a tracked job.
    pub fn handle<A, R, F>(
        self,
        definition: Definition<A, R>,
        handler: impl Fn(Job<A>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: DeserializeOwned,
        R: Serialize + DeserializeOwned + 'static,
        F: Future<Output = Result<R, HandlerError>> + Send + 'static,
    {
        self.handle_parent(definition, move |job| {
            handler(job).map_ok(Continuation::complete)
        })
    }

    /// Adds a handler that can [continue](super::JobRun::continue_with) its job with parts and a
    /// final job.
    pub fn handle_parent<A, R, F>(
        mut self,
        definition: Definition<A, R>,
        handler: impl Fn(Job<A>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: DeserializeOwned,
        R: Serialize + DeserializeOwned,
        F: Future<Output = Result<Continuation<R>, HandlerError>> + Send + 'static,
    {
        let handler = Handler::new(definition, handler);
        if let Ok(broker) = self.jobs.broker() {
            broker.queues.get(handler.spec.queue, handler.is_unique);
        }
        self.handlers.push(Arc::new(handler));
        self
    }

    /// Sets the maximum number of running handlers of each queue; 1 by default.
    pub const fn concurrency(mut self, handlers: u16) -> Self {
        self.concurrency = handlers;
        self
    }

    /// Limits each handler's time, as [`Worker::timeout`] does. [`Definition::timeout`] overrides
    /// this limit.
    pub const fn timeout(mut self, limit: Duration) -> Self {
        self.timeout = Some(limit);
        self
    }

    /// Sets how long a shutdown waits for running handlers; 30 s by default.
    pub const fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.shutdown_timeout = timeout;
        self
    }

    /// Calls `configure` with each queue's name and worker, to set a throttle or another option.
    pub fn configure(
        mut self,
        configure: impl Fn(&str, Worker) -> Worker + Send + Sync + 'static,
    ) -> Self {
        self.configure = Box::new(configure);
        self
    }

    /// Runs until SIGTERM or SIGINT, as a [`WorkerGroup`](crate::WorkerGroup) does.
    ///
    /// # Errors
    /// Those of [`run_with`](Self::run_with). Also fails if the signals cannot be handled.
    pub async fn run(self) -> Result<(), JobError> {
        let mut signals = Signals::install()?;
        let mut grace = self.shutdown_timeout;
        let shutdown = Shutdown::new();
        let mut run = pin!(self.run_with(shutdown.clone()));
        loop {
            tokio::select! {
                result = &mut run => return result,
                () = signals.next() => shutdown.stop(std::mem::take(&mut grace)),
            }
        }
    }

    /// Runs until [`Shutdown::stop`]. If the worker of one queue stops, it calls that method.
    ///
    /// # Errors
    /// Fails if two handlers of a queue have the same name, the broker refuses the login or a
    /// subscription, or a queue is deleted.
    pub async fn run_with(self, shutdown: Shutdown) -> Result<(), JobError> {
        let (this, shutdown) = (&self, &shutdown);
        let queues = self.dispatchers()?.into_iter();
        let runs = queues.map(|(queue, dispatcher)| async move {
            let run = async {
                QueueWorker::new(this, queue, &dispatcher, shutdown)?
                    .run()
                    .await
            };
            let result = Box::pin(run).await;
            shutdown.stop(this.shutdown_timeout);
            result
        });
        join_all(runs.collect::<Vec<_>>())
            .await
            .into_iter()
            .collect()
    }

    pub(super) fn dispatchers(&self) -> Result<BTreeMap<&'static str, Dispatcher>, JobError> {
        let mut dispatchers = BTreeMap::new();
        for handler in &self.handlers {
            let queue = handler.spec.queue;
            if handler.spec.timeout == Some(Duration::ZERO) {
                return Err(JobError::Invalid(format!(
                    "the job {:?} has a timeout of 0; set a longer one, or none",
                    handler.spec.name
                )));
            }
            if handler.spec.attempts == Some(0) {
                return Err(JobError::Invalid(format!(
                    "the job {:?} has 0 attempts; set at least 1, or none",
                    handler.spec.name
                )));
            }
            let dispatcher = dispatchers.entry(queue).or_insert_with(|| Dispatcher {
                jobs: self.jobs.clone(),
                handlers: BTreeMap::new(),
                settings: Arc::new(Arc::default),
                running: RunningKeys::default(),
            });
            for name in handler.spec.names() {
                if dispatcher
                    .handlers
                    .insert(name, Arc::clone(handler))
                    .is_some()
                {
                    return Err(JobError::Invalid(format!(
                        "the job {name:?} has two handlers in the queue {queue:?}; remove one"
                    )));
                }
            }
        }
        if dispatchers.is_empty() {
            let problem = "the worker has no handler; add one with JobWorker::handle";
            return Err(JobError::Invalid(problem.to_owned()));
        }
        Ok(dispatchers)
    }
}

impl fmt::Debug for JobWorker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobWorker")
            .field("handlers", &self.handlers.len())
            .finish_non_exhaustive()
    }
}
