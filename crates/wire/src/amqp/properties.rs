//! Encoded message properties: the flags, then a value for each flag that is set.
//!
//! ```text
//! u16 flags, highest bit first; bit 0: another flag word follows | values in the order of flags
//! ```
//!
//! The layout is validated once; individual values can then be read or edited without touching the
//! others. The headers table is parsed on demand. [`super::property`] defines the properties.

use core::fmt;

use super::field::Field;
use super::property::{KNOWN_FLAGS, LAYOUTS, Layout, Property, PropertyKind};
use crate::cursor::{DecodeError, DecodeErrorKind, Reader};

/// Flag bit 0: another word of flags follows (§4.2.6.1).
const FLAG_MORE: u16 = 1;

/// A validated view of encoded properties.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Properties<'a> {
    /// The encoded flags and values.
    raw: &'a [u8],
    /// The first word of flags.
    flags: u16,
    /// Bytes of flags; at least 2.
    values_at: usize,
}

impl Default for Properties<'_> {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl<'a> Properties<'a> {
    /// No properties.
    pub const EMPTY: Self = Self {
        raw: &[0, 0],
        flags: 0,
        values_at: 2,
    };

    /// Validates flags and values that fill all of `raw`.
    ///
    /// The unused bit 1 and empty continuation flag words are ignored, as in RabbitMQ. A flag set
    /// in a continuation word is an error, because the length of its value is unknown.
    ///
    /// # Errors
    /// Fails if a value is malformed, bytes are left over, or an unknown flag is set.
    #[inline]
    pub fn decode(raw: &'a [u8]) -> Result<Self, DecodeError> {
        let mut r = Reader::new(raw);
        let flags = r.u16_be()?;
        if flags & FLAG_MORE != 0 {
            skip_further_flags(&mut r)?;
        }
        let values_at = r.offset();
        let mut left = flags & KNOWN_FLAGS;
        while left != 0 {
            let bit = 15 - left.leading_zeros();
            left &= !(1 << bit);
            skip_value(&mut r, bit)?;
        }
        if r.remaining() != 0 {
            return Err(r.error(DecodeErrorKind::TrailingBytes {
                have: r.remaining(),
            }));
        }
        Ok(Self {
            raw,
            flags,
            values_at,
        })
    }

    /// The encoded flags and values, unchanged.
    #[inline]
    #[must_use]
    pub const fn raw(&self) -> &'a [u8] {
        self.raw
    }

    /// Whether no property is set.
    #[inline]
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.flags & KNOWN_FLAGS == 0
    }

    /// Whether this property is set.
    #[inline]
    #[must_use]
    pub const fn has(&self, kind: PropertyKind) -> bool {
        self.flags & kind.flag() != 0
    }

    /// The encoded value of a property, including any length prefix.
    #[inline]
    #[must_use]
    pub fn raw_value(&self, kind: PropertyKind) -> Option<&'a [u8]> {
        if !self.has(kind) {
            return None;
        }
        let mut r = Reader::new(self.raw.get(self.values_at..)?);
        // Values of higher bits come first. They are validated, so skipping cannot fail.
        let mut before = self.flags & !(kind.flag() | (kind.flag() - 1));
        while before != 0 {
            let bit = 15 - before.leading_zeros();
            before &= !(1 << bit);
            skip_value(&mut r, bit).ok()?;
        }
        let start = r;
        skip_value(&mut r, kind.flag().trailing_zeros()).ok()?;
        Some(r.since(&start))
    }

    /// The value of a property, whose type the caller knows.
    #[inline]
    pub(super) fn value<T: Field<'a>>(&self, kind: PropertyKind) -> Option<T> {
        let raw = self.raw_value(kind)?;
        T::read(&mut Reader::new(raw)).ok()
    }

    /// Appends a copy with one property added or replaced.
    pub fn with(&self, out: &mut Vec<u8>, property: Property<'_>) {
        self.edited(out, &[property], &[]);
    }

    /// Appends a copy with one property removed.
    pub fn without(&self, out: &mut Vec<u8>, kind: PropertyKind) {
        self.edited(out, &[], &[kind]);
    }

    /// Appends a copy with `remove` removed and then `set` applied; the last value of a kind wins.
    /// Other properties are copied verbatim.
    pub fn edited(&self, out: &mut Vec<u8>, set: &[Property<'_>], remove: &[PropertyKind]) {
        let mut flags = self.flags & KNOWN_FLAGS;
        for kind in remove {
            flags &= !kind.flag();
        }
        for property in set {
            flags |= property.kind().flag();
        }
        out.extend_from_slice(&flags.to_be_bytes());
        for kind in PropertyKind::ALL {
            if flags & kind.flag() == 0 {
                continue;
            }
            match set.iter().rfind(|property| property.kind() == *kind) {
                Some(property) => property.write(out),
                None => out.extend_from_slice(self.raw_value(*kind).unwrap_or_default()),
            }
        }
    }
}

#[cold]
fn skip_further_flags(r: &mut Reader<'_>) -> Result<(), DecodeError> {
    loop {
        let before = *r;
        let flags = r.u16_be()?;
        if flags & !FLAG_MORE != 0 {
            return Err(before.error(DecodeErrorKind::UnknownFlags {
                what: "property flags",
                flags,
            }));
        }
        if flags == 0 {
            return Ok(());
        }
    }
}

/// Skips the value of the flag at `bit`.
#[inline]
fn skip_value(r: &mut Reader<'_>, bit: u32) -> Result<(), DecodeError> {
    let layout = LAYOUTS.get(bit as usize).copied().unwrap_or(Layout::Octet);
    let (len, what) = match layout {
        Layout::Short => (usize::from(r.u8()?), "short string"),
        Layout::Table => (r.u32_be()? as usize, "table"),
        Layout::Octet => (1, "octet"),
        Layout::Timestamp => (8, "timestamp"),
    };
    r.slice(len, what).map(|_| ())
}

/// Shows the values, but only the length of tables.
impl fmt::Debug for Properties<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.values().fmt(f)
    }
}
