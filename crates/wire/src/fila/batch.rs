//! Batches: a `u32` count followed by the items, read and written one at a time. The count is
//! checked against the input size on read, and patched on write.

use core::marker::PhantomData;

use super::field::{EncodeError, Field};
use super::frame::write_at;
use crate::cursor::{DecodeError, DecodeErrorKind, Reader};

/// Narrows an offset within a body. `Batch::decode_header` has checked that it fits.
#[inline]
#[expect(
    clippy::cast_possible_truncation,
    reason = "decode_header bounds the body's length"
)]
pub(super) const fn offset_u32(offset: usize) -> u32 {
    offset as u32
}

/// An iterator that decodes the items of a batch without allocating. It stops after the first
/// error.
#[derive(Debug, Clone)]
pub struct Batch<'a, T> {
    reader: Reader<'a>,
    count: u32,
    left: u32,
    item: PhantomData<fn() -> T>,
}

impl<'a, T: Field<'a>> Batch<'a, T> {
    /// Reads the count and checks that the body can hold that many items.
    ///
    /// # Errors
    /// Fails if it cannot, or if the body is 4 GiB or larger.
    #[inline]
    pub fn decode_header(body: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(body);
        if u32::try_from(body.len()).is_err() {
            return Err(reader.error(DecodeErrorKind::BodyTooLarge { len: body.len() }));
        }
        let count = reader.u32_be()?;
        reader.check_count(count as usize, T::SIZE_MIN, "items")?;
        Ok(Self {
            reader,
            count,
            left: count,
            item: PhantomData,
        })
    }

    /// The total number of items.
    #[inline]
    #[must_use]
    pub const fn item_count(&self) -> u32 {
        self.count
    }

    /// Bytes from the start of the body to the next item.
    #[inline]
    #[must_use]
    pub const fn offset(&self) -> usize {
        self.reader.offset()
    }
}

impl<'a, T: Field<'a>> Iterator for Batch<'a, T> {
    type Item = Result<T, DecodeError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let item = T::read(&mut self.reader);
        if item.is_err() {
            self.left = 0;
        }
        Some(item)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (0, Some(self.left as usize))
    }
}

/// Appends a batch to `out`. It reserves the count, which `finish` fills in.
#[derive(Debug)]
#[must_use = "without finish the count stays 0"]
pub struct BatchWriter<'o> {
    out: &'o mut Vec<u8>,
    count_at: usize,
    count: u32,
}

impl<'o> BatchWriter<'o> {
    /// Begins a batch at the end of `out`.
    #[inline]
    pub fn new(out: &'o mut Vec<u8>) -> Self {
        let count_at = out.len();
        out.extend_from_slice(&[0; 4]);
        Self {
            out,
            count_at,
            count: 0,
        }
    }

    /// Items so far.
    #[inline]
    #[must_use]
    pub const fn count(&self) -> u32 {
        self.count
    }

    /// Bytes of the batch so far, its count included.
    #[inline]
    #[must_use]
    pub const fn body_bytes(&self) -> usize {
        self.out.len() - self.count_at
    }

    /// Appends one item, rolling it back if `write` fails.
    #[inline]
    pub(super) fn item(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let before = self.out.len();
        let done = match self.count.checked_add(1) {
            Some(count) => write(self.out).map(|()| self.count = count),
            None => Err(EncodeError {
                what: "batch",
                len: usize::MAX,
                len_max: u32::MAX as usize,
            }),
        };
        if done.is_err() {
            self.out.truncate(before);
        }
        done
    }

    /// Writes the count and returns it.
    #[inline]
    pub fn finish(self) -> u32 {
        write_at(self.out, self.count_at, &self.count.to_be_bytes());
        self.count
    }

    /// Writes the count and returns the buffer, for fields that follow the batch.
    #[inline]
    pub(super) fn finish_into(self) -> &'o mut Vec<u8> {
        write_at(self.out, self.count_at, &self.count.to_be_bytes());
        self.out
    }
}
