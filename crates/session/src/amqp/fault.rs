//! Channel and connection errors.

use tanda_wire::amqp::{MethodId, ReplyCode, Scope};
use tanda_wire::cursor::{DecodeError, DecodeErrorKind};

use crate::consumer_args::ArgumentError;

/// An error that closes a channel or the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(super) code: ReplyCode,
    /// The text, without the code's name.
    pub(super) text: String,
    /// The method that caused the error.
    pub(super) method: MethodId,
    /// Close the connection even though the code is a channel error.
    is_fatal: bool,
}

impl Fault {
    /// Creates a fault without a method; see [`Fault::by`].
    pub(super) fn new(code: ReplyCode, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
            method: MethodId::NONE,
            is_fatal: false,
        }
    }

    /// Sets the causing method, unless one is already set.
    pub(super) fn by(mut self, method: MethodId) -> Self {
        if self.method == MethodId::NONE {
            self.method = method;
        }
        self
    }

    /// Makes the fault close the connection regardless of its code.
    pub(super) const fn fatal(mut self) -> Self {
        self.is_fatal = true;
        self
    }

    pub(super) fn ends_channel_only(&self) -> bool {
        !self.is_fatal && self.code.scope() == Scope::Channel
    }

    /// `reply-text`.
    pub(super) fn reply_text(&self) -> String {
        format!("{} - {}", self.code.name(), self.text)
    }

    /// A malformed table or property list. RabbitMQ reports an unknown type tag as an internal
    /// error.
    pub(super) fn of_layout(what: &str, error: DecodeError) -> Self {
        let code = if matches!(error.kind, DecodeErrorKind::UnknownTag { .. }) {
            ReplyCode::InternalError
        } else {
            ReplyCode::SyntaxError
        };
        Self::new(code, format!("{what}: {error}"))
    }

    pub(super) fn of_argument(error: ArgumentError) -> Self {
        match error {
            ArgumentError::Layout(error) => Self::of_layout("arguments", error),
            ArgumentError::Invalid(text) => Self::precondition(text),
        }
    }

    /// 403 ACCESS_REFUSED.
    pub(super) fn refused(text: String) -> Self {
        Self::new(ReplyCode::AccessRefused, text)
    }

    /// 406 PRECONDITION_FAILED.
    pub(super) fn precondition(text: impl Into<String>) -> Self {
        Self::new(ReplyCode::PreconditionFailed, text)
    }
}
