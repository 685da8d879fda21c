//! Pending requests: their content, reply channel and retry rules.

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::settle::AckBatch;
use tanda_wire::fila::{EncodeError, Opcode};
use tokio::sync::oneshot;

use super::gather::write_body;
use super::resume::Resume;
use super::retry::Retry;
use super::send_order::{Position, SendOrder};
use super::subscriber::Subscriber;
use super::subscribers::Subscribers;
use super::subscription_errors::resubscribe_error;
use crate::driver::{Permit, SubscriptionId};
use crate::error::RequestError;
use crate::lease::Lease;
use crate::message_id::MessageId;
use crate::producer::Receipt;
use crate::settle::{ItemValue, encode_acks, to_wire};

/// The result of one message.
pub(crate) type SendResult = Result<Receipt, RequestError>;
/// The result of one settlement: the new lease expiry for an extension, otherwise 0.
pub(crate) type SettleResult = Result<u64, RequestError>;
/// The response body of an unbatched request.
pub(crate) type CallResult = Result<Bytes, RequestError>;

/// The reply channel for some items of a frame.
#[derive(Debug)]
pub(crate) enum Responder<T> {
    /// One item.
    One(oneshot::Sender<Result<T, RequestError>>),
    /// Several items; a failure of the entire request is a single error.
    Many(oneshot::Sender<Result<Vec<Result<T, RequestError>>, RequestError>>),
}

impl<T> Responder<T> {
    /// Reports an error if the caller is still waiting.
    pub(crate) fn fail(self, error: RequestError) {
        match self {
            Self::One(reply) => drop(reply.send(Err(error))),
            Self::Many(reply) => drop(reply.send(Err(error))),
        }
    }
}

/// Messages for one `Enqueue`, possibly batched with other jobs.
#[derive(Debug)]
pub(crate) struct EnqueueJob {
    /// A complete `Enqueue` body: a `u32` count and the messages.
    pub(crate) body: Bytes,
    pub(crate) count: usize,
    pub(crate) reply: Responder<Receipt>,
    pub(crate) retry: Retry,
    /// Safe to retry.
    pub(crate) is_repeatable: bool,
    /// Whether it may share a frame.
    pub(crate) gathers: bool,
    pub(crate) position: Position,
    pub(crate) _permit: Permit,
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
    /// The lease of each item; empty if the caller named the messages by ID.
    pub(crate) leases: Vec<Arc<Lease>>,
    /// The result or progress of a single item.
    pub(crate) value: Option<ItemValue>,
    pub(crate) reply: Responder<u64>,
    pub(crate) retry: Retry,
    pub(crate) _permit: Permit,
}

impl SettleJob {
    /// Withdraws the items whose lease has ended, and returns whether any item is left.
    pub(super) fn retain_held(&mut self, resume: Resume) -> bool {
        let permits = |lease: &Arc<Lease>| lease.permits(self.kind, resume);
        if self.leases.iter().all(permits) {
            return true;
        }
        // Only acks have several items.
        if self.kind != SettleKind::Ack || !self.leases.iter().any(permits) {
            return false;
        }
        // No message has the nil ID, so the broker answers `MessageNotFound` in the item's place.
        let items = AckBatch::decode_header(&self.body).into_iter().flatten();
        let items = items.flatten().zip(&self.leases).map(|(item, lease)| {
            let id = if permits(lease) {
                item.message_id
            } else {
                [0; 16]
            };
            (item.queue, MessageId::from_bytes(id))
        });
        encode_acks(items).map(|acks| self.body = acks.body).is_ok()
    }

    /// Appends the name of each item's delivery; an empty name if the caller gave only an ID.
    fn write_names(&self, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        (0..self.count).try_for_each(|index| {
            let name = self.leases.get(index).map(|it| it.name());
            name.unwrap_or_default().write(out)
        })
    }

    fn write_values(&self, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        (0..self.count).try_for_each(|_| to_wire(self.value.as_ref()).write(out))
    }
}

/// A request with a frame of its own.
#[derive(Debug)]
pub(crate) struct CallJob {
    pub(crate) opcode: Opcode,
    pub(crate) body: Bytes,
    pub(crate) reply: oneshot::Sender<CallResult>,
    pub(crate) retry: Retry,
    /// Read-only, and so safe to retry.
    pub(crate) is_repeatable: bool,
    pub(crate) _permit: Permit,
}

/// A subscription to be opened for the first time.
#[derive(Debug)]
pub(crate) struct SubscribeJob {
    pub(crate) new: Subscriber,
    pub(crate) reply: oneshot::Sender<Result<(), RequestError>>,
    pub(crate) retry: Retry,
}

/// Work waiting to be sent.
#[derive(Debug)]
pub(crate) enum Job {
    Enqueue(EnqueueJob),
    Settle(SettleJob),
    Call(CallJob),
    Subscribe(Box<SubscribeJob>),
    /// Opens a subscription of an earlier connection again.
    Resubscribe(SubscriptionId, Retry),
}

/// The jobs sent in one frame; the context of its request.
#[derive(Debug)]
pub(crate) enum InFlight {
    Enqueue(Vec<EnqueueJob>),
    Settle(Vec<SettleJob>),
    Call(CallJob),
    Subscribe(Box<SubscribeJob>),
    Resubscribe(SubscriptionId, Retry),
    /// A `Ping`, whose answer follows the subscription's last delivery.
    Drain(SubscriptionId),
    /// Like `Drain`, but the subscription continues at this leader.
    Move(SubscriptionId, Arc<str>),
}

impl InFlight {
    /// Appends the request's body, unless it is that of a `Consume`.
    pub(super) fn write(&self, resume: Resume, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        match self {
            Self::Enqueue(jobs) => write_body(jobs, out),
            Self::Settle(jobs) => {
                write_body(jobs, out);
                if resume != Resume::Off {
                    jobs.iter().try_for_each(|it| it.write_names(out))?;
                    if jobs.iter().any(|it| it.value.is_some()) {
                        jobs.iter().try_for_each(|it| it.write_values(out))?;
                    }
                }
            }
            Self::Call(job) => out.extend_from_slice(&job.body),
            Self::Subscribe(_) | Self::Resubscribe(..) | Self::Drain(_) | Self::Move(..) => {}
        }
        Ok(())
    }

    pub(crate) fn into_jobs(self) -> Vec<Job> {
        match self {
            Self::Enqueue(jobs) => jobs.into_iter().map(Job::Enqueue).collect(),
            Self::Settle(jobs) => jobs.into_iter().map(Job::Settle).collect(),
            Self::Call(job) => vec![Job::Call(job)],
            Self::Subscribe(job) => vec![Job::Subscribe(job)],
            Self::Resubscribe(id, retry) => vec![Job::Resubscribe(id, retry)],
            Self::Drain(_) | Self::Move(..) => Vec::new(),
        }
    }
}

impl Job {
    pub(crate) fn retry(&mut self) -> &mut Retry {
        match self {
            Self::Enqueue(job) => &mut job.retry,
            Self::Settle(job) => &mut job.retry,
            Self::Call(job) => &mut job.retry,
            Self::Subscribe(job) => &mut job.retry,
            Self::Resubscribe(_, retry) => retry,
        }
    }

    /// Reports a failure to the job's caller, if it is still waiting.
    pub(super) fn fail(self, error: &RequestError, order: &mut SendOrder, all: &mut Subscribers) {
        match self {
            Self::Enqueue(job) => order.fail(job, error),
            Self::Settle(job) => job.reply.fail(job.retry.final_error(error)),
            Self::Call(job) => drop(job.reply.send(Err(error.clone()))),
            Self::Subscribe(job) => {
                all.opening.remove(&job.new.feed.id);
                drop(job.reply.send(Err(error.clone())));
            }
            Self::Resubscribe(id, _) => all.end(id, resubscribe_error(error)),
        }
    }

    /// Notes that an attempt may have taken effect, and returns whether to send the job again.
    pub(crate) const fn repeats_after_unknown_outcome(&mut self) -> bool {
        if let Self::Enqueue(EnqueueJob { retry, .. }) | Self::Settle(SettleJob { retry, .. }) =
            self
        {
            retry.may_have_run = true;
        }
        self.is_repeatable()
    }

    /// Whether to resend the job if its response was lost.
    const fn is_repeatable(&self) -> bool {
        match self {
            Self::Enqueue(job) => job.is_repeatable,
            // Leases outlive connections.
            Self::Settle(_) => true,
            Self::Call(job) => job.is_repeatable,
            // A subscription ends with its connection, so the first attempt leaves nothing behind.
            Self::Subscribe(_) => true,
            // `on_connected` resubscribes everything.
            Self::Resubscribe(..) => false,
        }
    }
}
