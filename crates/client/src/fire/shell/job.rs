//! Pending requests and publishes: their content, reply channel and retry rules.

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::firemq::consume::Get;
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::topology::PurgeQueue;
use tanda_wire::firemq::topology::{DeclareExchange, DeclareQueue, DeleteExchange, DeleteQueue};
use tanda_wire::firemq::{Props, RawMap};
use tokio::sync::oneshot;

use super::protocol::FireMq;
use super::restore::Step;
use super::subscriber::Subscriber;
use crate::driver::{Handle, Permit, Response, SubscriptionId};
use crate::fire::Returned;
use crate::fire::core::declared::Declared;
use crate::fire::core::{Answer, Request};
use crate::fire::error::{Rejection, RequestError};
use crate::fire::message::{Message, Published, Unroutable};
use crate::fire::topology::{Binding, Exchange, Queue};

pub(crate) type PublishResult = Result<Published, RequestError>;
pub(crate) type CallResult = Result<Replied, RequestError>;

/// The reply to a request.
#[derive(Debug)]
pub(crate) struct Replied {
    pub(crate) answer: Answer,
    /// The connection it arrived on.
    pub(crate) generation: u64,
}

/// An encoded message, without its sequence number.
#[derive(Debug)]
pub(crate) struct Outgoing {
    exchange: Arc<str>,
    key: Arc<str>,
    if_unroutable: Unroutable,
    is_persistent: bool,
    is_resent: bool,
    props: Vec<u8>,
    headers: Vec<u8>,
    pub(crate) body: Bytes,
}

impl Outgoing {
    pub(crate) fn new(message: Message) -> Self {
        Self {
            props: message.encode_properties(),
            headers: message.encode_headers(),
            exchange: message.exchange,
            key: message.key,
            if_unroutable: message.if_unroutable.unwrap_or(Unroutable::Drop),
            is_persistent: !message.is_transient,
            is_resent: message.is_resent,
            body: message.body,
        }
    }

    /// The approximate size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.body.len() + self.headers.len() + self.props.len() + self.key.len()
    }

    /// Builds the frame header. On the default exchange the key is a queue name, which may have
    /// changed.
    pub(crate) fn to_wire<'a>(&'a self, declared: &'a Declared) -> Publish<'a> {
        let key = if self.exchange.is_empty() && declared.is_renamed() {
            declared.current(&self.key)
        } else {
            &self.key
        };
        Publish {
            seq: 0,
            exchange: &self.exchange,
            key,
            mandatory: self.if_unroutable != Unroutable::Drop,
            persistent: self.is_persistent,
            props: Props::from_checked(&self.props),
            headers: RawMap::from_checked(&self.headers),
        }
    }
}

/// A pending publish.
#[derive(Debug)]
pub(crate) struct PublishJob {
    pub(crate) message: Outgoing,
    /// `None` if no confirm is requested.
    pub(crate) reply: Option<oneshot::Sender<PublishResult>>,
    /// Whether it was ever handed to a connection.
    pub(crate) was_sent: bool,
    pub(crate) _permit: Permit,
}

impl PublishJob {
    /// Whether to resend it after a disconnect, at the risk of a duplicate.
    pub(crate) const fn is_repeatable(&self) -> bool {
        self.message.is_resent
    }

    /// Reports a confirm, which follows the return of an unroutable message.
    pub(crate) fn confirm(self, returned: Option<Box<Returned>>) {
        let result = match returned {
            None => Ok(Published::Taken),
            Some(it) if self.message.if_unroutable == Unroutable::Fail => {
                let key = &self.message.key;
                let text = format!("the queue {key:?} does not exist; declare it first");
                Err(RequestError::Refused(Rejection::new(it.code, text)))
            }
            Some(it) => Ok(Published::Returned(it)),
        };
        self.finish(result);
    }

    /// Reports the outcome if the caller is still waiting.
    pub(crate) fn finish(self, result: PublishResult) {
        if let Some(reply) = self.reply {
            drop(reply.send(result));
        }
    }
}

/// A request, using the application's queue names.
#[derive(Debug)]
pub(crate) enum Call {
    DeclareExchange(Exchange),
    /// A passive declare.
    CheckExchange(String),
    DeleteExchange {
        name: String,
        if_unused: bool,
    },
    DeclareQueue(Queue),
    /// A passive declare.
    CheckQueue(String),
    DeleteQueue {
        name: String,
        if_unused: bool,
        if_empty: bool,
    },
    Purge(String),
    Bind(Binding),
    Unbind(Binding),
    Subscribe(Subscriber),
    Get {
        queue: String,
        no_ack: bool,
    },
}

impl Call {
    /// Sends the request and waits for the reply.
    pub(crate) async fn send(self, handle: &Handle<FireMq>) -> CallResult {
        // The cost is nominal, since requests are small.
        let permit = handle.permit(1).await;
        let (reply, response) = Response::channel();
        handle.submit(Job::Call(Box::new(CallJob {
            call: self,
            reply,
            was_sent: false,
            _permit: permit,
        })))?;
        response.await
    }

    /// Whether success adds an entry to the recorded topology.
    pub(crate) const fn declares(&self) -> bool {
        matches!(
            self,
            Self::DeclareExchange(_) | Self::DeclareQueue(_) | Self::Bind(_)
        )
    }

    /// Whether the request is idempotent.
    pub(super) fn is_repeatable(&self) -> bool {
        match self {
            Self::DeclareExchange(_)
            | Self::CheckExchange(_)
            | Self::CheckQueue(_)
            | Self::Bind(_)
            // A subscription ends with its connection, so the first attempt leaves nothing behind.
            | Self::Subscribe(_) => true,
            // Retrying would leak the first server-named queue, unless it is exclusive.
            Self::DeclareQueue(queue) => !queue.name().is_empty() || queue.is_exclusive(),
            Self::DeleteExchange { .. }
            | Self::DeleteQueue { .. }
            | Self::Purge(_)
            | Self::Unbind(_)
            | Self::Get { .. } => false,
        }
    }

    /// Passes the request to `send`, using current queue names.
    pub(crate) fn with_request<R>(
        &self,
        declared: &Declared,
        send: impl FnOnce(&Request<'_>) -> R,
    ) -> R {
        let arguments = self.encode_arguments();
        let current = |name| declared.current(name);
        send(&match self {
            Self::DeclareExchange(exchange) => {
                Request::DeclareExchange(exchange.to_wire(&arguments))
            }
            Self::CheckExchange(name) => Request::DeclareExchange(DeclareExchange {
                name,
                passive: true,
                ..DeclareExchange::default()
            }),
            Self::DeleteExchange { name, if_unused } => Request::DeleteExchange(DeleteExchange {
                name,
                if_unused: *if_unused,
                ..DeleteExchange::default()
            }),
            Self::DeclareQueue(queue) => Request::DeclareQueue(queue.to_wire(&arguments)),
            Self::CheckQueue(name) => Request::DeclareQueue(DeclareQueue {
                name: declared.current(name),
                passive: true,
                ..DeclareQueue::default()
            }),
            Self::DeleteQueue {
                name,
                if_unused,
                if_empty,
            } => Request::DeleteQueue(DeleteQueue {
                name: declared.current(name),
                if_unused: *if_unused,
                if_empty: *if_empty,
                ..DeleteQueue::default()
            }),
            Self::Purge(name) => Request::PurgeQueue(PurgeQueue {
                name: declared.current(name),
                ..PurgeQueue::default()
            }),
            Self::Bind(binding) => Request::Bind(binding.to_wire(&arguments, current)),
            Self::Unbind(binding) => Request::Unbind(binding.to_wire_unbind(&arguments, current)),
            Self::Subscribe(new) => new.to_request(declared),
            Self::Get { queue, no_ack } => Request::Get(Get {
                queue: declared.current(queue),
                no_ack: *no_ack,
                ..Get::default()
            }),
        })
    }

    fn encode_arguments(&self) -> Vec<u8> {
        match self {
            Self::DeclareExchange(exchange) => exchange.encode_arguments(),
            Self::DeclareQueue(queue) => queue.encode_arguments(),
            Self::Bind(binding) | Self::Unbind(binding) => binding.encode_arguments(),
            Self::CheckExchange(_)
            | Self::DeleteExchange { .. }
            | Self::CheckQueue(_)
            | Self::DeleteQueue { .. }
            | Self::Purge(_)
            | Self::Subscribe(_)
            | Self::Get { .. } => Vec::new(),
        }
    }
}

/// A pending request.
#[derive(Debug)]
pub(crate) struct CallJob {
    pub(crate) call: Call,
    pub(crate) reply: oneshot::Sender<CallResult>,
    /// Whether it was ever handed to a connection.
    pub(crate) was_sent: bool,
    pub(crate) _permit: Permit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SettleKind {
    Ack,
    Nack { requeue: bool },
}

/// A settlement. The server does not answer it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Settling {
    /// The connection the tag belongs to.
    pub(crate) generation: u64,
    pub(crate) tag: u64,
    pub(crate) multiple: bool,
    pub(crate) kind: SettleKind,
}

/// Work waiting to be sent.
#[derive(Debug)]
pub(crate) enum Job {
    Publish(Box<PublishJob>),
    Call(Box<CallJob>),
    Settle(Settling),
    /// Grants due credit to a subscription. Queued behind the settlements that freed it.
    Credit(SubscriptionId),
}

/// The context of a pending request or publish.
#[derive(Debug)]
pub(crate) enum InFlight {
    Publish(Box<PublishJob>),
    Call(Box<CallJob>),
    Unsubscribe(SubscriptionId),
    /// A recovery step and the number of earlier attempts.
    Restore(Step, u32),
}
