//! Connection events and protocol errors.

use tanda_wire::firemq::frame::FrameError;
use tanda_wire::firemq::{Op, SyntaxError};

use super::received::{Received, Returned};
use crate::fire::error::Rejection;

/// The contents of the server's `welcome`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ready {
    /// The server's name and version.
    pub server: String,
    /// The connection's name in the management API.
    pub connection: String,
    /// The heartbeat interval in seconds; 0 if disabled.
    pub heartbeat_s: u64,
    /// The server's frame size limit, in bytes.
    pub frame_bytes_max: u32,
}

/// The reply to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The request succeeded.
    Done {
        /// The queue's name; for `declare_queue`, else empty.
        name: String,
        /// Messages in the queue, deleted or purged.
        messages: u64,
        /// Consumers of the queue; for `declare_queue`.
        consumers: u64,
    },
    /// The queue has no message; for `get`.
    Empty,
    /// The message fetched by `get`.
    Got {
        /// Messages still ready in the queue.
        remaining: u64,
        /// The message.
        received: Received,
    },
}

/// A connection event. Events are returned in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<C> {
    /// The handshake succeeded; requests can be sent.
    Ready(Ready),
    /// The handshake was rejected; the server closes the connection.
    Refused(Rejection),
    /// A request was answered.
    Answered {
        /// The request's context.
        context: C,
        /// The reply.
        answer: Answer,
    },
    /// A request was rejected.
    Failed {
        /// The request's context.
        context: C,
        /// The reason.
        refusal: Rejection,
    },
    /// The server confirmed a message.
    Confirmed {
        /// The context of the publish.
        context: C,
        /// The message, if it was mandatory and unroutable.
        returned: Option<Box<Returned>>,
    },
    /// The server rejected a message.
    Rejected {
        /// The context of the publish.
        context: C,
        /// The reason.
        refusal: Rejection,
    },
    /// A mandatory message published without a confirm was returned.
    Returned(Box<Returned>),
    /// A message for a subscription.
    Delivery {
        /// The subscription.
        sub: u64,
        /// The message.
        received: Received,
    },
    /// The server ended a subscription.
    Cancelled {
        /// The subscription.
        sub: u64,
        /// The reason.
        refusal: Rejection,
    },
    /// The server paused or resumed publishers.
    Flow {
        /// `true` to pause, `false` to resume.
        pause: bool,
    },
    /// An error not tied to a request.
    Complaint(Rejection),
    /// The server is closing; pending requests will get no reply.
    Closing(Rejection),
}

/// A fatal connection error. The caller must close the socket.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// A malformed frame.
    #[error("{0}")]
    Frame(FrameError),
    /// A malformed header.
    #[error("{op} cannot be read: {error}")]
    Header {
        /// The frame's op.
        op: Op,
        /// The decode error.
        error: SyntaxError,
    },
    /// A frame that is invalid in this state or from a server.
    #[error("received an unexpected {op} frame")]
    Unexpected {
        /// The frame's op.
        op: Op,
    },
    /// The server chose a version the client did not offer.
    #[error("the server chose version {ver}, which was not offered")]
    Version {
        /// The version it chose.
        ver: u64,
    },
    /// A confirm of a publish that was never sent.
    #[error("the server confirms publish {seq}, which was not sent")]
    UnknownConfirm {
        /// The sequence number in the confirm.
        seq: u64,
    },
    /// The server ends the connection with this error.
    #[error("the server ended the connection: {0}")]
    Fatal(Rejection),
    /// The server closed the connection gracefully.
    #[error("the server closed the connection: {0}")]
    Closed(Rejection),
    /// Nothing was received for two heartbeats.
    #[error("the server was silent for two heartbeats")]
    Silent,
}

impl From<FrameError> for ProtocolError {
    fn from(error: FrameError) -> Self {
        Self::Frame(error)
    }
}
