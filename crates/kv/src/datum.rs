//! Payloads and key types.

use core::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The encoding of a [`Datum`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum DatumForm {
    /// The text of one JSON value.
    Json = 1,
    /// Text.
    Text = 2,
    /// Bytes.
    Bytes = 3,
}

impl DatumForm {
    pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Json,
            2 => Self::Text,
            3 => Self::Bytes,
            _ => return None,
        })
    }
}

/// One payload. Clones share the bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Datum {
    /// The encoding.
    pub form: DatumForm,
    /// The bytes.
    #[serde(with = "tanda_base::as_bytes")]
    pub bytes: Arc<[u8]>,
}

impl Datum {
    /// Copies `bytes` into a payload.
    #[must_use]
    pub fn new(form: DatumForm, bytes: &[u8]) -> Self {
        Self {
            form,
            bytes: bytes.into(),
        }
    }

    /// Encodes an integer as JSON.
    #[must_use]
    pub(crate) fn of_integer(value: i64) -> Self {
        Self::new(DatumForm::Json, value.to_string().as_bytes())
    }

    /// Parses a JSON integer.
    #[must_use]
    pub(crate) fn integer(&self) -> Option<i64> {
        let text = (self.form == DatumForm::Json).then_some(&self.bytes)?;
        core::str::from_utf8(text).ok()?.parse().ok()
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        const SHARED: usize = 32;
        SHARED + size_of::<Self>() + self.bytes.len()
    }
}

impl fmt::Debug for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.bytes.get(..64).unwrap_or(&self.bytes);
        write!(f, "{:?}(\"{}\")", self.form, bytes.escape_ascii())
    }
}

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum KeyType {
    /// One payload with a version.
    Value = 1,
    /// An integer.
    Counter = 2,
    /// A map from field names to payloads.
    Map = 3,
    /// A list of payloads.
    List = 4,
    /// A set of strings.
    Set = 5,
    /// Strings sorted by score.
    Ranking = 6,
    /// A lock; the key exists while it is held.
    Lock = 7,
}

impl KeyType {
    pub(crate) const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Value,
            2 => Self::Counter,
            3 => Self::Map,
            4 => Self::List,
            5 => Self::Set,
            6 => Self::Ranking,
            7 => Self::Lock,
            _ => return None,
        })
    }

    /// The type's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Value => "value",
            Self::Counter => "counter",
            Self::Map => "map",
            Self::List => "list",
            Self::Set => "set",
            Self::Ranking => "ranking",
            Self::Lock => "lock",
        }
    }
}
