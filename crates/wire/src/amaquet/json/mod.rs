//! JSON (RFC 8259), validated once and read in place.
//!
//! A library that builds a value tree would not preserve the original text, and would round
//! integers beyond 64 bits unless the entire program paid for arbitrary precision.

mod indexed;
mod number;
mod read;
mod scan;
mod text;
mod write;

use core::fmt;

pub use indexed::IndexedObject;
pub use number::Number;
pub use read::{Array, Object};
pub use write::{Writer, escape, escaped_len};

/// The maximum nesting depth of arrays and objects.
pub const DEPTH_MAX: usize = 128;
/// The maximum nesting depth of incoming values. Responses add up to five levels and must stay
/// readable by libraries that stop at 128.
pub const INCOMING_DEPTH_MAX: usize = 120;
/// Longest number, in bytes.
pub const NUMBER_BYTES_MAX: usize = 512;

/// The validated text of one value, without surrounding whitespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Json<'a>(&'a str);

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JsonKind {
    /// `null`
    Null,
    /// `true` or `false`
    Bool,
    /// A number.
    Number,
    /// A string.
    String,
    /// An array.
    Array,
    /// An object.
    Object,
}

impl JsonKind {
    /// The name with an article, for error messages.
    #[must_use]
    pub const fn described(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool => "a bool",
            Self::Number => "a number",
            Self::String => "a string",
            Self::Array => "an array",
            Self::Object => "an object",
        }
    }
}

/// An error for invalid or unsupported JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub struct JsonError {
    /// The byte offset.
    pub at: usize,
    /// The problem.
    pub problem: JsonProblem,
}

/// The reason JSON is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JsonProblem {
    /// Invalid UTF-8.
    Utf8,
    /// The input is empty or ends within a value.
    End,
    /// An unexpected byte.
    Unexpected {
        /// The byte.
        found: u8,
    },
    /// Nesting is too deep.
    Depth {
        /// The maximum depth.
        max: usize,
    },
    /// A number of more than [`NUMBER_BYTES_MAX`] bytes.
    NumberLength,
    /// An integer beyond 64 bits, or a number beyond a double.
    NumberRange,
    /// An invalid escape sequence.
    Escape,
    /// An unpaired surrogate.
    Surrogate,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.at;
        match self.problem {
            JsonProblem::Utf8 => write!(f, "byte {at} is not UTF-8"),
            JsonProblem::End => write!(f, "the JSON ends too early, at byte {at}"),
            JsonProblem::Unexpected { found } => {
                let found = [found];
                let found = found.escape_ascii();
                write!(f, "\"{found}\" at byte {at} is unexpected")
            }
            JsonProblem::Depth { max } => {
                write!(f, "more than {max} nested arrays and objects at byte {at}")
            }
            JsonProblem::NumberLength => write!(
                f,
                "the number at byte {at} is longer than {NUMBER_BYTES_MAX} bytes"
            ),
            JsonProblem::NumberRange => write!(
                f,
                "the number at byte {at} does not fit (integers have 64 bits, others are doubles)"
            ),
            JsonProblem::Escape => write!(f, "an invalid escape at byte {at}"),
            JsonProblem::Surrogate => write!(f, "an unpaired surrogate at byte {at}"),
        }
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, JsonError> {
    core::str::from_utf8(bytes).map_err(|error| JsonError {
        at: error.valid_up_to(),
        problem: JsonProblem::Utf8,
    })
}

impl<'a> Json<'a> {
    /// Validates one value, with optional surrounding whitespace.
    ///
    /// # Errors
    /// Fails if the JSON is invalid or exceeds a limit.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, JsonError> {
        Self::parse_within(bytes, DEPTH_MAX, true)
    }

    /// Like [`Self::parse`], but limited to [`INCOMING_DEPTH_MAX`] so the value can be embedded in
    /// responses.
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub fn parse_incoming(bytes: &'a [u8]) -> Result<Self, JsonError> {
        Self::parse_within(bytes, INCOMING_DEPTH_MAX, true)
    }

    /// Like [`Self::parse_incoming`], but accepts numbers of any size. [`Self::as_number`] returns
    /// `None` for one that is out of range.
    ///
    /// # Errors
    /// Fails if the JSON is invalid or nests too deeply.
    pub fn parse_with_any_numbers(bytes: &'a [u8]) -> Result<Self, JsonError> {
        Self::parse_within(bytes, INCOMING_DEPTH_MAX, false)
    }

    fn parse_within(
        bytes: &'a [u8],
        depth_max: usize,
        limits_numbers: bool,
    ) -> Result<Self, JsonError> {
        let text = utf8(bytes)?;
        let span = scan::whole(text.as_bytes(), depth_max, limits_numbers, |_| {})?;
        Ok(Self(text.get(span).unwrap_or_default()))
    }

    /// Wraps text that is already validated.
    const fn known(text: &'a str) -> Self {
        Self(text)
    }

    /// The raw text.
    #[must_use]
    pub const fn text(self) -> &'a str {
        self.0
    }

    /// The type of the value.
    #[must_use]
    pub fn kind(self) -> JsonKind {
        match self.0.as_bytes().first() {
            Some(b'n') | None => JsonKind::Null,
            Some(b't' | b'f') => JsonKind::Bool,
            Some(b'"') => JsonKind::String,
            Some(b'[') => JsonKind::Array,
            Some(b'{') => JsonKind::Object,
            Some(_) => JsonKind::Number,
        }
    }
}
