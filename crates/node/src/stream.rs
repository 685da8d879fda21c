//! The record stream format of snapshots and backups (docs/development/formats/record-stream.md).
//!
//! A stream is a header, chunks of opaque records with chained checksums, and an end marker.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use reader::{StreamError, StreamReader};
pub use writer::StreamWriter;

/// Begins every stream.
const MAGIC: [u8; 7] = *b"TANDARS";
/// The version this build writes and reads.
const VERSION: u16 = 1;
/// Magic, kind, version, two zero bytes, sequence, time, log ID, log position, checksum.
const HEADER_BYTES: usize = 7 + 1 + 2 + 2 + 8 + 8 + 16 + 8 + 4;
/// Length and checksum before each chunk.
const CHUNK_HEAD_BYTES: usize = 8;
/// Target size of a chunk; a larger record gets its own. Each chunk is built in one step on the
/// shard thread.
const CHUNK_BYTES: usize = 64 << 10;
/// A longer chunk is corrupt. Allows the largest log record plus 1 MiB, the chunk size of older
/// writers.
const CHUNK_BYTES_MAX: usize = tanda_wal::RECORD_BYTES_MAX + (1 << 20);
/// The length value of the end marker, which holds the number of records.
const END: u32 = u32::MAX;

/// The kind of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamKind {
    /// The state of a shard, with references to its log and page file.
    Snapshot = 1,
    /// The self-contained state of a shard.
    Backup = 2,
}

/// The header of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamHeader {
    /// Snapshot or backup.
    pub kind: StreamKind,
    /// The snapshot's number. A backup has the number of its source snapshot.
    pub sequence: u64,
    /// When the snapshot began, in Unix milliseconds.
    pub taken_at_ms: u64,
    /// ID of the log whose state the stream holds.
    pub log_id: u128,
    /// The log position of that state.
    pub at: tanda_model::Lsn,
}

impl StreamHeader {
    fn encode(self) -> [u8; HEADER_BYTES] {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.extend_from_slice(&MAGIC);
        bytes.push(self.kind as u8);
        bytes.extend_from_slice(&VERSION.to_be_bytes());
        bytes.extend_from_slice(&[0; 2]);
        bytes.extend_from_slice(&self.sequence.to_be_bytes());
        bytes.extend_from_slice(&self.taken_at_ms.to_be_bytes());
        bytes.extend_from_slice(&self.log_id.to_be_bytes());
        bytes.extend_from_slice(&self.at.0.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        let mut header = [0; HEADER_BYTES];
        for (to, from) in header.iter_mut().zip(bytes) {
            *to = from;
        }
        header
    }

    /// Seeds the checksum chain, which detects reordered, missing and foreign chunks.
    fn seed(header: &[u8; HEADER_BYTES]) -> u32 {
        crc32c::crc32c(header)
    }
}
