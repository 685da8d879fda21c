//! The reply codes of connection.close, channel.close and basic.return.

use core::fmt;

use crate::code_table::code_table;

/// What a reply code closes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Nothing; the code is informational.
    None,
    /// The channel (the specification's soft errors).
    Channel,
    /// The connection (its hard errors).
    Connection,
}

// `constant` elements of the specification; 312 is defined by RabbitMQ, from AMQP 0-8 (its errata,
// section 9).
code_table! {
    /// The reason a message was returned, or a channel or connection closed. Its name, such as
    /// `NOT_FOUND`, prefixes reply texts.
    pub enum ReplyCode: u16 {
        /// A normal close.
        ReplySuccess = 200, "REPLY_SUCCESS", Scope::None;
        /// The message exceeds the server's size limit.
        ContentTooLarge = 311, "CONTENT_TOO_LARGE", Scope::Channel;
        /// A mandatory message reached no queue; in basic.return, which closes nothing.
        NoRoute = 312, "NO_ROUTE", Scope::None;
        /// An immediate message reached no consumer.
        NoConsumers = 313, "NO_CONSUMERS", Scope::Channel;
        /// An operator closed the connection, or the server is shutting down.
        ConnectionForced = 320, "CONNECTION_FORCED", Scope::Connection;
        /// The virtual host is unknown; RabbitMQ answers 530 instead.
        InvalidPath = 402, "INVALID_PATH", Scope::Connection;
        /// The user lacks permission.
        AccessRefused = 403, "ACCESS_REFUSED", Scope::Channel;
        /// There is no such queue or exchange.
        NotFound = 404, "NOT_FOUND", Scope::Channel;
        /// The queue is exclusive to another connection.
        ResourceLocked = 405, "RESOURCE_LOCKED", Scope::Channel;
        /// A precondition of the method failed.
        PreconditionFailed = 406, "PRECONDITION_FAILED", Scope::Channel;
        /// A frame is malformed.
        FrameError = 501, "FRAME_ERROR", Scope::Connection;
        /// A field has an illegal value.
        SyntaxError = 502, "SYNTAX_ERROR", Scope::Connection;
        /// The method is invalid in the current state.
        CommandInvalid = 503, "COMMAND_INVALID", Scope::Connection;
        /// The channel is not open, or is open already.
        ChannelError = 504, "CHANNEL_ERROR", Scope::Connection;
        /// The frame is invalid in the current state.
        UnexpectedFrame = 505, "UNEXPECTED_FRAME", Scope::Connection;
        /// The server lacks resources.
        ResourceError = 506, "RESOURCE_ERROR", Scope::Connection;
        /// The operation is prohibited, such as opening an unknown virtual host.
        NotAllowed = 530, "NOT_ALLOWED", Scope::Connection;
        /// The feature is not implemented.
        NotImplemented = 540, "NOT_IMPLEMENTED", Scope::Connection;
        /// The server failed.
        InternalError = 541, "INTERNAL_ERROR", Scope::Connection;
    }
    /// What the code closes.
    pub const fn scope(self) -> Scope;
}

impl fmt::Display for ReplyCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.to_wire())
    }
}
