//! Header syntax errors. They use reply code 502 and are not fatal by themselves.

use core::fmt;

use super::ReplyCode;
use crate::cursor::DecodeError;

/// An error in a header, and its position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub struct SyntaxError {
    /// The byte offset of the invalid value in the header.
    pub offset: usize,
    /// The map inside the header that holds `field`, such as `props`; `None` for the header itself.
    pub within: Option<&'static str>,
    /// The invalid field; `None` for the header itself or an unknown field.
    pub field: Option<&'static str>,
    /// The problem.
    pub kind: SyntaxErrorKind,
}

/// The kind of a syntax error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyntaxErrorKind {
    /// Invalid MessagePack.
    Malformed(DecodeError),
    /// The one byte that MessagePack never uses, `0xc1`.
    ReservedByte,
    /// A value has the wrong type for its field.
    WrongType {
        /// The type of the field.
        expected: &'static str,
        /// The type that was found.
        found: &'static str,
    },
    /// A number is too large for its field.
    OutOfRange {
        /// The number found.
        value: u64,
        /// The field's maximum.
        value_max: u64,
    },
    /// A key of the header, of `props`, `auth` or `server` that is not text.
    KeyNotText {
        /// The type that was found.
        found: &'static str,
    },
    /// Arrays and maps are nested too deeply.
    TooDeep {
        /// The limit.
        depth_max: usize,
    },
    /// An array of strings has too many items.
    TooManyItems {
        /// The number of items.
        count: u32,
        /// The limit.
        count_max: u32,
    },
    /// Bytes after the end of the header's map.
    TrailingBytes {
        /// The number of trailing bytes.
        count: usize,
    },
}

impl SyntaxError {
    /// The reply code for this error.
    pub const CODE: ReplyCode = ReplyCode::SyntaxError;

    pub(super) const fn new(offset: usize, kind: SyntaxErrorKind) -> Self {
        Self {
            offset,
            within: None,
            field: None,
            kind,
        }
    }

    /// Attributes the error to a field, or to the enclosing map if it already has one.
    #[cold]
    pub(super) const fn in_field(mut self, name: &'static str) -> Self {
        if self.field.is_none() {
            self.field = Some(name);
        } else {
            self.within = Some(name);
        }
        self
    }
}

impl From<DecodeError> for SyntaxError {
    #[cold]
    fn from(error: DecodeError) -> Self {
        Self::new(error.offset, SyntaxErrorKind::Malformed(error))
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.within, self.field) {
            (Some(within), Some(field)) => write!(f, "field {within}.{field}: ")?,
            (_, Some(field)) => write!(f, "field {field}: ")?,
            (_, None) => f.write_str("header: ")?,
        }
        let at = self.offset;
        match self.kind {
            SyntaxErrorKind::Malformed(error) => write!(f, "{error}"),
            SyntaxErrorKind::ReservedByte => {
                write!(
                    f,
                    "the byte 0xc1 at offset {at} starts no MessagePack value"
                )
            }
            SyntaxErrorKind::WrongType { expected, found } => {
                write!(f, "{found} at offset {at} where {expected} belongs")
            }
            SyntaxErrorKind::OutOfRange { value, value_max } => {
                write!(f, "{value} at offset {at} is larger than {value_max}")
            }
            SyntaxErrorKind::KeyNotText { found } => {
                write!(f, "a key at offset {at} is {found}: it must be str")
            }
            SyntaxErrorKind::TooDeep { depth_max } => write!(
                f,
                "more than {depth_max} nested arrays and maps at offset {at}"
            ),
            SyntaxErrorKind::TooManyItems { count, count_max } => write!(
                f,
                "the array at offset {at} has {count} items: {count_max} are allowed"
            ),
            SyntaxErrorKind::TrailingBytes { count } => {
                write!(f, "{count} bytes after the end of its map at offset {at}")
            }
        }
    }
}
