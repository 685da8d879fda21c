//! Code that wraps every send and every run.

use std::fmt;
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;

use super::client::Backend;
use super::dispatch::Handler;
use super::{JobError, JobMessage, JobRun, Jobs};
use crate::{HandlerError, MessageId, Receipt};

/// Wraps sends and runs, on the sender's or the handler's task. Both methods are optional.
///
/// To pass a value to the handler, run `next` in the scope of a [`tokio::task_local`]. A panic, a
/// timeout or a cancellation drops the future of `run`.
///
/// ```
/// use tanda_client::HandlerError;
/// use tanda_client::jobs::{JobRun, Middleware, NextRun};
///
/// struct ReportFailures;
///
/// impl Middleware for ReportFailures {
///     async fn run(&self, job: &JobRun, next: NextRun<'_>) -> Result<(), HandlerError> {
///         let result = next.run().await;
///         result.inspect_err(|error| eprintln!("{} failed: {error}", job.name()))
///     }
/// }
/// ```
pub trait Middleware: Send + Sync + 'static {
    /// Wraps a send, and may change its message, including the tenant in `fairness_key`.
    ///
    /// For [`Jobs::prepare`], a schedule, a final job or a continuation's part, `next` sends
    /// nothing, and returns a receipt whose ID is all zeros. A schedule takes only the tenant from
    /// the changed message.
    fn send(
        &self,
        message: JobMessage,
        next: NextSend<'_>,
    ) -> impl Future<Output = Result<Receipt, JobError>> + Send {
        next.send(message)
    }

    /// Wraps the decoding of the arguments, the handler and the storing of its continuation. Its
    /// result settles the job.
    fn run(
        &self,
        _job: &JobRun,
        next: NextRun<'_>,
    ) -> impl Future<Output = Result<(), HandlerError>> + Send {
        next.run()
    }
}

/// The result of [`NextSend::send`] for a message that is only prepared.
pub(super) const UNSENT: Receipt = Receipt {
    id: MessageId::from_bytes([0; 16]),
    duplicate: false,
};

/// Sees a message after all middleware, and can refuse it.
pub(super) type Inspect<'a> = &'a (dyn Fn(&JobMessage) -> Result<(), JobError> + Sync);

/// The remaining middleware and the send.
pub struct NextSend<'a> {
    rest: &'a [Arc<dyn DynMiddleware>],
    /// Absent if the message is only prepared.
    backend: Option<&'a Backend>,
    /// A tenant that the middleware cannot change, unless it is empty.
    kept_tenant: &'a str,
    inspect: Inspect<'a>,
}

impl<'a> NextSend<'a> {
    pub(super) fn new(jobs: &'a Jobs, inspect: Inspect<'a>) -> Self {
        Self {
            rest: &jobs.0.middleware,
            backend: Some(&jobs.0.backend),
            kept_tenant: "",
            inspect,
        }
    }

    pub(super) const fn keep_tenant(mut self, tenant: &'a str) -> Self {
        self.kept_tenant = tenant;
        self
    }

    /// Continues the send.
    ///
    /// # Errors
    /// Returns the error of the next middleware, or of the send.
    pub async fn send(self, mut message: JobMessage) -> Result<Receipt, JobError> {
        if let Some((first, rest)) = self.rest.split_first() {
            return first.send(message, Self { rest, ..self }).await;
        }
        if !self.kept_tenant.is_empty() {
            self.kept_tenant.clone_into(&mut message.fairness_key);
        }
        message.rescope_keys();
        (self.inspect)(&message)?;
        match self.backend {
            Some(Backend::Broker(broker)) => Box::pin(broker.send(&message)).await,
            Some(Backend::Fake(recorder)) => Ok(recorder.change(|it| it.record(message))),
            None => Ok(UNSENT),
        }
    }
}

/// Returns the message as the middleware leaves it, without sending it.
pub(super) async fn prepare(jobs: &Jobs, message: JobMessage) -> Result<JobMessage, JobError> {
    let name = message.name().to_owned();
    let prepared = OnceLock::new();
    let inspect = |message: &JobMessage| {
        prepared.get_or_init(|| message.clone());
        Ok(())
    };
    let mut next = NextSend::new(jobs, &inspect);
    next.backend = None;
    next.send(message).await?;
    prepared.into_inner().ok_or_else(|| {
        JobError::Invalid(format!(
            "a middleware has dropped the job {name:?}; let it call `next` or return an error"
        ))
    })
}

/// The remaining middleware and the handler.
pub struct NextRun<'a> {
    rest: &'a [Arc<dyn DynMiddleware>],
    job: &'a JobRun,
    handler: &'a Handler,
}

impl<'a> NextRun<'a> {
    pub(super) fn new(job: &'a JobRun, handler: &'a Handler) -> Self {
        let rest = &job.jobs.0.middleware;
        Self { rest, job, handler }
    }

    /// Continues the run.
    ///
    /// # Errors
    /// Returns the error of the next middleware, or of the handler.
    pub async fn run(self) -> Result<(), HandlerError> {
        match self.rest.split_first() {
            Some((first, rest)) => first.run(self.job, Self { rest, ..self }).await,
            None => (self.handler.call)(self.job.clone())?.await,
        }
    }
}

impl fmt::Debug for NextSend<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NextSend").finish_non_exhaustive()
    }
}

impl fmt::Debug for NextRun<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NextRun").finish_non_exhaustive()
    }
}

pub(super) type Chain = Vec<Arc<dyn DynMiddleware>>;

/// [`Middleware`] with boxed futures, because a trait object cannot return `impl Future`.
pub(super) trait DynMiddleware: Send + Sync {
    fn send<'a>(
        &'a self,
        message: JobMessage,
        next: NextSend<'a>,
    ) -> BoxFuture<'a, Result<Receipt, JobError>>;

    fn run<'a>(
        &'a self,
        job: &'a JobRun,
        next: NextRun<'a>,
    ) -> BoxFuture<'a, Result<(), HandlerError>>;
}

impl<M: Middleware> DynMiddleware for M {
    fn send<'a>(
        &'a self,
        message: JobMessage,
        next: NextSend<'a>,
    ) -> BoxFuture<'a, Result<Receipt, JobError>> {
        Box::pin(Middleware::send(self, message, next))
    }

    fn run<'a>(
        &'a self,
        job: &'a JobRun,
        next: NextRun<'a>,
    ) -> BoxFuture<'a, Result<(), HandlerError>> {
        Box::pin(Middleware::run(self, job, next))
    }
}
