//! Error types of the FireMQ client. A request error reports whether a retry may succeed, and
//! whether the request may have taken effect.

use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::firemq::frame::FrameTooLarge;
use tanda_wire::firemq::{ReplyCode, UrlError};

use crate::shared_error;
use crate::tls::TlsError;

/// An error from the server that rejects a request or message, or ends a subscription or
/// connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The reply code.
    pub code: ReplyCode,
    /// A human-readable description.
    pub message: String,
}

impl Rejection {
    /// Creates a refusal with this code and text.
    pub fn new(code: ReplyCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// Whether retrying the same request may succeed: the server is shutting down, or a resource is
    /// exhausted or locked by another connection.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        match self.code {
            ReplyCode::ConnectionForced | ReplyCode::ResourceLocked | ReplyCode::ResourceError => {
                true
            }
            ReplyCode::Success
            | ReplyCode::NoRoute
            | ReplyCode::AccessRefused
            | ReplyCode::NotFound
            | ReplyCode::PreconditionFailed
            | ReplyCode::FrameError
            | ReplyCode::SyntaxError
            | ReplyCode::CommandInvalid
            | ReplyCode::NotAllowed
            | ReplyCode::NotImplemented
            | ReplyCode::InternalError
            | ReplyCode::Unknown(_) => false,
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.message.is_empty() {
            write!(f, "{}", self.code)
        } else {
            write!(f, "{}: {}", self.code, self.message)
        }
    }
}

/// Why a request or a publish failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The server rejected the request, which had no effect. A rejected message may still have
    /// reached some of its queues.
    #[error("{0}")]
    Refused(Rejection),
    /// The connection was lost before the reply arrived.
    #[error(fmt = shared_error::connection_lost)]
    ConnectionLost {
        /// `true`: the request had been handed to the connection and may have taken effect.
        /// `false`: it was never sent.
        outcome_unknown: bool,
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// The reply does not match the request. The request may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// A description of the problem.
        reason: Arc<str>,
    },
    /// The frame exceeds the server's limit; nothing was sent.
    #[error("nothing was sent: {0}")]
    TooLarge(FrameTooLarge),
    /// The delivery's connection was lost, and the server has requeued the message. Nothing was
    /// sent.
    #[error("the delivery's connection was lost: settle the message when it is redelivered")]
    StaleDelivery,
    /// The delivery was already settled, individually or cumulatively, or needs no settlement.
    /// Nothing was sent.
    #[error("the delivery is already settled")]
    AlreadySettled,
    /// A mandatory message requires a confirm. Nothing was sent.
    #[error("a mandatory message requires a confirm: use publish() or submit()")]
    MandatoryUnconfirmed,
    /// The client has reached the limit on declarations recorded for recovery. Nothing was sent.
    #[error(
        "the client has declared {max} exchanges, queues and bindings, the most it can restore \
         after a reconnect: delete some, or use more clients"
    )]
    TooManyDeclared {
        /// The limit.
        max: usize,
    },
}

impl RequestError {
    /// Returns the reply code of a rejection.
    #[must_use]
    pub const fn code(&self) -> Option<ReplyCode> {
        match self {
            Self::Refused(refusal) => Some(refusal.code),
            Self::ConnectionLost { .. }
            | Self::InvalidReply { .. }
            | Self::TooLarge(_)
            | Self::StaleDelivery
            | Self::AlreadySettled
            | Self::MandatoryUnconfirmed
            | Self::TooManyDeclared { .. } => None,
        }
    }

    /// Returns the server's text for a rejection; empty for other errors.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Refused(refusal) => &refusal.message,
            Self::ConnectionLost { .. }
            | Self::InvalidReply { .. }
            | Self::TooLarge(_)
            | Self::StaleDelivery
            | Self::AlreadySettled
            | Self::MandatoryUnconfirmed
            | Self::TooManyDeclared { .. } => "",
        }
    }

    /// Whether retrying the same request may succeed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before retrying a request that is not idempotent.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.retryable(),
            Self::ConnectionLost { .. } => true,
            Self::InvalidReply { .. }
            | Self::TooLarge(_)
            | Self::StaleDelivery
            | Self::AlreadySettled
            | Self::MandatoryUnconfirmed
            | Self::TooManyDeclared { .. } => false,
        }
    }

    /// Whether the request may have taken effect although it failed.
    #[must_use]
    pub const fn outcome_unknown(&self) -> bool {
        match self {
            Self::ConnectionLost {
                outcome_unknown, ..
            } => *outcome_unknown,
            Self::InvalidReply { .. } => true,
            Self::Refused(_)
            | Self::TooLarge(_)
            | Self::StaleDelivery
            | Self::AlreadySettled
            | Self::MandatoryUnconfirmed
            | Self::TooManyDeclared { .. } => false,
        }
    }
}

/// Why no connection could be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The URL is invalid.
    #[error("{0}")]
    Url(#[source] UrlError),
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
    /// The server rejected the user, password or virtual host.
    #[error("handshake refused: {0}")]
    Refused(Rejection),
    /// The peer is not a FireMQ server.
    #[error("the peer is not a FireMQ server: {reason}")]
    NotFireMq {
        /// The problem with its response.
        reason: String,
    },
    /// The user, password and virtual host are too long for the protocol.
    #[error("user and password cannot be sent: {0}")]
    TooLarge(#[source] FrameTooLarge),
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
            // A server whose write-ahead log failed recovers when it restarts.
            Self::Refused(refusal) => {
                refusal.retryable() || refusal.code == ReplyCode::InternalError
            }
            Self::Url(_)
            | Self::Tls(_)
            | Self::NotFireMq { .. }
            | Self::TooLarge(_)
            | Self::InvalidOption(_) => false,
        }
    }

    fn is_refused_by_server(&self) -> bool {
        matches!(self, Self::Refused(it) if it.code == ReplyCode::AccessRefused)
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotFireMq, Refused);

/// Why a subscription ended without being cancelled. No more deliveries follow.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server cancelled the subscription (for example, its queue was deleted) or rejected it
    /// after a reconnect.
    #[error("subscription ended: {0}")]
    Cancelled(Rejection),
    /// The queue or one of its bindings could not be redeclared after a reconnect, so the
    /// subscription would miss messages.
    #[error("{what} could not be declared again: {refusal}")]
    NotRestored {
        /// The queue or binding.
        what: Arc<str>,
        /// The server's error.
        refusal: Rejection,
    },
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// The server sent more messages than it had credit for.
    #[error("the server sent more messages than it had credit for")]
    TooManyDelivered,
}
