//! The reply codes of connection.close, channel.close and basic.return.

use core::fmt;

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

macro_rules! reply_codes {
    ($( $(#[$meta:meta])* $Variant:ident = $number:literal, $name:literal, $Scope:ident; )*) => {
        /// The reason a message was returned, or a channel or connection closed.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u16)]
        pub enum ReplyCode {
            $( $(#[$meta])* $Variant = $number, )*
        }

        impl ReplyCode {
            /// All codes, in numeric order.
            pub const ALL: &'static [Self] = &[$( Self::$Variant, )*];

            /// Parses a wire value.
            #[must_use]
            pub const fn from_wire(number: u16) -> Option<Self> {
                match number {
                    $( $number => Some(Self::$Variant), )*
                    _ => None,
                }
            }

            /// The name that prefixes reply texts, such as `NOT_FOUND`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$Variant => $name, )*
                }
            }

            /// What the code closes.
            #[must_use]
            pub const fn scope(self) -> Scope {
                match self {
                    $( Self::$Variant => Scope::$Scope, )*
                }
            }
        }
    };
}

// `constant` elements of the specification; 312 is defined by RabbitMQ, from AMQP 0-8 (its errata,
// section 9).
reply_codes! {
    /// A normal close.
    ReplySuccess = 200, "REPLY_SUCCESS", None;
    /// The message exceeds the server's size limit.
    ContentTooLarge = 311, "CONTENT_TOO_LARGE", Channel;
    /// A mandatory message reached no queue; in basic.return, which closes nothing.
    NoRoute = 312, "NO_ROUTE", None;
    /// An immediate message reached no consumer.
    NoConsumers = 313, "NO_CONSUMERS", Channel;
    /// An operator closed the connection, or the server is shutting down.
    ConnectionForced = 320, "CONNECTION_FORCED", Connection;
    /// The virtual host is unknown; RabbitMQ answers 530 instead.
    InvalidPath = 402, "INVALID_PATH", Connection;
    /// The user lacks permission.
    AccessRefused = 403, "ACCESS_REFUSED", Channel;
    /// There is no such queue or exchange.
    NotFound = 404, "NOT_FOUND", Channel;
    /// The queue is exclusive to another connection.
    ResourceLocked = 405, "RESOURCE_LOCKED", Channel;
    /// A precondition of the method failed.
    PreconditionFailed = 406, "PRECONDITION_FAILED", Channel;
    /// A frame is malformed.
    FrameError = 501, "FRAME_ERROR", Connection;
    /// A field has an illegal value.
    SyntaxError = 502, "SYNTAX_ERROR", Connection;
    /// The method is invalid in the current state.
    CommandInvalid = 503, "COMMAND_INVALID", Connection;
    /// The channel is not open, or is open already.
    ChannelError = 504, "CHANNEL_ERROR", Connection;
    /// The frame is invalid in the current state.
    UnexpectedFrame = 505, "UNEXPECTED_FRAME", Connection;
    /// The server lacks resources.
    ResourceError = 506, "RESOURCE_ERROR", Connection;
    /// The operation is prohibited, such as opening an unknown virtual host.
    NotAllowed = 530, "NOT_ALLOWED", Connection;
    /// The feature is not implemented.
    NotImplemented = 540, "NOT_IMPLEMENTED", Connection;
    /// The server failed.
    InternalError = 541, "INTERNAL_ERROR", Connection;
}

impl ReplyCode {
    /// The wire value.
    #[inline]
    #[must_use]
    pub const fn to_wire(self) -> u16 {
        self as u16
    }
}

impl fmt::Display for ReplyCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.to_wire())
    }
}
