//! Why a measurement could not be made.

use std::io;

use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::{EncodeError, ErrorCode};

/// What stopped the program or one workload.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    /// A system call failed; the text says what it was for.
    #[error("{doing}: {source}")]
    Io {
        /// What was being done.
        doing: &'static str,
        /// What the system said.
        source: io::Error,
    },
    /// The server's binary is not there, or did not start.
    #[error("{0}")]
    Server(String),
    /// The server sent what the protocol does not allow here.
    #[error("{0}")]
    Protocol(String),
    /// The server refused what a workload needs.
    #[error("the server refused {what}: {} ({message})", .code.name())]
    Refused {
        /// The request.
        what: &'static str,
        /// Its answer.
        code: ErrorCode,
        /// Its words.
        message: String,
    },
    /// A workload did not get done what it must within its time.
    #[error("{0}")]
    Stuck(String),
    /// The bare log failed.
    #[error("{0}")]
    Log(String),
}

impl BenchError {
    /// Turns an [`io::Error`] into one of ours; for `map_err`.
    pub(crate) fn io(doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { doing, source }
    }

    /// The same for errors of `rustix`.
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
