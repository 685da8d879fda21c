//! The worker for named jobs: one Fila worker for each queue of its handlers.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::dispatch::{Dispatcher, Handler};
use super::queues::Queue;
use super::{Definition, Job, JobError, Jobs};
use crate::policy::random;
use crate::worker::{SHUTDOWN_TIMEOUT, Signals};
use crate::{HandlerError, ReconnectPolicy, Shutdown, Worker};

type Configure = Box<dyn Fn(&str, Worker) -> Worker + Send + Sync>;

/// Runs the handlers of named jobs, with one [`Worker`] for each of their queues.
///
/// A handler that returns an error, panics or times out is retried by its [`Definition`]. A
/// [`PermanentError`](crate::PermanentError), or arguments that cannot be decoded, dead-letter the
/// job at once. The worker postpones a job with an unknown name for about 10 s, without using an
/// attempt. If the broker is down at the start, the worker logs that and waits.
#[must_use = "call run() to start the worker"]
pub struct JobWorker {
    jobs: Jobs,
    handlers: Vec<Arc<Handler>>,
    concurrency: u16,
    timeout: Option<Duration>,
    shutdown_timeout: Duration,
    configure: Configure,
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

    /// Adds the handler of a definition.
    pub fn handle<A, F>(
        mut self,
        definition: Definition<A>,
        handler: impl Fn(Job<A>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: DeserializeOwned,
        F: Future<Output = Result<(), HandlerError>> + Send + 'static,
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

    /// Limits each handler's time, as [`Worker::timeout`] does.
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
            let result = Box::pin(this.run_queue(queue, &dispatcher, shutdown)).await;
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
            let dispatcher = dispatchers.entry(queue).or_insert_with(|| Dispatcher {
                jobs: self.jobs.clone(),
                handlers: BTreeMap::new(),
                max_attempts: None,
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

    /// Waits for the broker at the start. After that, the Fila client reconnects by itself.
    async fn run_queue(
        &self,
        name: &str,
        dispatcher: &Dispatcher,
        shutdown: &Shutdown,
    ) -> Result<(), JobError> {
        let queue = self.jobs.broker()?.queues.get(name, false);
        let mut failures = 0_u32;
        loop {
            let subscribe = || Box::pin(self.subscribe(name, &queue, dispatcher, shutdown));
            let error = match queue.create_if_missing(subscribe).await {
                Err(error) if error.retryable() => error,
                result => return result,
            };
            let detail = format!("queue {name:?}: {error}");
            self.jobs.0.log.write("waiting for the broker", detail);
            let delay_ms = ReconnectPolicy::default().delay_ms(failures, random());
            failures = failures.saturating_add(1);
            tokio::select! {
                () = shutdown.begun() => return Ok(()),
                () = sleep(Duration::from_millis(delay_ms)) => {}
            }
        }
    }

    async fn subscribe(
        &self,
        name: &str,
        queue: &Queue,
        dispatcher: &Dispatcher,
        shutdown: &Shutdown,
    ) -> Result<(), JobError> {
        let connect = async {
            let client = self.jobs.broker()?.client().await?;
            Ok::<_, JobError>((client, queue.current_settings().await?))
        };
        let (client, settings) = tokio::select! {
            biased;
            () = shutdown.begun() => return Ok(()),
            connected = connect => connected?,
        };
        if let Some(ceiling) = settings.max_attempts {
            self.warn_of_attempts(name, ceiling);
        }
        let mut worker = client.consumer().worker(name).concurrency(self.concurrency);
        if let Some(limit) = self.timeout {
            worker = worker.timeout(limit);
        }
        let worker = (self.configure)(name, worker.shutdown_timeout(self.shutdown_timeout));
        let dispatcher = Arc::new(Dispatcher {
            max_attempts: settings.max_attempts,
            ..dispatcher.clone()
        });
        let rules = Arc::clone(&dispatcher);
        let handler = move |delivery| {
            let dispatcher = Arc::clone(&dispatcher);
            async move { dispatcher.run(delivery).await }
        };
        let retry = Box::new(move |delivery: &_| rules.retry(delivery));
        Ok(worker
            .run_with_retry(shutdown.clone(), handler, Some(retry))
            .await?)
    }

    fn warn_of_attempts(&self, queue: &str, ceiling: u32) {
        for spec in self.handlers.iter().map(|it| &it.spec) {
            if let Some(attempts) = spec
                .attempts
                .filter(|it| spec.queue == queue && *it > ceiling)
            {
                let detail = format!(
                    "the job {:?} has {attempts} attempts, but max-attempts of the queue \
                     {queue:?} is {ceiling}; raise that setting",
                    spec.name
                );
                self.jobs
                    .0
                    .log
                    .write("the queue limits a job's attempts", detail);
            }
        }
    }
}

impl fmt::Debug for JobWorker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobWorker")
            .field("handlers", &self.handlers.len())
            .finish_non_exhaustive()
    }
}
