//! Field tables and arrays (§4.2.5.5, §4.2.5.4), kept as bytes and parsed one entry at a time.
//!
//! ```text
//! table: u32 length in bytes | entries: shortstr key | u8 tag | value
//! array: u32 length in bytes | items:                  u8 tag | value
//! ```
//!
//! Keys may repeat; the first one wins, as in RabbitMQ. Each entry and item exposes its raw bytes,
//! so it can be copied verbatim.

use core::fmt;

use super::field::Field;
use super::strings::{LONG_FIELD_BYTES_MAX, ShortStr, TooLong, long_field};
use super::value::Value;
use crate::cursor::{DecodeError, DecodeErrorKind, Reader};

/// The maximum nesting depth of tables and arrays, including the outermost.
pub const DEPTH_MAX: u8 = 64;

/// An unparsed field table.
#[derive(Clone, Copy, Default)]
pub struct Table<'a> {
    /// Without the length; at most [`LONG_FIELD_BYTES_MAX`].
    entries: &'a [u8],
    /// The number of enclosing tables and arrays; less than [`DEPTH_MAX`].
    depth: u8,
}

/// An unparsed field array.
#[derive(Clone, Copy, Default)]
pub struct Array<'a> {
    /// Without the length; at most [`LONG_FIELD_BYTES_MAX`].
    items: &'a [u8],
    /// The number of enclosing tables and arrays; less than [`DEPTH_MAX`].
    depth: u8,
}

/// One entry of a table.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Entry<'a> {
    /// The key.
    pub key: ShortStr<'a>,
    /// The value.
    pub value: Value<'a>,
    /// The encoded tag and value.
    pub raw_value: &'a [u8],
    /// The encoded key, tag and value.
    pub raw: &'a [u8],
}

/// One item of an array.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Item<'a> {
    /// The value.
    pub value: Value<'a>,
    /// The encoded tag and value.
    pub raw: &'a [u8],
}

impl<'a> Table<'a> {
    /// No entries.
    pub const EMPTY: Self = Self {
        entries: &[],
        depth: 0,
    };

    /// Wraps encoded entries without validating them; see [`Table::validate`].
    ///
    /// # Errors
    /// Fails if longer than [`LONG_FIELD_BYTES_MAX`].
    pub const fn new(entries: &'a [u8]) -> Result<Self, TooLong> {
        match long_field(entries, "table") {
            Ok(entries) => Ok(Self { entries, depth: 0 }),
            Err(error) => Err(error),
        }
    }

    /// The table found at `at`, in a table or array of this depth.
    pub(super) fn nested(
        entries: &'a [u8],
        at: &Reader<'_>,
        depth: u8,
    ) -> Result<Self, DecodeError> {
        let depth = deeper(entries, at, depth)?;
        Ok(Self { entries, depth })
    }

    /// The encoded entries, without the length prefix.
    #[inline]
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.entries
    }

    /// Whether the table is empty.
    #[inline]
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Iterates over the entries in order, stopping after the first error.
    #[must_use]
    pub const fn iter(&self) -> Entries<'a> {
        Entries {
            reader: Reader::new(self.entries),
            depth: self.depth,
        }
    }

    /// Returns the value of the first entry with this key.
    ///
    /// # Errors
    /// Fails if an earlier entry is malformed.
    pub fn find(&self, key: &[u8]) -> Result<Option<Value<'a>>, DecodeError> {
        for entry in *self {
            let entry = entry?;
            if entry.key.as_bytes() == key {
                return Ok(Some(entry.value));
            }
        }
        Ok(None)
    }

    /// Validates all entries recursively.
    ///
    /// # Errors
    /// Returns the first error, with its offset relative to this table's entries.
    pub fn validate(&self) -> Result<(), DecodeError> {
        let mut entries = self.iter();
        loop {
            let at = entries.reader.offset();
            match entries.next() {
                Some(entry) => {
                    let Entry { value, raw, .. } = entry?;
                    validate_nested(&value, at + raw.len())?;
                }
                None => return Ok(()),
            }
        }
    }
}

impl<'a> Array<'a> {
    /// No items.
    pub const EMPTY: Self = Self {
        items: &[],
        depth: 0,
    };

    /// Wraps encoded items without validating them; see [`Array::validate`].
    ///
    /// # Errors
    /// Fails if longer than [`LONG_FIELD_BYTES_MAX`].
    pub const fn new(items: &'a [u8]) -> Result<Self, TooLong> {
        match long_field(items, "array") {
            Ok(items) => Ok(Self { items, depth: 0 }),
            Err(error) => Err(error),
        }
    }

    /// The array found at `at`, in a table or array of this depth.
    pub(super) fn nested(items: &'a [u8], at: &Reader<'_>, depth: u8) -> Result<Self, DecodeError> {
        let depth = deeper(items, at, depth)?;
        Ok(Self { items, depth })
    }

    /// The encoded items, without the length prefix.
    #[inline]
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.items
    }

    /// Whether the array is empty.
    #[inline]
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Iterates over the items in order, stopping after the first error.
    #[must_use]
    pub const fn iter(&self) -> Items<'a> {
        Items {
            reader: Reader::new(self.items),
            depth: self.depth,
        }
    }

    /// Validates all items recursively.
    ///
    /// # Errors
    /// Returns the first error, with its offset relative to this array's items.
    pub fn validate(&self) -> Result<(), DecodeError> {
        let mut items = self.iter();
        loop {
            let at = items.reader.offset();
            match items.next() {
                Some(item) => {
                    let Item { value, raw } = item?;
                    validate_nested(&value, at + raw.len())?;
                }
                None => return Ok(()),
            }
        }
    }
}

/// Validates the contents of a value that ends at `end`. [`DEPTH_MAX`] bounds the recursion.
fn validate_nested(value: &Value<'_>, end: usize) -> Result<(), DecodeError> {
    let (inner, len) = if let Value::Table(table) = value {
        (table.validate(), table.entries.len())
    } else if let Value::Array(array) = value {
        (array.validate(), array.items.len())
    } else {
        return Ok(());
    };
    inner.map_err(|error| DecodeError {
        offset: error.offset + end.saturating_sub(len),
        kind: error.kind,
    })
}

/// The depth of a table or array found at `at` in another of `depth`.
fn deeper(bytes: &[u8], at: &Reader<'_>, depth: u8) -> Result<u8, DecodeError> {
    let depth = depth.saturating_add(1);
    if depth >= DEPTH_MAX {
        return Err(at.error(DecodeErrorKind::TooDeep {
            depth_max: DEPTH_MAX,
        }));
    }
    // A nested value is never larger than its container.
    debug_assert!(bytes.len() <= LONG_FIELD_BYTES_MAX);
    Ok(depth)
}

/// The entries of a [`Table`].
#[derive(Debug, Clone)]
pub struct Entries<'a> {
    reader: Reader<'a>,
    depth: u8,
}

impl<'a> Iterator for Entries<'a> {
    type Item = Result<Entry<'a>, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.reader.remaining() == 0 {
            return None;
        }
        let entry = read_entry(&mut self.reader, self.depth);
        if entry.is_err() {
            self.reader = Reader::new(&[]);
        }
        Some(entry)
    }
}

fn read_entry<'a>(r: &mut Reader<'a>, depth: u8) -> Result<Entry<'a>, DecodeError> {
    let before = *r;
    let key = ShortStr::read(r)?;
    let before_value = *r;
    let value = Value::read(r, depth)?;
    Ok(Entry {
        key,
        value,
        raw_value: r.since(&before_value),
        raw: r.since(&before),
    })
}

/// The items of an [`Array`].
#[derive(Debug, Clone)]
pub struct Items<'a> {
    reader: Reader<'a>,
    depth: u8,
}

impl<'a> Iterator for Items<'a> {
    type Item = Result<Item<'a>, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.reader.remaining() == 0 {
            return None;
        }
        let before = self.reader;
        let value = Value::read(&mut self.reader, self.depth);
        let raw = self.reader.since(&before);
        if value.is_err() {
            self.reader = Reader::new(&[]);
        }
        Some(value.map(|value| Item { value, raw }))
    }
}

/// Compares the bytes, ignoring nesting depth.
impl PartialEq for Table<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Table<'_> {}

/// Compares the bytes, ignoring nesting depth.
impl PartialEq for Array<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.items == other.items
    }
}

impl Eq for Array<'_> {}

impl<'a> IntoIterator for Table<'a> {
    type Item = Result<Entry<'a>, DecodeError>;
    type IntoIter = Entries<'a>;

    fn into_iter(self) -> Entries<'a> {
        self.iter()
    }
}

impl<'a> IntoIterator for Array<'a> {
    type Item = Result<Item<'a>, DecodeError>;
    type IntoIter = Items<'a>;

    fn into_iter(self) -> Items<'a> {
        self.iter()
    }
}

/// Shows only the length, because headers may be confidential.
impl fmt::Debug for Table<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Table({} bytes)", self.entries.len())
    }
}

/// Shows only the length, because headers may be confidential.
impl fmt::Debug for Array<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Array({} bytes)", self.items.len())
    }
}
