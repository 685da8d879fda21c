//! The arguments of a command or an operation.
//!
//! Only the store knows a key's type, so the session parses each argument by its JSON form, and the
//! operation then asks for what it needs. A required argument must have the right form; an optional
//! one otherwise takes its default.

use serde::{Deserialize, Serialize};

use super::{invalid, text};
use crate::datum::Datum;
use crate::op::{KvError, texts_bytes};

/// The maximum size of a string argument or a member. A record stores both with a 16-bit length.
pub const TEXT_BYTES_MAX: usize = 32 << 10;

/// Arguments by name. The last of a name counts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Arguments(pub Vec<(Box<str>, Argument)>);

/// The value of an argument.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Argument {
    /// A boolean.
    Bool(bool),
    /// A number without a fraction, within 64 bits.
    Integer(i128),
    /// Any other finite number.
    Float(f64),
    /// A string.
    Text(Box<str>),
    /// An array of strings.
    Texts(Vec<Box<str>>),
    /// A nested value.
    Value(Datum),
    /// An array of nested values.
    Values(Vec<Datum>),
    /// An object of nested values.
    Fields(Vec<(Box<str>, Datum)>),
    /// An argument that cannot be used, with the reason.
    Invalid(String),
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each fails if the argument is missing or has another form"
)]
impl Arguments {
    /// An argument, unless it is absent.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&Argument> {
        let found = self.0.iter().rev().find(|it| &*it.0 == name);
        found.map(|it| &it.1)
    }

    /// The error for an argument that is not what `wanted` describes.
    pub fn refuse<T>(&self, name: &str, wanted: &str) -> Result<T, KvError> {
        invalid(match self.find(name) {
            None => format!("the argument {name} is missing; it must be {wanted}"),
            Some(Argument::Invalid(problem)) => format!("the argument {name} {problem}"),
            Some(found) => format!(
                "the argument {name} must be {wanted}, not {}",
                found.shown()
            ),
        })
    }

    /// A string.
    pub fn text(&self, name: &str) -> Result<&str, KvError> {
        match self.find(name) {
            Some(Argument::Text(text)) => Ok(text),
            _ => self.refuse(name, "a string"),
        }
    }

    /// An optional string; empty by default. One that is too long is an error.
    pub fn optional_text(&self, name: &str) -> Result<&str, KvError> {
        match self.find(name) {
            Some(Argument::Text(_) | Argument::Invalid(_)) => self.text(name),
            _ => Ok(""),
        }
    }

    /// An array of strings.
    pub fn texts(&self, name: &str) -> Result<&[Box<str>], KvError> {
        match self.find(name) {
            Some(Argument::Texts(texts)) => Ok(texts),
            _ => self.refuse(name, "an array of strings"),
        }
    }

    /// A nested value.
    pub fn value(&self, name: &str) -> Result<&Datum, KvError> {
        match self.find(name) {
            Some(Argument::Value(value)) => Ok(value),
            _ => self.refuse(name, "an object with a type and a value"),
        }
    }

    /// A signed integer.
    pub fn integer(&self, name: &str) -> Result<i64, KvError> {
        self.exact(name, "a signed 64-bit integer")
    }

    /// An unsigned integer.
    pub fn unsigned(&self, name: &str) -> Result<u64, KvError> {
        self.exact(name, "an unsigned 64-bit integer")
    }

    /// A number.
    pub fn number(&self, name: &str) -> Result<f64, KvError> {
        match self.find(name) {
            Some(Argument::Float(number)) => Ok(*number),
            #[expect(clippy::cast_precision_loss, reason = "the nearest double is wanted")]
            Some(Argument::Integer(number)) => Ok(*number as f64),
            _ => self.refuse(name, "a number"),
        }
    }

    /// An optional integer, which may also be digits in a string.
    #[must_use]
    pub fn optional_integer(&self, name: &str) -> Option<i64> {
        let digits = || self.text(name).ok()?.parse().ok();
        self.integer(name).ok().or_else(digits)
    }

    /// An optional number of entries; zero or less means all.
    #[must_use]
    pub fn count(&self, name: &str, default: i64) -> usize {
        let count = usize::try_from(self.optional_integer(name).unwrap_or(default));
        count.ok().filter(|it| *it > 0).unwrap_or(usize::MAX)
    }

    /// An optional boolean; false by default.
    #[must_use]
    pub fn flag(&self, name: &str) -> bool {
        matches!(self.find(name), Some(Argument::Bool(true)))
    }

    /// An optional duration in nanoseconds, given in milliseconds or as a duration string.
    #[must_use]
    pub fn nanos(&self, name: &str) -> Option<i128> {
        let written = || text::parse_duration(self.text(name).ok()?).map(i128::from);
        let millis = self.optional_integer(name);
        millis.map(|it| i128::from(it) * 1_000_000).or_else(written)
    }

    /// An optional duration, rounded up to milliseconds; a negative one is zero.
    #[must_use]
    pub fn millis(&self, name: &str) -> Option<u64> {
        let nanos = u128::try_from(self.nanos(name)?).unwrap_or(0);
        u64::try_from(nanos.div_ceil(1_000_000)).ok()
    }

    fn exact<T: TryFrom<i128>>(&self, name: &str, wanted: &str) -> Result<T, KvError> {
        if let Some(Argument::Integer(number)) = self.find(name)
            && let Ok(number) = T::try_from(*number)
        {
            return Ok(number);
        }
        self.refuse(name, wanted)
    }

    /// Approximate memory usage.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let each = self.0.iter().map(|it| size_of_val(it) + it.1.heap_bytes());
        each.sum()
    }
}

impl Argument {
    fn shown(&self) -> String {
        match self {
            Self::Bool(it) => it.to_string(),
            Self::Integer(it) => it.to_string(),
            Self::Float(it) => format!("{it:?}"),
            Self::Text(it) => text::excerpt(it),
            Self::Texts(_) | Self::Values(_) => "an array".to_owned(),
            Self::Value(_) | Self::Fields(_) | Self::Invalid(_) => "an object".to_owned(),
        }
    }

    fn heap_bytes(&self) -> usize {
        match self {
            Self::Bool(_) | Self::Integer(_) | Self::Float(_) | Self::Invalid(_) => 0,
            Self::Text(it) => it.len(),
            Self::Texts(all) => texts_bytes(all),
            Self::Value(it) => it.memory_bytes(),
            Self::Values(all) => all.iter().map(Datum::memory_bytes).sum(),
            Self::Fields(all) => all.iter().map(|it| it.0.len() + it.1.memory_bytes()).sum(),
        }
    }
}
