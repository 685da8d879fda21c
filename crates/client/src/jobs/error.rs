//! The errors of named jobs.

use std::error::Error;
use std::sync::Arc;

use super::queues::source_of;
use crate::management::ManagementError;
use crate::{ConnectError, PermanentError, RequestError, WorkerError};

/// Why a call of [`Jobs`](super::Jobs) or a [`JobWorker`](super::JobWorker) failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// An argument or an option is invalid, or the queue would ignore it; nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The queue is missing, and the client may not create it.
    #[error(
        "the queue {0:?} is missing, and creating it needs the grant admin; create {name:?} \
         with a key that has this grant",
        name = source_of(.0).unwrap_or(.0)
    )]
    QueueMissing(String),
    /// [`Jobs::close`](super::Jobs::close) was called.
    #[error("the client is closed")]
    Closed,
    /// No Fila connection could be opened. The next call tries again.
    #[error(transparent)]
    Connect(Arc<ConnectError>),
    /// A send failed.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// A request to the HTTP API failed.
    #[error(transparent)]
    Management(#[from] ManagementError),
    /// A worker has stopped.
    #[error(transparent)]
    Worker(#[from] WorkerError),
    /// The time of [`Jobs::wait`](super::Jobs::wait) or [`Jobs::result`](super::Jobs::result) has
    /// passed. The job continues.
    #[error("{0}")]
    WaitTimeout(String),
    /// The job has failed with this error, so it has no result.
    #[error("the job has failed: {0}")]
    Failed(String),
    /// The job was cancelled, so it has no result.
    #[error("the job was cancelled")]
    Cancelled,
    /// The job is unknown, or its result was not stored or does not fit the type.
    #[error("{0}")]
    NoResult(String),
    /// A cancellation has blocked the batch's name, so the broker has removed its jobs. A handler
    /// that returns this error is not retried.
    #[error("{0}")]
    BatchCancelled(#[source] PermanentError),
    /// A middleware has refused a send.
    #[error(transparent)]
    Middleware(Arc<dyn Error + Send + Sync>),
}

impl JobError {
    /// Whether repeating the call may succeed. Check [`outcome_unknown`](Self::outcome_unknown)
    /// before repeating a send without an idempotency key.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Connect(error) => error.retryable(),
            Self::Request(error) | Self::Worker(WorkerError::Subscribe(error)) => error.retryable(),
            Self::Management(error) => error.retryable(),
            Self::WaitTimeout(_) => true,
            Self::Invalid(_)
            | Self::QueueMissing(_)
            | Self::Closed
            | Self::Failed(_)
            | Self::Cancelled
            | Self::NoResult(_)
            | Self::BatchCancelled(_)
            | Self::Worker(_)
            | Self::Middleware(_) => false,
        }
    }

    /// Whether the failed request may have taken effect.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        matches!(self, Self::Request(it) if it.outcome_unknown())
            || matches!(self, Self::Management(it) if it.outcome_unknown())
    }

    /// Converts the error of a step before a request to the error of that request.
    pub(super) fn without_doubt(mut self) -> Self {
        if let Self::Management(error) = &mut self {
            error.clear_outcome_unknown();
        }
        self
    }

    pub(super) fn has_code(&self, code: &str) -> bool {
        matches!(self, Self::Management(it) if it.code() == Some(code))
    }

    pub(super) fn is_queue_not_found(&self) -> bool {
        if let Self::Request(RequestError::Rejected(it))
        | Self::Worker(WorkerError::Subscribe(RequestError::Rejected(it))) = self
        {
            return it.code == crate::ErrorCode::QueueNotFound;
        }
        self.has_code("queue_not_found")
    }
}
