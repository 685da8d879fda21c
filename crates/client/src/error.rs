//! What can go wrong, and what it means for the request that was made.
//!
//! Owns: the errors of every operation, and the two questions a caller asks of them: may the same
//! request succeed later, and may it have taken effect although it failed.
//! Refuses to know: how requests travel.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;

use tanda_wire::fila::error::META_RETRY_AFTER_MS;
use tanda_wire::fila::{EncodeError, ErrorCode};

use crate::shared_error;
use crate::throttle::InvalidThrottle;
use crate::tls;

/// The server's refusal of a request, or of one item of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// Why, for programs.
    pub code: ErrorCode,
    /// Why, for people. Items of a batch carry a code only; their text is then the code's name.
    pub message: String,
    /// More for programs, such as `leader_addr`. Keys without a known meaning are kept. Empty for
    /// items of a batch.
    pub metadata: BTreeMap<String, String>,
}

impl Rejection {
    /// A refusal that came as a code alone, as those in result frames do.
    #[must_use]
    pub fn from_code(code: ErrorCode) -> Self {
        Self {
            code,
            message: code.name().to_owned(),
            metadata: BTreeMap::new(),
        }
    }

    /// Whether the same request may succeed later without being changed.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        code_is_retryable(self.code)
    }

    /// How long the server asks to wait before the next try, in milliseconds.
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

/// Whether a code speaks of a state that passes: load, elections, a disk that is full.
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

/// Why a request failed: sends, settlements, subscriptions and administration alike.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The server refused it; nothing took effect.
    #[error("{0}")]
    Rejected(Rejection),
    /// The connection ended before the answer came.
    #[error(fmt = shared_error::connection_lost)]
    ConnectionLost {
        /// `true`: the request had been handed to the connection and may have taken effect.
        /// `false`: it was never sent.
        outcome_unknown: bool,
        /// What ended the connection.
        reason: Arc<str>,
    },
    /// An answer came that this client cannot read, so the request may have taken effect.
    #[error(fmt = shared_error::invalid_reply)]
    InvalidReply {
        /// What was wrong with it.
        reason: Arc<str>,
    },
    /// A value does not fit the protocol; nothing was sent.
    #[error("nothing was sent: {0}")]
    Unencodable(EncodeError),
    /// A throttle of the subscription that no server takes; nothing was sent.
    #[error("{0}")]
    InvalidThrottle(InvalidThrottle),
}

impl RequestError {
    /// The code of a refusal; `InvalidFrame` for an answer that cannot be read.
    #[must_use]
    pub const fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Rejected(rejection) => Some(rejection.code),
            Self::InvalidReply { .. } => Some(ErrorCode::InvalidFrame),
            Self::InvalidThrottle(_) => Some(ErrorCode::InvalidThrottle),
            Self::ConnectionLost { .. } | Self::Unencodable(_) => None,
        }
    }

    /// The metadata of a refusal, with every key the server sent.
    #[must_use]
    pub const fn metadata(&self) -> Option<&BTreeMap<String, String>> {
        match self {
            Self::Rejected(rejection) => Some(&rejection.metadata),
            Self::ConnectionLost { .. }
            | Self::InvalidReply { .. }
            | Self::Unencodable(_)
            | Self::InvalidThrottle(_) => None,
        }
    }

    /// Whether the same request may succeed later without being changed. Check
    /// [`outcome_unknown`](Self::outcome_unknown) before doing twice what must happen once.
    #[must_use]
    pub const fn retryable(&self) -> bool {
        match self {
            Self::Rejected(rejection) => rejection.retryable(),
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
            Self::InvalidReply { .. } => true,
            Self::Rejected(_) | Self::Unencodable(_) | Self::InvalidThrottle(_) => false,
        }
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
    /// The server refused the handshake, for its version or its API key.
    #[error("handshake refused: {0}")]
    Rejected(Rejection),
    /// The peer does not answer as a Fila server does.
    #[error("the peer is not a Fila server: {reason}")]
    NotFila {
        /// What was wrong with its answer.
        reason: String,
    },
    /// The API key does not fit the protocol.
    #[error("the API key cannot be sent: {0}")]
    Unencodable(#[source] EncodeError),
}

impl ConnectError {
    /// Whether connecting with the same settings may succeed later.
    #[must_use]
    pub fn retryable(&self) -> bool {
        match self {
            Self::Io(error) => tls::problem(error).is_none(),
            Self::TimedOut { .. } => true,
            Self::Rejected(rejection) => rejection.retryable(),
            Self::NotFila { .. } | Self::Unencodable(_) => false,
        }
    }
}

shared_error::impl_shared!(RequestError, ConnectError::NotFila);

/// Why a subscription ended without being cancelled. Nothing more comes from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscriptionError {
    /// The server ended it, or refused to open it again after a reconnect.
    #[error("subscription ended: {0}")]
    Rejected(Rejection),
    /// The connection ended and the client does not reconnect.
    #[error("subscription lost: {reason}")]
    ConnectionLost {
        /// What ended it.
        reason: Arc<str>,
    },
    /// A delivery frame could not be read.
    #[error("unreadable delivery: {reason}")]
    InvalidDelivery {
        /// What was wrong with it.
        reason: Arc<str>,
    },
    /// An unlimited subscription was read more slowly than the server sent. What does not fit the
    /// buffer is delivered again when its leases end. A prefetch avoids this.
    #[error("more than {buffer_bytes_max} bytes of deliveries were not read in time")]
    BufferFull {
        /// The bound in bytes.
        buffer_bytes_max: usize,
    },
}
