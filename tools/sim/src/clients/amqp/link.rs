//! The client side of a connection: protocol-neutral requests and responses, and their encoding.

use crate::failure::Violation;
use crate::history::amqp::{BindingDraw, Death, Protocol, QueueDraw, Settlement};

use super::of_amqp::AmqpCodec;
use super::of_fire::FireCodec;

/// A client request.
#[derive(Clone, Copy, Debug)]
pub(super) enum ClientRequest<'a> {
    /// Enables publisher confirms.
    Confirms,
    Transactions,
    Prefetch {
        count: u16,
        is_global: bool,
    },
    /// Declares an exchange of this kind.
    Exchange(&'a str, &'a str),
    Queue(&'a str, &'a QueueDraw),
    /// Declares a queue passively.
    Check(&'a str),
    Bind(&'a BindingDraw),
    Unbind(&'a BindingDraw),
    Delete(&'a str),
    Purge(&'a str),
    Consume {
        tag: &'a str,
        queue: &'a str,
        no_ack: bool,
        /// Initial credit, in protocols that use credit.
        credit: u64,
    },
    /// Grants more credit to a consumer.
    Credit(&'a str, u64),
    Cancel(&'a str),
    Get(&'a str),
    Settle {
        delivery_tag: u64,
        multiple: bool,
        settlement: Settlement,
        /// Use `basic.nack` rather than `basic.reject`.
        by_nack: bool,
    },
    Recover,
    Commit,
    RollBack,
    Publish {
        exchange: &'a str,
        key: &'a str,
        is_mandatory: bool,
        is_persistent: bool,
        /// Whether the publisher expects a confirm.
        is_confirmed: bool,
        properties: &'a [u8],
        body: &'a [u8],
    },
    /// Closes the connection.
    Close,
}

/// The successful result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Done {
    /// The queue exists under this name.
    Declared(String),
    /// An exchange, a binding, or a queue was changed.
    Changed,
    Selected,
    Prefetch,
    Consuming,
    Cancelled,
    /// A get found the queue empty.
    Empty,
    Purged,
    Recovered,
    Committed,
    RolledBack,
}

/// A delivered message.
#[derive(Clone, Debug)]
pub(super) struct Delivered {
    /// The consumer tag; `None` for a get.
    pub(super) consumer: Option<String>,
    pub(super) delivery_tag: u64,
    pub(super) is_redelivered: bool,
    pub(super) exchange: String,
    pub(super) key: String,
    pub(super) content: Content,
}

/// A message's properties and body, with the fields parsed from them.
#[derive(Clone, Debug)]
pub(super) struct Content {
    /// In wire encoding.
    pub(super) properties: Vec<u8>,
    pub(super) body: Vec<u8>,
    pub(super) tag: usize,
    pub(super) deaths: Vec<Death>,
}

/// A protocol-neutral message from the broker.
#[derive(Clone, Debug)]
pub(super) enum BrokerMessage {
    Delivered(Delivered),
    /// An unroutable message was returned.
    Returned(Content),
    /// A confirm or nack for publish `number` and, with `multiple`, all earlier ones.
    Verdict {
        number: u64,
        multiple: bool,
        is_taken: bool,
    },
    /// The broker cancelled a consumer.
    Cancelled(String),
    Done(Done),
    /// A request failed.
    Failed(u16, String),
    /// An operation that has no response failed.
    AsyncError(u16, String),
    /// Publishers are blocked or unblocked.
    Pause(bool),
    /// The broker closed the channel. A new one may be opened.
    ChannelClosed(u16, String),
    /// The broker closed the connection.
    Closed(u16, String),
    /// The broker confirmed the client's close.
    Goodbye,
}

/// Protocol-independent connection state.
pub(crate) struct ConnState {
    pub(crate) conn: u64,
    /// Outgoing bytes, drained by the network.
    pub(crate) out: Vec<u8>,
    /// The client has shut down its sending side.
    pub(crate) has_ended: bool,
    /// Requests may be sent.
    pub(super) is_open: bool,
    /// Either side has started closing the connection.
    pub(super) is_over: bool,
    /// The broker has blocked publishing.
    pub(super) is_paused: bool,
}

/// A connection and its codec.
pub(crate) struct Link {
    pub(crate) line: ConnState,
    codec: Codec,
}

/// A protocol and its state.
enum Codec {
    Amqp(AmqpCodec),
    Fire(FireCodec),
}

impl Link {
    /// Connects and starts the handshake.
    pub(super) fn new(conn: u64, protocol: Protocol) -> Self {
        let mut line = ConnState {
            conn,
            out: Vec::new(),
            has_ended: false,
            is_open: false,
            is_over: false,
            is_paused: false,
        };
        let codec = match protocol {
            Protocol::Amqp => Codec::Amqp(AmqpCodec::new(&mut line)),
            Protocol::Fire => Codec::Fire(FireCodec::new(&mut line)),
        };
        Self { line, codec }
    }

    /// Whether the client may send a request.
    pub(super) const fn is_free(&self) -> bool {
        self.line.is_open && !self.line.has_ended && !self.line.is_over
    }

    pub(super) fn ask(&mut self, ask: ClientRequest<'_>) {
        self.line.is_over |= matches!(ask, ClientRequest::Close);
        match &mut self.codec {
            Codec::Amqp(codec) => codec.ask(&mut self.line, ask),
            Codec::Fire(codec) => codec.ask(&mut self.line, ask),
        }
    }

    /// Opens a new channel after the broker closed the old one.
    pub(super) fn reopen(&mut self) {
        if self.line.has_ended {
            return;
        }
        if let Codec::Amqp(_) = &self.codec {
            self.line.is_open = false;
            AmqpCodec::reopen(&mut self.line);
        }
    }

    /// Confirms the broker's close of the connection.
    pub(super) fn confirm_close(&mut self) {
        match &self.codec {
            Codec::Amqp(_) => AmqpCodec::confirm_close(&mut self.line),
            Codec::Fire(_) => FireCodec::confirm_close(&mut self.line),
        }
        self.line.is_over = true;
    }

    pub(super) fn receive(&mut self, bytes: &[u8]) {
        match &mut self.codec {
            Codec::Amqp(codec) => codec.receive(bytes),
            Codec::Fire(codec) => codec.receive(bytes),
        }
    }

    /// Decodes the next message from the broker.
    pub(super) fn next(&mut self) -> Result<Option<BrokerMessage>, Violation> {
        match &mut self.codec {
            Codec::Amqp(codec) => codec.next(&mut self.line),
            Codec::Fire(codec) => codec.next(&mut self.line),
        }
    }
}
