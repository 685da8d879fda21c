//! Benchmark errors.

use std::io;

use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::{EncodeError, ErrorCode};

/// An error that stops the program or one workload.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    /// A system call failed.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        source: io::Error,
    },
    /// The server's binary is missing or did not start.
    #[error("{0}")]
    Server(String),
    /// The server violated the protocol.
    #[error("{0}")]
    Protocol(String),
    /// The server violated AMQP, or closed the channel.
    #[error(transparent)]
    Amqp(#[from] tanda_amqp_client::Error),
    /// The server rejected a request that a workload needs.
    #[error("the server rejected {what}: {} ({message})", .code.name())]
    Refused {
        /// The request.
        what: &'static str,
        code: ErrorCode,
        message: String,
    },
    /// A workload did not reach its goal in time.
    #[error("{0}")]
    Stuck(String),
    /// The command line asks for something impossible.
    #[error("{0}")]
    Usage(String),
    /// The bare log failed.
    #[error("{0}")]
    Log(String),
}

impl BenchError {
    /// Wraps an [`io::Error`], for `map_err`.
    pub(crate) fn io(doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { doing, source }
    }

    /// Wraps a `rustix` error, for `map_err`.
    pub(crate) fn os(doing: &'static str) -> impl FnOnce(rustix::io::Errno) -> Self {
        move |source| Self::Io {
            doing,
            source: source.into(),
        }
    }
}

impl From<DecodeError> for BenchError {
    fn from(error: DecodeError) -> Self {
        Self::Protocol(format!(
            "the server sent a body that does not parse: {error}"
        ))
    }
}

impl From<EncodeError> for BenchError {
    fn from(error: EncodeError) -> Self {
        Self::Protocol(error.to_string())
    }
}
