//! Pending requests: their content, reply channel and retry rules.

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::fila::{ErrorCode, Opcode};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::subscriptions::{NewSubscription, SlotId};
use crate::error::{Rejection, RequestError};
use crate::policy::OverloadRetry;
use crate::producer::Receipt;

/// The result of one message.
pub(crate) type SendResult = Result<Receipt, RequestError>;
/// The result of one settlement: the new lease expiry for an extension, otherwise 0.
pub(crate) type SettleResult = Result<u64, RequestError>;
/// The response body of an unbatched request.
pub(crate) type CallResult = Result<Bytes, RequestError>;

/// The reply channel for some items of a frame.
#[derive(Debug)]
pub(crate) enum Reply<T> {
    /// One item.
    One(oneshot::Sender<Result<T, RequestError>>),
    /// Several items; a failure of the entire request is a single error.
    Many(oneshot::Sender<Result<Vec<Result<T, RequestError>>, RequestError>>),
}

impl<T> Reply<T> {
    /// Reports an error if the caller is still waiting.
    pub(crate) fn fail(self, error: RequestError) {
        match self {
            Self::One(reply) => drop(reply.send(Err(error))),
            Self::Many(reply) => drop(reply.send(Err(error))),
        }
    }
}

/// The overload retry state of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Overload {
    policy: OverloadRetry,
    tries: u32,
}

impl Overload {
    pub(crate) const fn new(policy: OverloadRetry) -> Self {
        Self { policy, tries: 0 }
    }

    /// The delay before the next retry; `None` if the request must fail.
    fn next_delay_ms(&mut self, rejection: &Rejection) -> Option<u64> {
        if rejection.code != ErrorCode::ChannelFull {
            return None;
        }
        let delay_ms = self
            .policy
            .delay_ms(self.tries, rejection.retry_after_ms())?;
        self.tries += 1;
        Some(delay_ms)
    }
}

/// Messages for one `Enqueue`, possibly batched with other jobs.
#[derive(Debug)]
pub(crate) struct EnqueueJob {
    /// A complete `Enqueue` body: a `u32` count and the messages.
    pub(crate) body: Bytes,
    pub(crate) count: usize,
    pub(crate) reply: Reply<Receipt>,
    pub(crate) overload: Overload,
    /// Safe to retry.
    pub(crate) is_repeatable: bool,
    /// Whether it may share a frame.
    pub(crate) gathers: bool,
    /// Released on completion.
    pub(crate) _permit: OwnedSemaphorePermit,
}

/// Each kind of settlement uses its own frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SettleKind {
    Ack,
    Nack,
    Extend,
}

impl SettleKind {
    pub(crate) const fn opcode(self) -> Opcode {
        match self {
            Self::Ack => Opcode::Ack,
            Self::Nack => Opcode::Nack,
            Self::Extend => Opcode::ExtendLease,
        }
    }
}

/// Settlements for one frame, possibly batched with other jobs.
#[derive(Debug)]
pub(crate) struct SettleJob {
    pub(crate) kind: SettleKind,
    /// A complete body: a `u32` count and the items.
    pub(crate) body: Bytes,
    pub(crate) count: usize,
    pub(crate) reply: Reply<u64>,
    pub(crate) overload: Overload,
    /// Released on completion.
    pub(crate) _permit: OwnedSemaphorePermit,
}

/// A request with a frame of its own.
#[derive(Debug)]
pub(crate) struct CallJob {
    pub(crate) opcode: Opcode,
    pub(crate) body: Bytes,
    pub(crate) reply: oneshot::Sender<CallResult>,
    pub(crate) overload: Overload,
    /// Read-only, and so safe to retry.
    pub(crate) is_repeatable: bool,
    /// Released on completion.
    pub(crate) _permit: OwnedSemaphorePermit,
}

/// A subscription to be opened for the first time.
#[derive(Debug)]
pub(crate) struct SubscribeJob {
    pub(crate) new: NewSubscription,
    pub(crate) reply: oneshot::Sender<Result<(), RequestError>>,
    pub(crate) overload: Overload,
}

/// Work waiting to be sent.
#[derive(Debug)]
pub(crate) enum Job {
    Enqueue(EnqueueJob),
    Settle(SettleJob),
    Call(CallJob),
    Subscribe(Box<SubscribeJob>),
    /// Opens a subscription of an earlier connection again.
    Resubscribe(SlotId, Overload),
}

/// The jobs sent in one frame; the context of its request.
#[derive(Debug)]
pub(crate) enum Group {
    Enqueue(Vec<EnqueueJob>),
    Settle(Vec<SettleJob>),
    Call(CallJob),
    Subscribe(Box<SubscribeJob>),
    Resubscribe(SlotId, Overload),
}

impl Group {
    pub(crate) fn into_jobs(self) -> Vec<Job> {
        match self {
            Self::Enqueue(jobs) => jobs.into_iter().map(Job::Enqueue).collect(),
            Self::Settle(jobs) => jobs.into_iter().map(Job::Settle).collect(),
            Self::Call(job) => vec![Job::Call(job)],
            Self::Subscribe(job) => vec![Job::Subscribe(job)],
            Self::Resubscribe(slot, overload) => vec![Job::Resubscribe(slot, overload)],
        }
    }
}

impl Job {
    /// The delay before retrying after this rejection; `None` if the job must fail.
    pub(crate) fn retry_delay_ms(&mut self, rejection: &Rejection) -> Option<u64> {
        let overload = match self {
            Self::Enqueue(job) => &mut job.overload,
            Self::Settle(job) => &mut job.overload,
            Self::Call(job) => &mut job.overload,
            Self::Subscribe(job) => &mut job.overload,
            Self::Resubscribe(_, overload) => overload,
        };
        overload.next_delay_ms(rejection)
    }

    /// Whether to resend the job if its response was lost in a disconnect.
    pub(crate) const fn is_repeatable(&self) -> bool {
        match self {
            Self::Enqueue(job) => job.is_repeatable,
            // A repeated ack would fail with MessageNotFound if the first one succeeded.
            Self::Settle(_) => false,
            Self::Call(job) => job.is_repeatable,
            // A subscription ends with its connection, so the first attempt leaves nothing behind.
            Self::Subscribe(_) => true,
            // `attach` resubscribes everything.
            Self::Resubscribe(..) => false,
        }
    }
}

/// The reason a connection was lost or could not be opened.
#[derive(Debug, Clone)]
pub(crate) struct Loss {
    pub(crate) reason: Arc<str>,
}

impl Loss {
    pub(crate) fn new(reason: impl Into<Arc<str>>) -> Self {
        Self {
            reason: reason.into(),
        }
    }

    pub(crate) fn error(&self, outcome_unknown: bool) -> RequestError {
        RequestError::lost(outcome_unknown, &self.reason)
    }
}
