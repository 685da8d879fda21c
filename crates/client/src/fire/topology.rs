//! Definitions of exchanges, queues and bindings.

use tanda_wire::firemq::RawMap;
use tanda_wire::firemq::topology::{Bind, DeclareExchange, DeclareQueue, Unbind};

use super::fields::Fields;

/// How an exchange routes messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExchangeKind {
    /// The routing key equals the binding key.
    Direct,
    /// Every binding matches.
    Fanout,
    /// The routing key matches the words of the binding key, in which `*` is one word and `#` any
    /// number of them.
    Topic,
    /// The message's headers match the binding's arguments.
    Headers,
}

impl ExchangeKind {
    /// All exchange kinds.
    pub const ALL: &'static [Self] = &[Self::Direct, Self::Fanout, Self::Topic, Self::Headers];

    /// The name used in the protocol.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Fanout => "fanout",
            Self::Topic => "topic",
            Self::Headers => "headers",
        }
    }
}

/// An exchange to declare.
///
/// ```
/// use tanda_client::fire::{Exchange, ExchangeKind};
///
/// let events = Exchange::new("events", ExchangeKind::Topic);
/// assert_eq!(events.name(), "events");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exchange {
    name: String,
    kind: String,
    /// `None` creates it durable, and also accepts a transient one.
    is_durable: Option<bool>,
    is_auto_delete: bool,
    is_internal: bool,
    arguments: Fields,
}

impl Exchange {
    /// Defines an exchange. Names starting with `amq.` are reserved.
    pub fn new(name: impl Into<String>, kind: ExchangeKind) -> Self {
        Self::with_type(name, kind.name())
    }

    /// Like [`Self::new`], for a type outside FireMQ's standard ones, such as `x-consistent-hash`.
    pub fn with_type(name: impl Into<String>, kind: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            kind: kind.into(),
            is_durable: None,
            is_auto_delete: false,
            is_internal: false,
            arguments: Fields::new(),
        }
    }

    /// Refuses an existing transient exchange, which a declaration accepts by default.
    #[must_use]
    pub const fn durable(mut self) -> Self {
        self.is_durable = Some(true);
        self
    }

    /// Lets a server restart delete the exchange. By default, a new exchange is durable.
    #[must_use]
    pub const fn transient(mut self) -> Self {
        self.is_durable = Some(false);
        self
    }

    /// The declaration to try if the exchange exists with other settings.
    pub(crate) fn fallback(&self) -> Option<Self> {
        self.is_durable.is_none().then(|| self.clone().transient())
    }

    /// Deletes the exchange when its last binding is removed.
    #[must_use]
    pub const fn auto_delete(mut self) -> Self {
        self.is_auto_delete = true;
        self
    }

    /// Allows only other exchanges to publish to it.
    #[must_use]
    pub const fn internal(mut self) -> Self {
        self.is_internal = true;
        self
    }

    /// Sets optional arguments, such as `alternate-exchange`.
    #[must_use]
    pub fn arguments(mut self, arguments: Fields) -> Self {
        self.arguments = arguments;
        self
    }

    /// The exchange name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) const fn is_auto_delete(&self) -> bool {
        self.is_auto_delete
    }

    /// Builds the declare request from the encoded arguments.
    pub(crate) fn to_wire<'a>(&'a self, arguments: &'a [u8]) -> DeclareExchange<'a> {
        DeclareExchange {
            name: &self.name,
            kind: &self.kind,
            durable: self.is_durable.unwrap_or(true),
            auto_delete: self.is_auto_delete,
            internal: self.is_internal,
            args: RawMap::from_checked(arguments),
            ..DeclareExchange::default()
        }
    }

    pub(crate) fn encode_arguments(&self) -> Vec<u8> {
        self.arguments.encode()
    }
}

/// A queue to declare.
///
/// ```
/// use tanda_client::fire::{Fields, Queue};
///
/// let work = Queue::named("work")
///     .arguments(Fields::new().set("x-dead-letter-exchange", "failed"));
/// let answers = Queue::server_named().exclusive();
/// assert_eq!((work.name(), answers.name()), ("work", ""));
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Queue {
    name: String,
    /// `None` creates it durable, and also accepts a transient one.
    is_durable: Option<bool>,
    is_exclusive: bool,
    is_auto_delete: bool,
    arguments: Fields,
}

impl Queue {
    /// Defines a queue. Names starting with `amq.` are reserved.
    pub fn named(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            is_durable: None,
            is_exclusive: false,
            is_auto_delete: false,
            arguments: Fields::new(),
        }
    }

    /// Defines a queue that the server names. A reconnect creates a new queue with a new name; this
    /// client maps the original name to the current queue.
    #[must_use]
    pub fn server_named() -> Self {
        Self::named("")
    }

    /// Refuses an existing transient queue, which a declaration accepts by default.
    #[must_use]
    pub const fn durable(mut self) -> Self {
        self.is_durable = Some(true);
        self
    }

    /// Lets a server restart delete the queue. By default, a new queue is durable.
    #[must_use]
    pub const fn transient(mut self) -> Self {
        self.is_durable = Some(false);
        self
    }

    /// The declaration to try if the queue exists with other settings.
    pub(crate) fn fallback(&self) -> Option<Self> {
        self.is_durable.is_none().then(|| self.clone().transient())
    }

    /// Restricts the queue to this connection and deletes it when the connection closes. After a
    /// reconnect it is redeclared, empty.
    #[must_use]
    pub const fn exclusive(mut self) -> Self {
        self.is_exclusive = true;
        self
    }

    /// Deletes the queue when its last subscription ends.
    #[must_use]
    pub const fn auto_delete(mut self) -> Self {
        self.is_auto_delete = true;
        self
    }

    /// Sets optional arguments, using RabbitMQ's names, such as `x-message-ttl`.
    #[must_use]
    pub fn arguments(mut self, arguments: Fields) -> Self {
        self.arguments = arguments;
        self
    }

    /// The queue name; empty for a server-named queue.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) const fn is_auto_delete(&self) -> bool {
        self.is_auto_delete
    }

    pub(crate) const fn is_exclusive(&self) -> bool {
        self.is_exclusive
    }

    /// Builds the declare request from the encoded arguments.
    pub(crate) fn to_wire<'a>(&'a self, arguments: &'a [u8]) -> DeclareQueue<'a> {
        DeclareQueue {
            name: &self.name,
            durable: self.is_durable.unwrap_or(true),
            exclusive: self.is_exclusive,
            auto_delete: self.is_auto_delete,
            args: RawMap::from_checked(arguments),
            ..DeclareQueue::default()
        }
    }

    pub(crate) fn encode_arguments(&self) -> Vec<u8> {
        self.arguments.encode()
    }
}

/// A queue as reported by the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredQueue {
    /// The queue name.
    pub name: String,
    /// Number of ready messages.
    pub messages: u64,
    /// Number of consumers.
    pub consumers: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Destination {
    Queue(String),
    Exchange(String),
}

/// A binding from an exchange to a queue or to another exchange.
///
/// ```
/// use tanda_client::fire::Binding;
///
/// let orders = Binding::to_queue("events", "work").key("order.*");
/// let copy = Binding::to_exchange("events", "archive").key("#");
/// assert_ne!(orders, copy);
/// ```
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binding {
    source: String,
    destination: Destination,
    key: String,
    arguments: Fields,
}

impl Binding {
    /// Defines a binding from an exchange to a queue.
    pub fn to_queue(exchange: impl Into<String>, queue: impl Into<String>) -> Self {
        Self::between(exchange.into(), Destination::Queue(queue.into()))
    }

    /// Defines an exchange-to-exchange binding.
    pub fn to_exchange(exchange: impl Into<String>, destination: impl Into<String>) -> Self {
        Self::between(exchange.into(), Destination::Exchange(destination.into()))
    }

    const fn between(source: String, destination: Destination) -> Self {
        Self {
            source,
            destination,
            key: String::new(),
            arguments: Fields::new(),
        }
    }

    /// The binding key; empty by default.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = key.into();
        self
    }

    /// Sets optional arguments, such as `x-match` and the headers to match.
    #[must_use]
    pub fn arguments(mut self, arguments: Fields) -> Self {
        self.arguments = arguments;
        self
    }

    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    pub(crate) const fn destination(&self) -> &Destination {
        &self.destination
    }

    /// Builds the bind request from the encoded arguments. `current` maps the queue to its current
    /// name.
    pub(crate) fn to_wire<'a>(
        &'a self,
        arguments: &'a [u8],
        current: impl FnOnce(&'a str) -> &'a str,
    ) -> Bind<'a> {
        let (queue, to_exchange) = match &self.destination {
            Destination::Queue(queue) => (current(queue), ""),
            Destination::Exchange(exchange) => ("", exchange.as_str()),
        };
        Bind {
            rid: 0,
            exchange: &self.source,
            queue,
            to_exchange,
            key: &self.key,
            args: RawMap::from_checked(arguments),
        }
    }

    pub(crate) fn to_wire_unbind<'a>(
        &'a self,
        arguments: &'a [u8],
        current: impl FnOnce(&'a str) -> &'a str,
    ) -> Unbind<'a> {
        let bind = self.to_wire(arguments, current);
        Unbind {
            rid: 0,
            exchange: bind.exchange,
            queue: bind.queue,
            to_exchange: bind.to_exchange,
            key: bind.key,
            args: bind.args,
        }
    }

    pub(crate) fn encode_arguments(&self) -> Vec<u8> {
        self.arguments.encode()
    }
}

impl std::fmt::Display for Binding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (kind, name) = match &self.destination {
            Destination::Queue(queue) => ("queue", queue),
            Destination::Exchange(exchange) => ("exchange", exchange),
        };
        let (source, key) = (&self.source, &self.key);
        write!(
            f,
            "the binding {key:?} of exchange {source:?} to {kind} {name:?}"
        )
    }
}
