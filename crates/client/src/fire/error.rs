//! What can go wrong, and what it means for the request that was made.
//!
//! Owns: the errors of every operation, and the two questions a caller asks of them: may the same
//! request succeed later, and may it have taken effect although it failed.
//! Refuses to know: how requests travel.

use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::firemq::frame::FrameTooLarge;
use tanda_wire::firemq::{ReplyCode, UrlError};

use crate::shared_error;
use crate::tls::{self, TlsError};

/// The server's refusal of a request or of a message, or its reason to end something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Why, for programs.
    pub code: ReplyCode,
    /// Why, for people.
    pub message: String,
}

impl Refusal {
    /// A refusal with this code and text.
    pub fn new(code: ReplyCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// Whether the same request may succeed later without being changed: the server shuts down, is
    /// out of a resource, or something is used by another connection.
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

impl fmt::Display for Refusal {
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
    /// The server refused it; nothing took effect. A message may be in some of its queues.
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
    #[error("nothing was sent: {0}")]
    TooLarge(FrameTooLarge),
    /// The delivery is of a connection that was lost: the server has put the message back into its
    /// queue, and delivers it again. Nothing was sent.
    #[error(
        "the delivery is of a connection that was lost: its message comes again, \
         and is to be settled then"
    )]
    StaleDelivery,
    /// The delivery is settled already, by itself or by a later one with `multiple`, or needs no
    /// settlement. Nothing was sent.
    #[error("the delivery is settled already")]
    AlreadySettled,
    /// A message cannot be mandatory when nobody waits for its confirm. Nothing was sent.
    #[error("a mandatory message comes back before its confirm: publish it with one")]
    MandatoryUnconfirmed,
    /// The client has declared so many things that it does not remember more of them for the next
    /// connection. Nothing was sent.
    #[error(
        "the client has declared {max} exchanges, queues and bindings, which is the most \
         it declares again after a reconnect: delete some, or use more clients"
    )]
    TooManyDeclared {
        /// The limit.
        max: usize,
    },
}

impl RequestError {
    /// The code of a refusal.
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

    /// The server's text of a refusal; empty for everything else.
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

    /// Whether the same request may succeed later without being changed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before doing twice what must happen once.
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
    /// The URL cannot be read.
    #[error("{0}")]
    Url(#[source] UrlError),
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
    /// The server refused the handshake, for the user, the password or the virtual host.
    #[error("handshake refused: {0}")]
    Refused(Refusal),
    /// The peer does not answer as a FireMQ server does.
    #[error("the peer is not a FireMQ server: {reason}")]
    NotFireMq {
        /// What was wrong with its answer.
        reason: String,
    },
    /// User, password and virtual host do not fit the protocol.
    #[error("user and password cannot be sent: {0}")]
    TooLarge(#[source] FrameTooLarge),
}

impl ConnectError {
    /// Whether connecting with the same settings may succeed later.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Io(error) => tls::problem(error).is_none(),
            Self::TimedOut { .. } => true,
            // A server whose log failed is as good as new after its restart.
            Self::Refused(refusal) => {
                refusal.retryable() || refusal.code == ReplyCode::InternalError
            }
            Self::Url(_) | Self::Tls(_) | Self::NotFireMq { .. } | Self::TooLarge(_) => false,
        }
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotFireMq);

/// Why a subscription ended without being cancelled. Nothing more comes from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server ended it, for example because its queue was deleted, or refused to open it again
    /// after a reconnect.
    #[error("subscription ended: {0}")]
    Cancelled(Refusal),
    /// After a reconnect its queue, or a binding of the queue, could not be declared again, so that
    /// it would miss messages.
    #[error("{what} could not be declared again: {refusal}")]
    NotRestored {
        /// What could not be declared again.
        what: Arc<str>,
        /// Why.
        refusal: Refusal,
    },
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// What ended it.
        reason: Arc<str>,
    },
    /// The server sent more messages than it had credit for.
    #[error("the server sent more messages than it had credit for")]
    TooManyDelivered,
}
