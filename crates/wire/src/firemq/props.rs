//! The `props` map of a message: validated bytes that are forwarded unchanged and decoded on
//! demand.

use super::field::{Field, Fields, read_header};
use super::header_struct::header_struct;
use super::syntax::SyntaxError;
use super::value::RawMap;
use crate::cursor::Reader;

header_struct! {
    /// The fields of a message's properties; an absent one is empty or 0.
    #[derive(Debug, Copy, Eq)]
    pub struct Properties<'a> {
        /// The MIME type of the body.
        content_type: &'a str,
        /// The encoding of the body.
        content_encoding: &'a str,
        /// The id that correlates a reply with its request.
        correlation_id: &'a str,
        /// The reply address.
        reply_to: &'a str,
        /// The message TTL in milliseconds; 0 means none.
        expiration_ms: u64 = "expiration",
        /// The application's message id.
        message_id: &'a str,
        /// The timestamp in Unix seconds; 0 means none.
        timestamp_s: u64 = "timestamp",
        /// The application's message type.
        kind: &'a str = "type",
        /// The publishing user; the server verifies it if set.
        user_id: &'a str,
        /// The publishing application.
        app_id: &'a str,
        /// The priority, from 0 to 255.
        priority: u8,
    }
}

impl<'a> Properties<'a> {
    /// Appends the non-zero properties as a map: the bytes of a [`Props`].
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.write_map(out);
    }
}

/// A validated view of a `props` map. Known keys are type-checked; unknown keys are preserved.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Props<'a> {
    map: RawMap<'a>,
}

impl<'a> Props<'a> {
    /// Validates a map that fills all of `bytes`. Empty input is an empty map.
    ///
    /// # Errors
    /// Fails if it is not a map with string keys, or a property has the wrong type.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, SyntaxError> {
        read_header::<Properties<'_>>(bytes)?;
        Ok(Self::from_checked(bytes))
    }

    /// Wraps bytes that came from [`Props::as_bytes`], such as stored properties. They are not
    /// validated, and are written into frames verbatim.
    #[must_use]
    pub const fn from_checked(bytes: &'a [u8]) -> Self {
        Self {
            map: RawMap::from_checked(bytes),
        }
    }

    /// The map on the wire, its marker included.
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.map.as_bytes()
    }

    /// Whether it is an empty map.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.map.is_empty()
    }

    /// Decodes the fields.
    #[must_use]
    pub fn fields(&self) -> Properties<'a> {
        // Fails only if `from_checked` was given invalid bytes.
        read_header(self.map.as_bytes()).unwrap_or_default()
    }
}

impl<'a> Field<'a> for Props<'a> {
    #[inline]
    fn read(r: &mut Reader<'a>) -> Result<Self, SyntaxError> {
        let before = *r;
        Properties::read_map(r)?;
        Ok(Self::from_checked(r.since(&before)))
    }

    #[inline]
    fn is_zero(&self) -> bool {
        self.is_empty()
    }

    #[inline]
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.as_bytes());
    }
}
