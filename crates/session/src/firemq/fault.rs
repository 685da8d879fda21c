//! Errors sent to the peer.

use tanda_wire::firemq::{ReplyCode, SyntaxError};

use crate::consumer_args::ArgumentError;

/// The content of an `error`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The request id; 0 = none.
    pub(super) rid: u64,
    pub(super) code: ReplyCode,
    pub(super) text: String,
    /// Whether the connection closes.
    pub(super) fatal: bool,
}

impl Fault {
    /// Creates a non-fatal fault without a request id; see [`Fault::of`].
    pub(super) fn new(code: ReplyCode, text: impl Into<String>) -> Self {
        Self {
            rid: 0,
            code,
            text: text.into(),
            fatal: false,
        }
    }

    /// Sets the request id.
    pub(super) const fn of(mut self, rid: u64) -> Self {
        self.rid = rid;
        self
    }

    /// Makes the fault close the connection.
    pub(super) const fn fatal(mut self) -> Self {
        self.fatal = true;
        self
    }

    /// A malformed header.
    pub(super) fn of_header(error: &SyntaxError) -> Self {
        Self::new(SyntaxError::CODE, error.to_string())
    }

    /// 403 ACCESS_REFUSED.
    pub(super) fn refused(text: impl Into<String>) -> Self {
        Self::new(ReplyCode::AccessRefused, text)
    }

    /// 406 PRECONDITION_FAILED.
    pub(super) fn precondition(text: impl Into<String>) -> Self {
        Self::new(ReplyCode::PreconditionFailed, text)
    }

    pub(super) fn of_argument(error: ArgumentError) -> Self {
        match error {
            ArgumentError::Layout(error) => Self::precondition(format!("arguments: {error}")),
            ArgumentError::Invalid(text) => Self::precondition(text),
        }
    }
}
