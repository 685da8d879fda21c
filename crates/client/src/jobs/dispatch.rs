//! Runs a delivery's handler by the job's name, and decides on its retry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::arguments::{DecodeError, decode};
use super::client::Backend;
use super::continuation::is_continued;
use super::definition::Spec;
use super::job::CURRENT;
use super::message::{CONTINUED_HEADER, NAME_HEADER};
use super::running_keys::RunningKeys;
use super::settings::Settings;
use super::{Continuation, Definition, Job, JobRun, Jobs, NextRun};
use crate::message::whole_ms;
use crate::policy::{exponential_ms, random};
use crate::worker::Retry;
use crate::{Delivery, HandlerError, PermanentError};

/// During a deployment, a newer worker should get a job that this one does not know.
const UNKNOWN_DELAY_MS_MIN: u64 = 8_000;
const UNKNOWN_JITTER_MS: u64 = 4_000;
const OVERLAP_DELAY: Duration = Duration::from_secs(1);

type Running = BoxFuture<'static, Result<(), HandlerError>>;
/// Decodes the arguments, and starts the application's handler.
type Call = Box<dyn Fn(JobRun) -> Result<Running, PermanentError> + Send + Sync>;

pub(super) struct Handler {
    pub(super) spec: Spec,
    pub(super) is_unique: bool,
    pub(super) call: Call,
}

impl Handler {
    pub(super) fn new<A, R, F>(
        definition: Definition<A, R>,
        handler: impl Fn(Job<A>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: DeserializeOwned,
        R: Serialize + DeserializeOwned,
        F: Future<Output = Result<Continuation<R>, HandlerError>> + Send + 'static,
    {
        let former = definition.spec.former_arguments;
        let call = move |run: JobRun| -> Result<Running, PermanentError> {
            match decode(run.delivery.payload(), former) {
                Ok(args) => {
                    let parent = run.clone();
                    let running = handler(Job { args, run });
                    Ok(Box::pin(async move {
                        let parts = running.await?.into_parts(&parent);
                        match parts {
                            Some(parts) => Box::pin(parts.store(&parent)).await,
                            None => Ok(()),
                        }
                    }))
                }
                Err(DecodeError::Unknown(path)) => Ok(Box::pin(postpone_argument(run, path))),
                Err(DecodeError::Invalid(problem)) => Err(PermanentError::new(format!(
                    "cannot decode the job {:?}: {problem}",
                    run.name
                ))),
            }
        };
        Self {
            spec: definition.spec,
            is_unique: definition.unique.is_some(),
            call: Box::new(call),
        }
    }
}

/// The handlers of one queue.
#[derive(Clone)]
pub(super) struct Dispatcher {
    pub(super) jobs: Jobs,
    /// By their current and former names.
    pub(super) handlers: BTreeMap<&'static str, Arc<Handler>>,
    /// Returns the latest known settings of the queue.
    pub(super) settings: Arc<dyn Fn() -> Arc<Settings> + Send + Sync>,
    pub(super) running: RunningKeys,
}

impl Dispatcher {
    pub(super) async fn run(&self, delivery: Arc<Delivery>) -> Result<(), HandlerError> {
        let Some(handler) = self.handler(&delivery) else {
            return Box::pin(self.postpone_unknown(&delivery)).await;
        };
        if delivery.header(CONTINUED_HEADER).is_some()
            && Box::pin(is_continued(&self.jobs, &delivery)).await?
        {
            return Ok(());
        }
        let Spec { name, attempts, .. } = handler.spec;
        let attempt = delivery.attempt();
        if let Some(attempts) = attempts.filter(|it| attempt > *it) {
            let problem = format!("the job {name:?} has used all of its {attempts} attempts");
            return Err(PermanentError::new(problem).into());
        }
        let settings = (self.settings)();
        let unique_header = settings.0.unique_header.as_ref();
        let key = unique_header.and_then(|it| delivery.header(it));
        let running = key.map(|it| self.running.begin(it));
        if matches!(running, Some(None)) {
            let reason = "an earlier run of the unique job has not returned";
            return Ok(Box::pin(delivery.postpone(OVERLAP_DELAY, reason)).await?);
        }
        let queue_limit = (settings.0.max_attempts).filter(|_| !settings.yields_to(attempts));
        let mut limits = attempts.into_iter().chain(queue_limit);
        let job = JobRun {
            name,
            is_last_attempt: limits.any(|limit| attempt >= limit),
            delivery: Arc::clone(&delivery),
            jobs: self.jobs.clone(),
        };
        CURRENT
            .scope(Arc::clone(&delivery), NextRun::new(&job, handler).run())
            .await
    }

    /// Applies to errors, panics and timeouts alike.
    pub(super) fn retry(&self, delivery: &Delivery) -> Retry {
        let Some(Handler { spec, .. }) = self.handler(delivery) else {
            return Retry::default();
        };
        let attempt = delivery.attempt();
        let delay = spec.backoff.map(|(initial, max)| {
            let ms = exponential_ms(whole_ms(initial), whole_ms(max), attempt.saturating_sub(1));
            Duration::from_millis(ms - random() % (ms / 2 + 1))
        });
        let is_exhausted = spec.attempts.is_some_and(|limit| attempt >= limit);
        Retry {
            is_exhausted,
            has_own_limit: (self.settings)().yields_to(spec.attempts),
            delay,
        }
    }

    pub(super) fn timeout(&self, delivery: &Delivery) -> Option<Duration> {
        self.handler(delivery)?.spec.timeout
    }

    fn handler(&self, delivery: &Delivery) -> Option<&Handler> {
        Some(self.handlers.get(delivery.header(NAME_HEADER)?)?)
    }

    async fn postpone_unknown(&self, delivery: &Delivery) -> Result<(), HandlerError> {
        let reason = match delivery.header(NAME_HEADER) {
            Some(name) => format!("the worker has no handler for the job {name:?}"),
            None => format!("the message has no header {NAME_HEADER} with a job's name"),
        };
        postpone(&self.jobs, delivery, &reason).await
    }
}

async fn postpone_argument(run: JobRun, path: String) -> Result<(), HandlerError> {
    let name = run.name;
    let reason = format!("the worker does not know the argument {path:?} of the job {name:?}");
    match run.jobs.0.backend {
        Backend::Broker(_) => postpone(&run.jobs, &run.delivery, &reason).await,
        // The fake has no newer worker.
        Backend::Fake(_) => Err(reason.into()),
    }
}

async fn postpone(jobs: &Jobs, delivery: &Delivery, reason: &str) -> Result<(), HandlerError> {
    let (queue, id) = (delivery.queue(), delivery.id());
    let detail = format!("queue {queue:?}, message {id}: {reason}");
    jobs.0.log.write("postponing an unknown job", detail);
    let delay = Duration::from_millis(UNKNOWN_DELAY_MS_MIN + random() % UNKNOWN_JITTER_MS);
    Ok(delivery.postpone(delay, reason).await?)
}
