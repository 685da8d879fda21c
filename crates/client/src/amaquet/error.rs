//! What can go wrong, and what it means for the request that was made.

use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::frame::PayloadTooLarge;

use crate::shared_error;
use crate::tls::{self, TlsError};

/// The server's refusal of a request, or its reason to end something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Why, for programs, as it came: a later server may have more codes.
    pub code: String,
    /// Why, for people.
    pub message: String,
    /// When to try again, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

impl Refusal {
    /// The code, when this client knows it.
    #[must_use]
    pub fn known_code(&self) -> Option<ErrorCode> {
        ErrorCode::from_name(&self.code)
    }

    /// Whether the same request may succeed later without being changed.
    #[must_use]
    pub fn retryable(&self) -> bool {
        matches!(
            self.known_code(),
            Some(ErrorCode::Overloaded | ErrorCode::Timeout)
        )
    }
}

impl fmt::Display for Refusal {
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
    /// The server refused it.
    #[error("{0}")]
    Refused(Refusal),
    /// The connection ended before the answer came.
    #[error(fmt = shared_error::connection_lost)]
    ConnectionLost {
        /// `true`: the request had been handed to the connection and may have taken effect.
        /// `false`: it was never sent.
        outcome_unknown: bool,
        /// What ended the connection.
        reason: Arc<str>,
    },
    /// An answer came that does not belong to the request, which may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// What was wrong with it.
        reason: Arc<str>,
    },
    /// It is larger than the server takes; nothing was sent.
    #[error(
        "nothing was sent: a request of {payload_bytes} bytes is over the server's limit \
         of {payload_bytes_max} (amaquet.limits.max_payload)"
    )]
    TooLarge {
        /// Its size in bytes.
        payload_bytes: usize,
        /// The server's limit.
        payload_bytes_max: u32,
    },
}

impl RequestError {
    /// The server's refusal, if it is one.
    #[must_use]
    pub const fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::ConnectionLost { .. } | Self::InvalidReply { .. } | Self::TooLarge { .. } => None,
        }
    }

    /// The code of a refusal, when this client knows it.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        self.refusal().and_then(Refusal::known_code)
    }

    /// Whether the same request may succeed later without being changed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before doing twice what must happen once.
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
    /// The settings for TLS cannot be made.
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
    /// The server asks for an API key, and none was given.
    #[error("the server asks for an API key")]
    KeyWanted,
    /// The server refused the greeting or the API key.
    #[error("handshake refused: {0}")]
    Refused(Refusal),
    /// The peer does not answer as an Amaquet server does.
    #[error("the peer is not an Amaquet server: {reason}")]
    NotAmaquet {
        /// What was wrong with its answer.
        reason: String,
    },
    /// The server does not prove to be the node that was asked for. No API key was shown to it.
    #[error("the server does not prove who it is: {reason}")]
    NotGenuine {
        /// What is wrong with its proof.
        reason: String,
    },
    /// The API key is larger than the server takes.
    #[error("the API key cannot be sent: {0}")]
    TooLarge(#[source] PayloadTooLarge),
}

impl ConnectError {
    /// Whether connecting with the same settings may succeed later.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Io(error) => tls::problem(error).is_none(),
            Self::TimedOut { .. } => true,
            Self::Refused(refusal) => refusal.retryable(),
            Self::Tls(_)
            | Self::KeyWanted
            | Self::NotAmaquet { .. }
            | Self::NotGenuine { .. }
            | Self::TooLarge(_) => false,
        }
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotAmaquet);

/// Why a subscription ended without being cancelled. Nothing more comes from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server ended it, or refused to open it again after a reconnect.
    #[error("subscription ended: {0}")]
    Ended(Refusal),
    /// This client has subscribed to the same key and channel again.
    #[error(
        "this client subscribed to the same key and channel again, which replaced this \
         subscription"
    )]
    Replaced,
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// What ended it.
        reason: Arc<str>,
    },
    /// An event came that cannot be read.
    #[error("unreadable event: {reason}")]
    InvalidEvent {
        /// What is wrong with it.
        reason: Arc<str>,
    },
}
