//! Error types of the Amaquet client.

use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::frame::PayloadTooLarge;

use crate::shared_error;
use crate::tls::TlsError;

/// An error from the server that rejects a request or ends a subscription or connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The error code, verbatim: a newer server may send unknown codes.
    pub code: String,
    /// A human-readable description.
    pub message: String,
    /// The suggested retry delay, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

impl Rejection {
    /// Returns the code, if this client knows it.
    #[must_use]
    pub fn known_code(&self) -> Option<ErrorCode> {
        ErrorCode::from_name(&self.code)
    }

    /// Whether retrying the same request may succeed.
    #[must_use]
    pub fn retryable(&self) -> bool {
        matches!(
            self.known_code(),
            Some(ErrorCode::Overloaded | ErrorCode::Timeout)
        )
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.message)?;
        match self.retry_after_ms {
            Some(ms) => write!(f, " (try again in {ms} ms)"),
            None => Ok(()),
        }
    }
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The server rejected the request.
    #[error("{0}")]
    Refused(Rejection),
    /// The connection was lost before the response arrived.
    #[error(fmt = shared_error::connection_lost)]
    ConnectionLost {
        /// `true`: the request had been handed to the connection and may have taken effect.
        /// `false`: it was never sent.
        outcome_unknown: bool,
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// The response does not match the request. The request may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// A description of the problem.
        reason: Arc<str>,
    },
    /// The request exceeds the server's size limit and was not sent.
    #[error(
        "nothing was sent: a request of {payload_bytes} bytes is over the server's limit \
         of {payload_bytes_max} (amaquet.limits.max_payload)"
    )]
    TooLarge {
        /// The payload size in bytes.
        payload_bytes: usize,
        /// The server's limit.
        payload_bytes_max: u32,
    },
}

impl RequestError {
    /// Returns the server's rejection, if that is the cause.
    #[must_use]
    pub const fn refusal(&self) -> Option<&Rejection> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::ConnectionLost { .. } | Self::InvalidReply { .. } | Self::TooLarge { .. } => None,
        }
    }

    /// Returns the rejection's code, if this client knows it.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        self.refusal().and_then(Rejection::known_code)
    }

    /// Whether retrying the same request may succeed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before retrying a request that is not idempotent.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.retryable(),
            Self::ConnectionLost { .. } => true,
            Self::InvalidReply { .. } | Self::TooLarge { .. } => false,
        }
    }

    /// Whether the request may have taken effect although it failed.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::ConnectionLost {
                outcome_unknown, ..
            } => *outcome_unknown,
            Self::InvalidReply { .. } => true,
            Self::Refused(refusal) => refusal.known_code() == Some(ErrorCode::Internal),
            Self::TooLarge { .. } => false,
        }
    }
}

impl From<PayloadTooLarge> for RequestError {
    fn from(error: PayloadTooLarge) -> Self {
        Self::TooLarge {
            payload_bytes: error.payload_bytes,
            payload_bytes_max: error.payload_bytes_max,
        }
    }
}

/// Why no connection could be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The TLS settings are invalid.
    #[error("{0}")]
    Tls(#[source] TlsError),
    /// The address could not be resolved or reached, or the connection broke in the handshake.
    #[error(fmt = shared_error::io)]
    Io(#[from] io::Error),
    /// Connecting and the handshake took longer than the connect timeout.
    #[error(fmt = shared_error::timed_out)]
    TimedOut {
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The server requires an API key, and none was set.
    #[error("the server requires an API key")]
    KeyWanted,
    /// The server rejected the greeting or the API key.
    #[error("handshake refused: {0}")]
    Refused(Rejection),
    /// The peer is not an Amaquet server.
    #[error("the peer is not an Amaquet server: {reason}")]
    NotAmaquet {
        /// The problem with its response.
        reason: String,
    },
    /// The server failed identity verification. The API key was not sent.
    #[error("cannot verify the server's identity: {reason}")]
    NotGenuine {
        /// Why verification failed.
        reason: String,
    },
    /// The API key exceeds the server's size limit.
    #[error("the API key cannot be sent: {0}")]
    TooLarge(#[source] PayloadTooLarge),
    /// A setting of the builder is invalid; no connection was attempted.
    #[error("{0}")]
    InvalidOption(String),
    /// The token callback supplied no valid token; no connection was attempted.
    #[error(transparent)]
    Token(#[from] crate::TokenError),
}

impl ConnectError {
    /// Whether connecting with the same settings may succeed later.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Io(error) => shared_error::is_retryable(error),
            Self::Token(_) | Self::TimedOut { .. } => true,
            Self::Refused(refusal) => refusal.retryable(),
            Self::Tls(_)
            | Self::KeyWanted
            | Self::NotAmaquet { .. }
            | Self::NotGenuine { .. }
            | Self::TooLarge(_)
            | Self::InvalidOption(_) => false,
        }
    }

    fn is_refused_by_server(&self) -> bool {
        matches!(self, Self::Refused(it) if it.known_code() == Some(ErrorCode::Unauthenticated))
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotAmaquet, Refused);

/// Why a subscription ended without being cancelled. No more events follow.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server ended the subscription, or rejected it after a reconnect.
    #[error("subscription ended: {0}")]
    Ended(Rejection),
    /// This client has subscribed to the same key and channel again.
    #[error(
        "this client subscribed to the same key and channel again, which replaced this \
         subscription"
    )]
    Replaced,
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// An event could not be decoded.
    #[error("unreadable event: {reason}")]
    InvalidEvent {
        /// A description of the problem.
        reason: Arc<str>,
    },
}
