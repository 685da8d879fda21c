//! Connection events and protocol errors.

use bytes::Bytes;
use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::Opcode;
use tanda_wire::fila::continuation::ReassemblyError;
use tanda_wire::fila::control::HandshakeOk;
use tanda_wire::fila::frame::FrameError;

use crate::error::Rejection;

/// A connection event. Events are returned in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<C> {
    /// The handshake succeeded; requests can be sent.
    Ready(HandshakeOk),
    /// The handshake was rejected; the server closes the connection.
    Refused(Rejection),
    /// The response to a request. For `Consume`, it confirms the subscription.
    Answer {
        /// The request's ID.
        request_id: u32,
        /// The request's context.
        context: C,
        /// The response body. Its opcode has been checked against the request's.
        body: Bytes,
    },
    /// A request failed.
    Failed {
        /// The request's context.
        context: C,
        /// The cause.
        failure: Failure,
    },
    /// Messages for a subscription.
    Delivery {
        /// The ID of its `Consume` request.
        request_id: u32,
        /// How many messages the body claims to hold.
        messages: u32,
        /// The body.
        body: Bytes,
    },
    /// A cancellation has removed a held message. Has the ID of its `Consume`, and its own.
    Cancelled(u32, [u8; 16]),
    /// A subscription ended without being cancelled.
    SubscriptionEnded {
        /// The ID of its `Consume` request.
        request_id: u32,
        /// The cause.
        failure: Failure,
    },
    /// An error not tied to a request, explaining why the server is about to close.
    Complaint(Rejection),
    /// The server accepts no more requests and closes after the pending responses.
    Closing,
}

/// Why a request or subscription failed on a connection that stays open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The server rejected it.
    Rejected(Rejection),
    /// The response is unexpected or cannot be decoded.
    InvalidFrame(String),
}

/// A fatal connection error. The caller must close the socket.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProtocolError {
    /// An invalid frame length.
    #[error("{0}")]
    Frame(FrameError),
    /// Continuation frames are inconsistent or exceed the limits.
    #[error("{0}")]
    Reassembly(ReassemblyError),
    /// A flag that is reserved in version 1.
    #[error("a frame has unknown flags: {flags:#04x}")]
    ReservedFlags {
        /// The flags.
        flags: u8,
    },
    /// An unexpected frame before the handshake response.
    #[error("received {opcode} before the handshake response")]
    BeforeHandshake {
        /// The frame's opcode.
        opcode: Opcode,
    },
    /// The server chose a version the client did not offer.
    #[error("the server chose version {negotiated}, which was not offered")]
    Version {
        /// The version it chose.
        negotiated: u16,
    },
    /// A connection-level frame could not be decoded.
    #[error("{opcode} cannot be read: {error}")]
    Decode {
        /// The frame's opcode.
        opcode: Opcode,
        /// The decode error.
        error: DecodeError,
    },
    /// The keepalive timed out.
    #[error("the server did not answer a ping")]
    Silent,
}

impl From<FrameError> for ProtocolError {
    fn from(error: FrameError) -> Self {
        Self::Frame(error)
    }
}

impl From<ReassemblyError> for ProtocolError {
    fn from(error: ReassemblyError) -> Self {
        Self::Reassembly(error)
    }
}
