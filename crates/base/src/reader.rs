//! Decodes records. The input is untrusted, so every read is bounds-checked.

use crate::Millis;
use crate::encode::POSITIONS_MAX;

/// A cursor over one record. A read fails if the record is truncated or the field is malformed.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    record: &'a [u8],
    at: usize,
}

#[expect(clippy::missing_errors_doc, reason = "documented once, on the type")]
impl<'a> Reader<'a> {
    /// Starts at the first byte of `record`.
    #[must_use]
    #[inline]
    pub const fn new(record: &'a [u8]) -> Self {
        Self { record, at: 0 }
    }

    /// Creates an error that names the current offset.
    #[must_use]
    #[cold]
    pub fn problem(&self, description: &str) -> ReplayError {
        let (at, len) = (self.at, self.record.len());
        ReplayError {
            problem: format!("{description} at byte {at} of a record of {len} bytes"),
        }
    }

    /// Whether unread bytes remain.
    #[must_use]
    #[inline]
    pub const fn has_more(&self) -> bool {
        self.at < self.record.len()
    }

    /// Bytes read so far.
    #[must_use]
    #[inline]
    pub const fn offset(&self) -> usize {
        self.at
    }

    /// The next `len` bytes.
    #[inline]
    pub fn bytes(&mut self, len: u32) -> Result<&'a [u8], ReplayError> {
        self.take(len as usize)
    }

    #[inline]
    fn take(&mut self, len: usize) -> Result<&'a [u8], ReplayError> {
        let end = self.at.checked_add(len);
        let bytes = end.and_then(|end| self.record.get(self.at..end));
        let bytes = bytes.ok_or_else(|| self.problem(&format!("{len} bytes are missing")))?;
        self.at += len;
        Ok(bytes)
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], ReplayError> {
        let bytes = self.take(N)?;
        bytes
            .first_chunk()
            .copied()
            .ok_or_else(|| self.problem("bytes are missing"))
    }

    /// One byte.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, ReplayError> {
        Ok(u8::from_be_bytes(self.array()?))
    }

    /// A big-endian `u16`.
    #[inline]
    pub fn u16(&mut self) -> Result<u16, ReplayError> {
        Ok(u16::from_be_bytes(self.array()?))
    }

    /// A big-endian `u32`.
    #[inline]
    pub fn u32(&mut self) -> Result<u32, ReplayError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    /// A big-endian `u64`.
    #[inline]
    pub fn u64(&mut self) -> Result<u64, ReplayError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    /// A big-endian `u128`.
    #[inline]
    pub fn u128(&mut self) -> Result<u128, ReplayError> {
        Ok(u128::from_be_bytes(self.array()?))
    }

    /// A timestamp.
    #[inline]
    pub fn millis(&mut self) -> Result<Millis, ReplayError> {
        self.u64().map(Millis)
    }

    #[inline]
    fn text(&mut self, bytes: &'a [u8]) -> Result<&'a str, ReplayError> {
        core::str::from_utf8(bytes).map_err(|error| self.problem(&format!("bad text ({error})")))
    }

    /// Text with a u16 length.
    #[inline]
    pub fn short(&mut self) -> Result<&'a str, ReplayError> {
        let len = u16::from_be_bytes(self.array()?);
        let bytes = self.take(usize::from(len))?;
        self.text(bytes)
    }

    /// Text with a u32 length.
    #[inline]
    pub fn long(&mut self) -> Result<&'a str, ReplayError> {
        let len = self.u32()?;
        let bytes = self.take(len as usize)?;
        self.text(bytes)
    }

    /// Bytes with a u32 length.
    #[inline]
    pub fn long_bytes(&mut self) -> Result<&'a [u8], ReplayError> {
        let len = self.u32()?;
        self.take(len as usize)
    }

    /// A number in 7-bit groups, least significant first.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, ReplayError> {
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(self.problem("a varint is too long"))
    }

    /// Positions, in the order they were written.
    pub fn positions(&mut self) -> Result<Vec<u64>, ReplayError> {
        let count = self.u32()? as usize;
        if count > POSITIONS_MAX {
            return Err(self.problem(&format!("{count} positions in one record")));
        }
        let mut positions = Vec::new();
        let mut end = 0_u64;
        while positions.len() < count {
            let zigzag = self.varint()?;
            let distance = (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed();
            let start = end.wrapping_add(distance.cast_unsigned());
            let run = self.varint()?;
            let remaining = (count - positions.len()) as u64;
            if run == 0 || run > remaining || start.checked_add(run).is_none() {
                return Err(self.problem(&format!("a run of {run} positions from {start}")));
            }
            positions.extend(start..start + run);
            end = start + run;
        }
        Ok(positions)
    }
}

/// A log record cannot be applied because it is corrupt or from a newer version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayError {
    /// A description of the problem.
    pub problem: String,
}
