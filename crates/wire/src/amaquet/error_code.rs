//! Error codes (`Errors`).

use core::fmt;

/// Defines the error codes: variant and wire name.
macro_rules! error_codes {
    ($( $(#[$meta:meta])* $variant:ident = $name:literal; )*) => {
        /// A machine-readable error code.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ErrorCode {
            $( $(#[$meta])* $variant, )*
        }

        impl ErrorCode {
            crate::code_table::code_table!(@names { $( $variant $name, )* });

            /// Parses a wire name.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                Some(match name {
                    $( $name => Self::$variant, )*
                    _ => return None,
                })
            }
        }
    };
}

error_codes! {
    /// The request is malformed.
    BadRequest = "BAD_REQUEST";
    /// No command has this name.
    UnknownCommand = "UNKNOWN_COMMAND";
    /// No operation has this number.
    UnknownOpcode = "UNKNOWN_OPCODE";
    /// The frame has an unsupported protocol version.
    UnsupportedVersion = "UNSUPPORTED_VERSION";
    /// The frame is malformed or truncated.
    BadFrame = "BAD_FRAME";
    /// The request or its result exceeds a size limit.
    PayloadTooLarge = "PAYLOAD_TOO_LARGE";
    /// The connection is not authenticated.
    Unauthenticated = "UNAUTHENTICATED";
    /// The caller lacks the permission.
    Forbidden = "FORBIDDEN";
    /// The resource does not exist.
    NotFound = "NOT_FOUND";
    /// The key is of another kind.
    WrongType = "WRONG_TYPE";
    /// The resource already exists.
    Exists = "EXISTS";
    /// The resource is not in the required state.
    Conflict = "CONFLICT";
    /// The request id is in use.
    DuplicateRequest = "DUPLICATE_REQUEST";
    /// The server is temporarily out of capacity.
    Overloaded = "OVERLOADED";
    /// The request was cancelled.
    Cancelled = "CANCELLED";
    /// A wait timed out.
    Timeout = "TIMEOUT";
    /// The broker failed.
    Internal = "INTERNAL";
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
