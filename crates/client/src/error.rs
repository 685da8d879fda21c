//! Error types of the Fila client. A request error reports whether a retry may succeed, and whether
//! the request may have taken effect.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::error::{ErrorFrame, META_OUTCOME, META_RETRY_AFTER_MS, OUTCOME_UNKNOWN};
use tanda_wire::fila::resume::{META_RESUBSCRIBE, RESUBSCRIBE_NOW};
use tanda_wire::fila::{EncodeError, ErrorCode};

use crate::driver::LossError;
use crate::shared_error;
use crate::throttle::InvalidThrottle;

/// The server's rejection of a request or of a batch item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The error code.
    pub code: ErrorCode,
    /// A human-readable description. For batch items, which carry only a code, it is usually the
    /// code's name.
    pub message: String,
    /// Machine-readable details, such as `leader_addr`, including unknown keys. Empty for batch
    /// items.
    pub metadata: BTreeMap<String, String>,
}

impl Rejection {
    /// Creates a rejection from a bare code, as found in result frames.
    #[must_use]
    pub fn from_code(code: ErrorCode) -> Self {
        Self {
            code,
            message: code.name().to_owned(),
            metadata: BTreeMap::new(),
        }
    }

    /// Decodes the body of an `Error` frame.
    pub(crate) fn decode(body: &[u8]) -> Result<Self, DecodeError> {
        let frame = ErrorFrame::decode(body)?;
        let pairs = frame.metadata.iter();
        Ok(Self {
            code: frame.error_code,
            message: frame.message.to_owned(),
            metadata: pairs
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        })
    }

    /// Whether retrying the same request may succeed.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        code_is_retryable(self.code)
    }

    /// Whether the server says that the request may have taken effect.
    pub(crate) fn outcome_unknown(&self) -> bool {
        self.metadata
            .get(META_OUTCOME)
            .is_some_and(|it| it == OUTCOME_UNKNOWN)
    }

    /// Whether a subscription has ended although its connection can serve the next one.
    pub(crate) fn is_interruption(&self) -> bool {
        let resubscribe = self.metadata.get(META_RESUBSCRIBE);
        self.code == ErrorCode::NodeNotReady && resubscribe.is_some_and(|it| it == RESUBSCRIBE_NOW)
    }

    /// The retry delay requested by the server, in milliseconds.
    #[must_use]
    pub fn retry_after_ms(&self) -> Option<u64> {
        self.metadata.get(META_RETRY_AFTER_MS)?.parse().ok()
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.message == self.code.name() {
            write!(f, "{}", self.code)
        } else {
            write!(f, "{}: {}", self.code, self.message)
        }
    }
}

/// Whether a code indicates a transient condition: overload, an election, a full disk.
const fn code_is_retryable(code: ErrorCode) -> bool {
    match code {
        ErrorCode::ChannelFull
        | ErrorCode::NotLeader
        | ErrorCode::NodeNotReady
        | ErrorCode::ScriptTimeout
        | ErrorCode::StorageError
        | ErrorCode::AuthStateStale => true,
        ErrorCode::Ok
        | ErrorCode::QueueNotFound
        | ErrorCode::MessageNotFound
        | ErrorCode::QueueAlreadyExists
        | ErrorCode::LuaCompilationError
        | ErrorCode::NotADLQ
        | ErrorCode::ParentQueueNotFound
        | ErrorCode::InvalidConfigValue
        | ErrorCode::Unauthorized
        | ErrorCode::Forbidden
        | ErrorCode::UnsupportedVersion
        | ErrorCode::InvalidFrame
        | ErrorCode::ApiKeyNotFound
        | ErrorCode::CreditExhausted
        | ErrorCode::ThrottleConflict
        | ErrorCode::ScriptError
        | ErrorCode::OrderingKeyMissing
        | ErrorCode::ReservedQueueName
        | ErrorCode::InvalidThrottle
        | ErrorCode::ThrottleNotFound
        | ErrorCode::ImmutableSetting
        | ErrorCode::NodeNotFound
        | ErrorCode::InternalError
        | ErrorCode::Unknown(_) => false,
    }
}

/// Why a send, settlement, subscribe or administrative request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The server rejected the request; it had no effect.
    #[error("{0}")]
    Rejected(Rejection),
    /// The connection was lost before the response arrived.
    #[error(fmt = shared_error::connection_lost)]
    ConnectionLost {
        /// `true`: the request had been handed to the connection and may have taken effect.
        /// `false`: it was never sent.
        outcome_unknown: bool,
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// The response could not be decoded. The request may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// A description of the problem.
        reason: Arc<str>,
    },
    /// A value exceeds a protocol limit; nothing was sent.
    #[error("nothing was sent: {0}")]
    Unencodable(EncodeError),
    /// A throttle of the subscription is invalid; nothing was sent.
    #[error("{0}")]
    InvalidThrottle(InvalidThrottle),
    /// The request may have taken effect: the cluster lost its leader while it handled the request,
    /// or the server rejected a repetition of a request whose response was lost.
    #[error("the request may have taken effect: {0}")]
    OutcomeUnknown(Rejection),
}

impl RequestError {
    /// Returns the rejection's code, or `InvalidFrame` for an undecodable response.
    #[must_use]
    pub const fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Rejected(rejection) | Self::OutcomeUnknown(rejection) => Some(rejection.code),
            Self::InvalidReply { .. } => Some(ErrorCode::InvalidFrame),
            Self::InvalidThrottle(_) => Some(ErrorCode::InvalidThrottle),
            Self::ConnectionLost { .. } | Self::Unencodable(_) => None,
        }
    }

    /// Returns the rejection's metadata, with every key the server sent.
    #[must_use]
    pub const fn metadata(&self) -> Option<&BTreeMap<String, String>> {
        match self {
            Self::Rejected(rejection) | Self::OutcomeUnknown(rejection) => {
                Some(&rejection.metadata)
            }
            Self::ConnectionLost { .. }
            | Self::InvalidReply { .. }
            | Self::Unencodable(_)
            | Self::InvalidThrottle(_) => None,
        }
    }

    /// Whether retrying the same request may succeed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before retrying a request that is not idempotent.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        match self {
            Self::Rejected(rejection) | Self::OutcomeUnknown(rejection) => rejection.retryable(),
            Self::ConnectionLost { .. } => true,
            Self::InvalidReply { .. } | Self::Unencodable(_) | Self::InvalidThrottle(_) => false,
        }
    }

    /// Whether the request may have taken effect although it failed.
    #[must_use]
    pub const fn outcome_unknown(&self) -> bool {
        match self {
            Self::ConnectionLost {
                outcome_unknown, ..
            } => *outcome_unknown,
            Self::InvalidReply { .. } | Self::OutcomeUnknown(_) => true,
            Self::Rejected(_) | Self::Unencodable(_) | Self::InvalidThrottle(_) => false,
        }
    }

    /// `unreachable` is why the client could not follow its last redirect.
    pub(crate) fn rejected(mut rejection: Rejection, unreachable: Option<&str>) -> Self {
        if let (ErrorCode::NotLeader, Some(reason)) = (rejection.code, unreachable) {
            rejection.message = format!("{}; {reason}", rejection.message);
        }
        if rejection.outcome_unknown() {
            Self::OutcomeUnknown(rejection)
        } else {
            Self::Rejected(rejection)
        }
    }

    /// The error for a request whose earlier attempt may have taken effect.
    pub(crate) fn with_unknown_outcome(self) -> Self {
        match self {
            Self::Rejected(rejection) => Self::OutcomeUnknown(rejection),
            Self::ConnectionLost { reason, .. } => Self::lost(true, &reason),
            Self::InvalidReply { .. }
            | Self::Unencodable(_)
            | Self::InvalidThrottle(_)
            | Self::OutcomeUnknown(_) => self,
        }
    }

    /// Names the missing queue of a send or subscription, which the broker does not.
    pub(crate) fn explain_missing(&mut self, queue: &str) {
        if let Self::Rejected(rejection) = self
            && rejection.code == ErrorCode::QueueNotFound
        {
            rejection.message = format!(
                "the queue {queue:?} does not exist; create it first, for example with \
                 Management::ensure_queue"
            );
        }
    }

    /// Whether a settlement's error means that the lease is gone.
    pub(crate) fn ends_lease(&self) -> bool {
        matches!(self, Self::Rejected(_)) || self.code() == Some(ErrorCode::MessageNotFound)
    }

    pub(crate) fn from_code(code: ErrorCode) -> Self {
        Self::Rejected(Rejection::from_code(code))
    }
}

impl From<InvalidThrottle> for RequestError {
    fn from(error: InvalidThrottle) -> Self {
        Self::InvalidThrottle(error)
    }
}

impl From<EncodeError> for RequestError {
    fn from(error: EncodeError) -> Self {
        Self::Unencodable(error)
    }
}

/// Why no connection could be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The address could not be resolved or reached, or the connection broke in the handshake.
    #[error(fmt = shared_error::io)]
    Io(#[from] io::Error),
    /// Connecting and the handshake took longer than the connect timeout.
    #[error(fmt = shared_error::timed_out)]
    TimedOut {
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The server rejected the protocol version or the API key.
    #[error("handshake refused: {0}")]
    Rejected(Rejection),
    /// The peer is not a Fila server.
    #[error("the peer is not a Fila server: {reason}")]
    NotFila {
        /// The problem with its response.
        reason: String,
    },
    /// The API key is too long for the protocol.
    #[error("the API key cannot be sent: {0}")]
    Unencodable(#[source] EncodeError),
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
            Self::Rejected(rejection) => rejection.retryable(),
            Self::NotFila { .. } | Self::Unencodable(_) | Self::InvalidOption(_) => false,
        }
    }

    fn is_refused_by_server(&self) -> bool {
        matches!(self, Self::Rejected(it) if it.code == ErrorCode::Unauthorized)
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotFila, Rejected);

/// Why a subscription ended without being cancelled. No more deliveries follow.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server ended the subscription, or rejected it after a reconnect.
    #[error("subscription ended: {0}")]
    Rejected(Rejection),
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// A delivery frame could not be read.
    #[error("unreadable delivery: {reason}")]
    InvalidDelivery {
        /// A description of the problem.
        reason: Arc<str>,
    },
    /// An unlimited subscription was read more slowly than the server sent. Messages that
    /// overflowed the buffer are redelivered when their leases expire. Set a prefetch to avoid
    /// this.
    #[error("more than {buffer_bytes_max} bytes of deliveries were not read in time")]
    BufferFull {
        /// The limit, in bytes.
        buffer_bytes_max: usize,
    },
}
