//! Encodes the header and the primitive fields of log records
//! (docs/development/formats/records.md). All integers are big-endian. [`Reader`](crate::Reader)
//! decodes them.

use crate::Millis;

/// The record format version; newer versions are rejected.
pub const VERSION: u8 = 1;

/// Clears `out` and writes a record header. `term` and `index` are reserved for replication and
/// are 0.
#[inline]
pub fn begin_record(out: &mut Vec<u8>, kind: u8, queue: u32, now: Millis) {
    out.clear();
    out.push(kind);
    out.push(VERSION);
    out.extend_from_slice(&queue.to_be_bytes());
    out.extend_from_slice(&0_u32.to_be_bytes());
    out.extend_from_slice(&0_u64.to_be_bytes());
    out.extend_from_slice(&now.0.to_be_bytes());
}

/// Appends a u32 length. Callers bound contents and counts far below 4 GiB.
#[inline]
pub fn put_len(out: &mut Vec<u8>, len: usize) {
    let len = u32::try_from(len).unwrap_or(u32::MAX);
    out.extend_from_slice(&len.to_be_bytes());
}

/// Appends up to 65,535 bytes with a u16 length prefix.
#[inline]
pub fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    let len = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    out.extend_from_slice(&len.to_be_bytes());
    out.extend_from_slice(bytes.get(..usize::from(len)).unwrap_or_default());
}

/// Appends bytes with a u32 length prefix.
#[inline]
pub fn put_long(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// Appends a number in 7-bit groups, least significant first.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    #[expect(clippy::cast_possible_truncation, reason = "below 0x80")]
    out.push(value as u8);
}

/// Maximum positions per record: writers split, readers reject more.
pub const POSITIONS_MAX: usize = 1 << 20;

/// Appends positions in the order given, as runs of consecutive ones: the count, then per run the
/// distance of its start from the end of the run before (zigzag) and its length.
#[inline]
pub fn put_positions(out: &mut Vec<u8>, positions: &[u64]) {
    put_len(out, positions.len());
    let mut end = 0_u64;
    let mut rest = positions;
    while let Some(start) = rest.first().copied() {
        let run = (start..=u64::MAX).zip(rest);
        let expected = run.take_while(|(a, b)| a == *b).count();
        let distance = start.wrapping_sub(end).cast_signed();
        put_varint(out, ((distance << 1) ^ (distance >> 63)).cast_unsigned());
        put_varint(out, expected as u64);
        end = start.wrapping_add(expected as u64);
        rest = rest.get(expected..).unwrap_or_default();
    }
}
