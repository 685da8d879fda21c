//! The errors of the published dialect.

use tanda_model::KvError;
use tanda_wire::amaquet::envelope::{Failure, MESSAGE_BYTES_MAX};
use tanda_wire::amaquet::frame::write_frame;
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{ErrorCode, Header, Opcode};

/// An error to send to a client.
#[derive(Debug)]
pub(in crate::amaquet) struct Refusal {
    pub(super) code: Code,
    pub(super) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Code {
    NotFound,
    Exists,
    Conflict,
    WrongType,
    MemoryLimit,
    Busy,
    DuplicateRequest,
    Unauthorized,
    Forbidden,
    Error,
}

impl Refusal {
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        let mut message = message.into();
        message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
        Self { code, message }
    }

    pub(super) fn error(message: impl Into<String>) -> Self {
        Self::new(Code::Error, message)
    }

    /// Converts an error of Tanda's dialect for a request with this opcode.
    pub(in crate::amaquet) fn of(opcode: Opcode, failure: Failure) -> Self {
        let code = match (failure.code, opcode) {
            (ErrorCode::Unauthenticated, Opcode::Auth) => Code::Error,
            (ErrorCode::Unauthenticated, _) => Code::Unauthorized,
            (ErrorCode::WrongType, Opcode::Subscribe) => Code::WrongType,
            (ErrorCode::Forbidden, _) => Code::Forbidden,
            (ErrorCode::NotFound, _) => Code::NotFound,
            (ErrorCode::Exists, _) => Code::Exists,
            (ErrorCode::DuplicateRequest, _) => Code::DuplicateRequest,
            (ErrorCode::Overloaded, _) => Code::Busy,
            _ => Code::Error,
        };
        Self::new(code, failure.message)
    }

    /// Appends the response.
    pub(in crate::amaquet) fn write(&self, out: &mut Vec<u8>, request_id: u64) {
        let header = Header::response(Opcode::Command, request_id);
        let written = write_frame(out, header, u32::MAX, |out| {
            Writer::new(out).object(|out| {
                out.key("ok").bool(false);
                out.key("error").object(|out| {
                    out.key("code").str(self.code.name());
                    out.key("message").str(&self.message);
                });
            });
        });
        debug_assert!(written.is_ok(), "a message is far below the limit");
    }
}

impl Code {
    const fn name(self) -> &'static str {
        match self {
            Self::NotFound => "NOT_FOUND",
            Self::Exists => "EXISTS",
            Self::Conflict => "CONFLICT",
            Self::WrongType => "WRONG_TYPE",
            Self::MemoryLimit => "MEMORY_LIMIT",
            Self::Busy => "BUSY",
            Self::DuplicateRequest => "DUPLICATE_REQUEST",
            Self::Unauthorized => "UNAUTHORIZED",
            Self::Forbidden => "FORBIDDEN",
            Self::Error => "ERROR",
        }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self::of(Opcode::Command, failure)
    }
}

impl From<KvError> for Refusal {
    fn from(error: KvError) -> Self {
        let (code, message) = match error {
            KvError::NotFound => (Code::NotFound, "the key or upload does not exist".into()),
            KvError::VhostNotFound => (Code::NotFound, "the virtual host was deleted".into()),
            KvError::Exists => (Code::Exists, EXISTS.into()),
            KvError::VersionConflict { found } => (
                Code::Conflict,
                format!("expected_version is stale: the key has version {found}"),
            ),
            KvError::WrongType { found } => (
                Code::WrongType,
                format!("the key has the type {}", found.name()),
            ),
            KvError::Forbidden(_, key) => (Code::Forbidden, format!("no access to {key:?}")),
            KvError::TooManyKeys { max } => (
                Code::MemoryLimit,
                format!("the limit of {max} keys is reached"),
            ),
            KvError::LowMemory { problem } => (Code::MemoryLimit, problem),
            KvError::Storage => (Code::MemoryLimit, crate::shortage::cause(None)),
            KvError::Invalid(problem) => (Code::Error, problem),
            KvError::TimedOut => (Code::Error, "the wait has reached the deadline".into()),
            KvError::AnswerTooLarge { bytes_max } => (
                Code::Error,
                format!("the result exceeds {bytes_max} bytes; read it in parts"),
            ),
            error @ (KvError::Cancelled
            | KvError::Overflow { .. }
            | KvError::Held { .. }
            | KvError::StaleToken
            | KvError::BadCursor) => (Code::Error, format!("internal error: {error:?}")),
        };
        Self::new(code, message)
    }
}

const EXISTS: &str =
    "the key or upload exists; a queue or exchange changes its type only after DEL";
