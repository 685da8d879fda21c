//! Short and long strings: bytes with a one-byte or four-byte length prefix.
//!
//! The specification requires UTF-8 in short strings (§4.2.5.3), but clients send arbitrary bytes
//! in both. Both types therefore hold bytes, and the caller decides whether to check for UTF-8. The
//! types enforce their length limits, so writing cannot fail.

use core::{fmt, str};

/// The maximum length of a short string (§4.2.5.3).
pub const SHORT_STRING_BYTES_MAX: usize = u8::MAX as usize;

/// The maximum length of a long string or table.
///
/// The prefix allows just under 4 GiB. A quarter of that exceeds any real frame, and three such
/// fields, the most a method has, still fit a frame's 32-bit size.
pub const LONG_FIELD_BYTES_MAX: usize = 1 << 30;

const _: () = assert!(3 * LONG_FIELD_BYTES_MAX < u32::MAX as usize);

/// The error for bytes that exceed a field's length limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a {what} of {len} bytes is too long: {len_max} at most")]
pub struct TooLong {
    /// The type of the field.
    pub what: &'static str,
    /// The actual length.
    pub len: usize,
    /// The maximum length.
    pub len_max: usize,
}

/// At most 255 bytes, usually a name.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShortStr<'a> {
    /// At most [`SHORT_STRING_BYTES_MAX`].
    bytes: &'a [u8],
}

impl<'a> ShortStr<'a> {
    /// The empty string.
    pub const EMPTY: Self = Self { bytes: &[] };

    /// Wraps `bytes`.
    ///
    /// # Errors
    /// Fails if longer than [`SHORT_STRING_BYTES_MAX`].
    pub const fn new(bytes: &'a [u8]) -> Result<Self, TooLong> {
        if bytes.len() > SHORT_STRING_BYTES_MAX {
            return Err(TooLong {
                what: "short string",
                len: bytes.len(),
                len_max: SHORT_STRING_BYTES_MAX,
            });
        }
        Ok(Self { bytes })
    }

    /// Truncates `text` to fit, at a character boundary. For literals and human-readable text.
    #[must_use]
    pub const fn clip(text: &'a str) -> Self {
        let end = text.floor_char_boundary(SHORT_STRING_BYTES_MAX);
        let (bytes, _) = text.as_bytes().split_at(end);
        Self { bytes }
    }

    /// Wraps bytes that [`super::field`] read after a one-byte length.
    #[inline]
    pub(super) const fn of_field(bytes: &'a [u8]) -> Self {
        debug_assert!(bytes.len() <= SHORT_STRING_BYTES_MAX);
        Self { bytes }
    }

    /// The bytes.
    #[inline]
    #[must_use]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// The bytes as text.
    ///
    /// # Errors
    /// Fails if they are not UTF-8.
    #[inline]
    pub const fn to_str(self) -> Result<&'a str, str::Utf8Error> {
        str::from_utf8(self.bytes)
    }

    /// The length in bytes.
    #[inline]
    #[must_use]
    pub const fn len(self) -> usize {
        self.bytes.len()
    }

    /// The length as its prefix.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the type holds at most 255 bytes"
    )]
    pub(super) const fn prefix(self) -> u8 {
        self.bytes.len() as u8
    }

    /// Whether the string is empty.
    #[inline]
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.bytes.is_empty()
    }
}

/// Escapes bytes that are not printable ASCII.
impl fmt::Display for ShortStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bytes.escape_ascii().fmt(f)
    }
}

impl fmt::Debug for ShortStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{self}\"")
    }
}

impl<'a> TryFrom<&'a str> for ShortStr<'a> {
    type Error = TooLong;

    fn try_from(text: &'a str) -> Result<Self, TooLong> {
        Self::new(text.as_bytes())
    }
}

/// At most [`LONG_FIELD_BYTES_MAX`] bytes.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LongStr<'a> {
    /// At most [`LONG_FIELD_BYTES_MAX`].
    bytes: &'a [u8],
}

impl<'a> LongStr<'a> {
    /// Wraps `bytes`.
    ///
    /// # Errors
    /// Fails if longer than [`LONG_FIELD_BYTES_MAX`].
    pub const fn new(bytes: &'a [u8]) -> Result<Self, TooLong> {
        match long_field(bytes, "long string") {
            Ok(bytes) => Ok(Self { bytes }),
            Err(error) => Err(error),
        }
    }

    /// Truncates `text` to fit, at a character boundary. A literal always fits.
    #[must_use]
    pub const fn clip(text: &'a str) -> Self {
        let end = text.floor_char_boundary(LONG_FIELD_BYTES_MAX);
        let (bytes, _) = text.as_bytes().split_at(end);
        Self { bytes }
    }

    /// The bytes.
    #[inline]
    #[must_use]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// The bytes as text.
    ///
    /// # Errors
    /// Fails if they are not UTF-8.
    #[inline]
    pub const fn to_str(self) -> Result<&'a str, str::Utf8Error> {
        str::from_utf8(self.bytes)
    }

    /// The length in bytes.
    #[inline]
    #[must_use]
    pub const fn len(self) -> usize {
        self.bytes.len()
    }

    /// Whether the string is empty.
    #[inline]
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.bytes.is_empty()
    }
}

/// Shows only the length, because long strings carry passwords.
impl fmt::Debug for LongStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LongStr({} bytes)", self.len())
    }
}

impl<'a> TryFrom<&'a str> for LongStr<'a> {
    type Error = TooLong;

    fn try_from(text: &'a str) -> Result<Self, TooLong> {
        Self::new(text.as_bytes())
    }
}

/// Checks the length limit of a long field.
pub(super) const fn long_field<'a>(
    bytes: &'a [u8],
    what: &'static str,
) -> Result<&'a [u8], TooLong> {
    if bytes.len() > LONG_FIELD_BYTES_MAX {
        return Err(TooLong {
            what,
            len: bytes.len(),
            len_max: LONG_FIELD_BYTES_MAX,
        });
    }
    Ok(bytes)
}

/// The length of a checked long field as its prefix.
#[inline]
#[expect(
    clippy::cast_possible_truncation,
    reason = "LONG_FIELD_BYTES_MAX is less than 2^32"
)]
pub(super) const fn long_prefix(bytes: &[u8]) -> u32 {
    debug_assert!(bytes.len() <= LONG_FIELD_BYTES_MAX);
    bytes.len() as u32
}
