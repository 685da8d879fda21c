//! Payloads and key types.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::shared_bytes::SharedBytes;
use crate::typed::DataType;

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
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Datum {
    /// The encoding.
    pub form: DatumForm,
    /// The type of a JSON payload that is not plain `json`.
    pub tag: Option<DataType>,
    /// The bytes.
    #[serde(with = "tanda_base::as_bytes")]
    pub bytes: SharedBytes,
}

impl Datum {
    /// Copies `bytes` into a payload.
    #[must_use]
    pub fn new(form: DatumForm, bytes: &[u8]) -> Self {
        Self {
            form,
            tag: None,
            bytes: bytes.into(),
        }
    }

    /// A value of one of the types that can be nested. `bytes` are the content of a string type,
    /// and otherwise JSON.
    #[must_use]
    pub fn typed(data_type: DataType, bytes: &[u8]) -> Self {
        let form = if data_type == DataType::BinaryString {
            DatumForm::Bytes
        } else if data_type == DataType::Utf8String {
            DatumForm::Text
        } else {
            DatumForm::Json
        };
        let mut datum = Self::new(form, bytes);
        datum.tag = Some(data_type).filter(|it| *it != datum.data_type());
        datum
    }

    /// The type in the published dialect.
    #[must_use]
    pub const fn data_type(&self) -> DataType {
        match (self.tag, self.form) {
            (Some(tag), _) => tag,
            (None, DatumForm::Json) => DataType::Json,
            (None, DatumForm::Text) => DataType::Utf8String,
            (None, DatumForm::Bytes) => DataType::BinaryString,
        }
    }

    /// The bytes as text; empty if they are not UTF-8.
    #[must_use]
    pub fn text(&self) -> &str {
        core::str::from_utf8(&self.bytes).unwrap_or_default()
    }

    pub(crate) fn of_text(text: &str) -> Self {
        Self::new(DatumForm::Text, text.as_bytes())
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
        let bytes = self.bytes.slice(0..64);
        write!(f, "{:?}(\"{}\")", self.form, bytes.escape_ascii())
    }
}

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum KeyType {
    /// One payload with a version.
    Value,
    /// An integer.
    Counter,
    /// A map from field names to payloads.
    Map,
    /// A list of payloads.
    List,
    /// A set of strings.
    Set,
    /// Strings sorted by score.
    Ranking,
    /// A lock; the key exists while it is held.
    Lock,
    /// A type of the published dialect that the other commands cannot read or change.
    Other(DataType),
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

    pub(crate) const fn to_byte(self) -> u8 {
        match self {
            Self::Value => 1,
            Self::Counter => 2,
            Self::Map => 3,
            Self::List => 4,
            Self::Set => 5,
            Self::Ranking => 6,
            Self::Lock => 7,
            Self::Other(it) => it.storage().to_byte(),
        }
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
            Self::Other(it) => it.name(),
        }
    }
}
