//! Continues a job with parts and a final job, in the steps of docs/reference/reports.md.

use futures_util::future::join_all;
use hyper::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tanda_api::report::{self as api, ContinuationSpec};

use super::batch::{final_job, final_settings};
use super::broker::Broker;
use super::client::Backend;
use super::many::WINDOW_JOBS;
use super::message::{BATCH_HEADER, TRACK_HEADER};
use super::middleware::prepare;
use super::{JobError, JobMessage, JobRun, Jobs, NewJob};
use crate::management::{Management, ManagementError};
use crate::{Delivery, HandlerError, PermanentError};

/// What a handler of [`JobWorker::handle_parent`](super::JobWorker::handle_parent) returns: the
/// result of [`JobRun::continue_with`], or of [`complete`](Self::complete).
///
/// The worker stores the parts and the final job before it acknowledges the job. An invalid
/// continuation dead-letters the job, and any other failure fails the attempt.
#[derive(Debug)]
#[must_use = "return it from the handler"]
pub struct Continuation<R = ()>(Result<Box<Parts>, R>);

#[derive(Debug)]
pub(super) struct Parts {
    parts: Vec<NewJob>,
    then: NewJob,
}

/// The messages of a continuation after the middleware.
pub(super) struct Prepared {
    /// The queue of the parts.
    pub(super) queue: String,
    parts: Vec<JobMessage>,
    pub(super) then: JobMessage,
}

impl<R> Continuation<R> {
    /// Completes the job with a result, and without parts.
    pub const fn complete(result: R) -> Self {
        Self(Err(result))
    }

    pub(super) fn with_parts(parts: Vec<NewJob>, then: NewJob) -> Self {
        Self(Ok(Box::new(Parts { parts, then })))
    }

    /// Returns `None` after passing a result to the job.
    pub(super) fn into_parts(self, job: &JobRun) -> Option<Box<Parts>>
    where
        R: Serialize + DeserializeOwned,
    {
        self.0.map_err(|result| job.set_result(&result)).ok()
    }
}

impl Parts {
    pub(super) async fn store(self, parent: &JobRun) -> Result<(), HandlerError> {
        let prepared = self.prepare(parent).await?;
        let stored = match &parent.jobs.0.backend {
            Backend::Broker(broker) => Box::pin(prepared.send(broker, &parent.delivery)).await,
            Backend::Fake(recorder) => {
                recorder.change(|it| it.continue_job(parent.delivery.id(), prepared))
            }
        };
        stored.map_err(|error| {
            let is_invalid = matches!(
                error,
                JobError::Management(ManagementError::Rejected { status: 400, .. })
            );
            if is_invalid || error.has_code("continuation_conflict") {
                return PermanentError::new(error).into();
            }
            error.into()
        })
    }

    /// Runs before any request, so that an invalid part leaves nothing behind.
    async fn prepare(self, parent: &JobRun) -> Result<Prepared, HandlerError> {
        let then = adopt(parent, self.then.deferred_message("final job")).await?;
        let mut parts = Vec::with_capacity(self.parts.len());
        for part in self.parts {
            parts.push(adopt(parent, part.part_message()).await?);
        }
        let queue = parts.first().unwrap_or(&then).queue.clone();
        if let Some(other) = parts.iter().find(|it| it.queue != queue) {
            return Err(Box::new(PermanentError::new(format_args!(
                "the parts are in the queues {queue:?} and {:?}; put them all in one queue",
                other.queue
            ))));
        }
        Ok(Prepared { queue, parts, then })
    }
}

/// Passes a message through the middleware, and gives it the parent's tenant.
async fn adopt(
    parent: &JobRun,
    message: Result<JobMessage, JobError>,
) -> Result<JobMessage, HandlerError> {
    let message = message.map_err(PermanentError::new)?;
    let mut message = prepare(&parent.jobs, message).await?;
    let (own, tenant) = (&message.fairness_key, parent.tenant());
    if !own.is_empty() && own != tenant {
        return Err(Box::new(PermanentError::new(format_args!(
            "the job {:?} has the tenant {own:?}, but a continuation keeps its parent's tenant \
             {tenant:?}; remove that option",
            message.name()
        ))));
    }
    tenant.clone_into(&mut message.fairness_key);
    message.rescope_keys();
    Ok(message)
}

impl Prepared {
    /// Gives the parts the batch's name, and keys that every attempt repeats.
    pub(super) fn take_parts(&mut self, batch: &str) -> Vec<JobMessage> {
        for (index, part) in self.parts.iter_mut().enumerate() {
            let key = format!("{batch}:{index}");
            part.headers
                .insert(BATCH_HEADER.to_owned(), batch.to_owned());
            part.headers.insert(TRACK_HEADER.to_owned(), key.clone());
            part.idempotency_key = Some(key);
        }
        std::mem::take(&mut self.parts)
    }

    async fn send(mut self, broker: &Broker, parent: &Delivery) -> Result<(), JobError> {
        // Every definition must be known before the first queue is created.
        let is_unique = self.parts.iter().any(JobMessage::is_unique);
        let queue = broker.queues.get(&self.queue, is_unique);
        let settings = final_settings(broker, &self.then).await?;
        settings.require_reports("continuations")?;
        let spec = ContinuationSpec {
            queue: self.queue.clone(),
            parts: u32::try_from(self.parts.len()).unwrap_or(u32::MAX),
            then: final_job(&self.then, &settings)?.0,
        };
        queue.create_if_missing(|| queue.current_settings()).await?;
        let link = post(broker, parent, "continuation", &spec).await?;
        if link.closed {
            return Ok(());
        }
        for window in self.take_parts(&link.batch).chunks(WINDOW_JOBS) {
            let sent = join_all(window.iter().map(|it| broker.send(it))).await;
            sent.into_iter().try_for_each(|it| it.map(drop))?;
        }
        post(broker, parent, "continuation/close", &spec)
            .await
            .map(drop)
    }
}

/// Whether an earlier attempt of a redelivered parent has stored its whole continuation.
pub(super) async fn is_continued(jobs: &Jobs, parent: &Delivery) -> Result<bool, JobError> {
    let route = leased_route(parent, "continuation");
    let link: api::Continuation = jobs.broker()?.hosts.get(parent.queue(), &route).await?;
    Ok(link.closed)
}

/// A route below the delivery's queue, with a query that names its lease.
pub(super) fn leased_route(delivery: &Delivery, action: &str) -> String {
    let (id, attempt, redrives) = (delivery.id(), delivery.attempt(), delivery.redrives());
    format!("messages/{id}/{action}?attempt={attempt}&redrives={redrives}")
}

async fn post(
    broker: &Broker,
    parent: &Delivery,
    action: &str,
    spec: &ContinuationSpec,
) -> Result<api::Continuation, JobError> {
    let route = &leased_route(parent, action);
    let request = |host: Management| async move {
        let path = host.path(parent.queue(), route)?;
        host.http.call(Method::POST, &path, Some(json!(spec))).await
    };
    broker.hosts.change(request).await
}
