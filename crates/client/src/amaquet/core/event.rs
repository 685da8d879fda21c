//! Connection events and protocol errors.

use bytes::Bytes;
use tanda_wire::amaquet::{FrameError, Kind, Opcode};

use crate::amaquet::error::Rejection;

/// An event received from the server.
#[derive(Debug)]
pub(crate) enum ConnectionEvent<C> {
    /// The response to a request: a JSON result or a rejection.
    Answered {
        context: C,
        answer: Result<Bytes, Rejection>,
    },
    /// An event of a subscription.
    Published {
        /// The id of the subscribe request.
        subscription: u64,
        payload: Bytes,
    },
    /// The server ended a subscription.
    Ended {
        /// The id of the subscribe request.
        subscription: u64,
        refusal: Rejection,
    },
}

/// A fatal connection error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProtocolError {
    /// A malformed frame.
    #[error("{0}")]
    Frame(FrameError),
    /// A response without a valid envelope.
    #[error("the response to request {request_id} cannot be read")]
    Envelope { request_id: u64 },
    /// A response to an unknown request.
    #[error("received a frame ({}, {opcode}) for unknown request {request_id}", kind.name())]
    Unsolicited {
        kind: Kind,
        opcode: Opcode,
        request_id: u64,
    },
    /// A connection-level error from the server.
    #[error("{0}")]
    Refused(Rejection),
}
