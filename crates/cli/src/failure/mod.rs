//! Command failures: their messages, hints and exit codes.

use std::{fmt, io, process::ExitCode};

use tanda_client::{ConnectError, ErrorCode, RequestError, SubscriptionError};

use crate::text::{note, printable};

mod connect;
mod hints;

pub(crate) use connect::tls_remedy;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// The queue, message or key does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The broker rejected the request, or its response is unusable.
    #[error("{0}")]
    Refused(String),
    /// A dry run has found a difference, or a followed job has ended without completing.
    #[error("{0}")]
    Differs(String),
    /// The Fila listener is unreachable.
    #[error(fmt = connect::explain)]
    Connect {
        addr: String,
        /// Whether an API key was given.
        has_key: bool,
        source: ConnectError,
    },
    /// An I/O or OS operation failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// Completes "cannot ...".
        action: String,
        source: io::Error,
    },
    /// Writing to standard output failed. A closed pipe is not reported as an error.
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
}

/// The metadata key that holds the address of the queue's leader in a rejection.
const LEADER_ADDR: &str = "leader_addr";

/// The most common cause of a connection failure.
pub(crate) const IS_IT_RUNNING: &str = "is `tanda serve` running?";

/// How to pass a key, for error messages.
pub(crate) const HOW_TO_GIVE: &str = "--api-key-file FILE, or TANDA_API_KEY in the environment";

impl Failure {
    pub(crate) fn io(action: impl Into<String>, source: io::Error) -> Self {
        let action = action.into();
        Self::Io { action, source }
    }

    /// A failed Fila request. `action` completes "cannot ...".
    pub(crate) fn request(action: impl fmt::Display, error: &RequestError) -> Self {
        let text = format!("cannot {action}: {}", explain(error));
        if error.code().is_some_and(is_not_found) {
            Self::NotFound(text)
        } else {
            Self::Refused(text)
        }
    }

    /// A subscription that ended unexpectedly.
    pub(crate) fn subscription(error: &SubscriptionError) -> Self {
        let SubscriptionError::Rejected(rejection) = error else {
            return Self::Refused(error.to_string());
        };
        let text = explain(&RequestError::Rejected(rejection.clone()));
        Self::Refused(format!("the subscription ended: {text}"))
    }

    /// Prints the failure to standard error and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        if let Self::Output(error) = self
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            return ExitCode::SUCCESS;
        }
        note(self);
        ExitCode::from(match self {
            Self::Usage(_) => 2,
            Self::NotFound(_) => 3,
            Self::Differs(_) => 4,
            Self::Refused(_) | Self::Connect { .. } | Self::Io { .. } | Self::Output(_) => 1,
        })
    }
}

fn is_not_found(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::QueueNotFound
            | ErrorCode::MessageNotFound
            | ErrorCode::ParentQueueNotFound
            | ErrorCode::NodeNotFound
            | ErrorCode::ApiKeyNotFound
            | ErrorCode::ThrottleNotFound
    )
}

/// Formats a client error together with its hint.
pub(crate) fn explain(error: &RequestError) -> String {
    let Some(hint) = error.code().and_then(hints::of) else {
        return error.to_string();
    };
    // These errors are more specific than the hints for their codes.
    if let RequestError::InvalidThrottle(_) | RequestError::OutcomeUnknown(_) = error {
        return error.to_string();
    }
    // The client's own advice is for Rust programs.
    if let Some(code @ ErrorCode::QueueNotFound) = error.code() {
        return format!("{hint} ({code})");
    }
    match error
        .metadata()
        .and_then(|metadata| metadata.get(LEADER_ADDR))
    {
        Some(leader) => format!(
            "{hint}; connect to it with --addr {} ({error})",
            printable(leader.as_bytes())
        ),
        None => format!("{hint} ({error})"),
    }
}

#[cfg(test)]
mod tests {
    use tanda_client::Rejection;

    use super::*;

    #[test]
    fn a_missing_queue_is_not_found_and_says_what_to_do() {
        let error = RequestError::Rejected(Rejection::from_code(ErrorCode::QueueNotFound));
        let failure = Failure::request("send to \"q\"", &error);
        assert!(matches!(failure, Failure::NotFound(_)));
        let text = failure.to_string();
        assert!(text.starts_with("cannot send to \"q\": there is no such queue"));
    }

    #[test]
    fn the_leader_is_named() {
        let mut rejection = Rejection::from_code(ErrorCode::NotLeader);
        let leader = "10.0.0.2:5555".to_owned();
        rejection.metadata.insert(LEADER_ADDR.to_owned(), leader);
        let text = explain(&RequestError::Rejected(rejection));
        assert!(text.contains("--addr 10.0.0.2:5555"), "{text}");
    }
}
