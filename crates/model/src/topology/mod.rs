//! Topology requests, replies and errors.

pub mod args;
pub mod binding;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::VhostId;

/// The class of a topology error; each protocol maps it to its own code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopologyCode {
    /// Not permitted: AMQP 403.
    AccessRefused,
    /// Not found: AMQP 404.
    NotFound,
    /// Exclusive to another connection: AMQP 405.
    ResourceLocked,
    /// A precondition or equivalence check failed: AMQP 406.
    PreconditionFailed,
    /// An exchange of another type: AMQP 406.
    WrongType,
    /// Never allowed: AMQP 530.
    NotAllowed,
    /// Recognized but unsupported: AMQP 540.
    NotImplemented,
    /// A limit is reached: AMQP 506.
    ResourceError,
    /// The disk is full: AMQP 506.
    Storage,
    /// An internal error: AMQP 541.
    Internal,
    /// An invalid request: AMQP 503.
    CommandInvalid,
}

/// A failed topology request. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{text}")]
pub struct TopologyError {
    /// The error class.
    pub code: TopologyCode,
    /// RabbitMQ's reply text, without the code name prefix.
    pub text: String,
}

impl TopologyError {
    /// Creates an error.
    pub const fn new(code: TopologyCode, text: String) -> Self {
        Self { code, text }
    }
}

/// An exchange declaration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeSpec {
    /// The virtual host.
    pub vhost: VhostId,
    /// The exchange's name.
    pub name: String,
    /// The exchange type's name.
    pub kind: String,
    /// The exchange survives a restart.
    pub durable: bool,
    /// The exchange is deleted when its last outgoing binding is removed.
    pub auto_delete: bool,
    /// The exchange accepts messages only from other exchanges.
    pub internal: bool,
    /// Only check that the exchange exists.
    pub passive: bool,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
}

/// A binding's destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    /// A queue, by name.
    Queue(String),
    /// An exchange, by name.
    Exchange(String),
}

/// A binding to create or remove.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingSpec {
    /// The virtual host of both ends.
    pub vhost: VhostId,
    /// The source exchange.
    pub source: String,
    /// The destination.
    pub destination: Destination,
    /// The binding key.
    pub key: String,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
}

/// An AMQP or FireMQ queue declaration by the requesting connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclareQueue {
    /// The virtual host.
    pub vhost: VhostId,
    /// The queue's name; empty = generate one.
    pub name: String,
    /// The queue survives a restart.
    pub durable: bool,
    /// The queue belongs to this connection and is deleted with it.
    pub exclusive: bool,
    /// The queue is deleted when its last consumer ends.
    pub auto_delete: bool,
    /// Only check that the queue exists.
    pub passive: bool,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
    /// The user or API key whose quota a new queue counts against.
    pub creator: Option<crate::Subject>,
}

/// The reply to a queue declaration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeclaredQueue {
    /// The queue's name.
    pub name: String,
    /// Number of pending messages.
    pub messages: u64,
    /// The part of `messages` that waits for a due time. The encoding between nodes lacks it, so a
    /// gateway sends it beside the reply.
    #[serde(skip)]
    pub delayed: u64,
    /// Number of consumers.
    pub consumers: u32,
}

/// A virtual host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VhostInfo {
    /// The id.
    pub id: VhostId,
    /// The name.
    pub name: String,
}

/// An exchange type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExchangeKind {
    /// Routes to bindings whose key equals the routing key.
    #[default]
    Direct,
    /// Routes to all bindings.
    Fanout,
    /// Routes to bindings whose pattern matches the routing key.
    Topic,
    /// Routes to bindings whose arguments match the message's headers.
    Headers,
    /// Routes to one destination, chosen by a hash and the weights in the binding keys.
    ConsistentHash,
    /// Routes to one queue, chosen at random.
    LocalRandom,
    /// Routes as the type in its `x-delayed-type` argument. Every exchange honours `x-delay`.
    Delayed,
}

impl ExchangeKind {
    /// All types.
    pub const ALL: [Self; 7] = [
        Self::Direct,
        Self::Fanout,
        Self::Topic,
        Self::Headers,
        Self::ConsistentHash,
        Self::LocalRandom,
        Self::Delayed,
    ];

    /// The type's protocol name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Fanout => "fanout",
            Self::Topic => "topic",
            Self::Headers => "headers",
            Self::ConsistentHash => "x-consistent-hash",
            Self::LocalRandom => "x-local-random",
            Self::Delayed => "x-delayed-message",
        }
    }

    /// Parses a protocol name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// The type that an exchange with these arguments routes as, which is never `Delayed`.
    ///
    /// # Errors
    /// If a delayed exchange has no valid `x-delayed-type`.
    pub fn routes_as(self, args: &[u8]) -> Result<Self, TopologyError> {
        if self != Self::Delayed {
            return Ok(self);
        }
        let value = args::table(args)?.find(b"x-delayed-type").ok().flatten();
        let name = value.as_ref().map(args::display_value).unwrap_or_default();
        let kind = Self::from_name(&name).filter(|it| *it != Self::Delayed);
        kind.ok_or_else(|| {
            let text = format!(
                "an exchange of type 'x-delayed-message' needs the argument 'x-delayed-type' with \
                 another exchange type, such as direct or topic, not '{name}'"
            );
            TopologyError::new(TopologyCode::PreconditionFailed, text)
        })
    }
}

/// An entry of an exchange listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExchangeInfo {
    /// The name; empty for the default exchange.
    pub name: String,
    /// The exchange type.
    pub kind: ExchangeKind,
    /// The exchange survives a restart.
    pub durable: bool,
    /// The exchange is deleted with its last binding.
    pub auto_delete: bool,
    /// The exchange accepts messages only from other exchanges.
    pub internal: bool,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
    /// Number of outgoing bindings; 0 for the default exchange.
    pub bindings: u64,
    /// Number of watches ([`crate::WatchRequest::Start`]).
    pub watches: u64,
}

/// An entry of a binding listing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingInfo {
    /// The source exchange.
    pub source: String,
    /// The destination.
    pub destination: Destination,
    /// The binding key.
    pub key: String,
    /// An AMQP field table without its length prefix.
    pub args: Bytes,
}
