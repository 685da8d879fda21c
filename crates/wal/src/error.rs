//! Error types, one per operation.

use std::sync::Arc;

use crate::config::{ConfigError, RECORD_BYTES_MAX};
use crate::disk::DiskError;
use crate::lsn::Lsn;

/// A write or sync failed. Nothing more becomes durable until the log is reopened.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "the log stopped after a failed disk call ({}); restart the shard once the disk is \
     sound",
    .cause
)]
pub struct Poisoned {
    /// The call that failed.
    #[source]
    pub cause: Arc<DiskError>,
}

/// An error appending a record.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// The record is longer than [`RECORD_BYTES_MAX`].
    #[error("a record of {record_bytes} bytes exceeds the log's limit of {RECORD_BYTES_MAX} bytes")]
    TooLarge {
        /// The record's length.
        record_bytes: usize,
    },
    /// An earlier write or sync failed.
    #[error("{0}")]
    Poisoned(Poisoned),
}

/// An error writing a cold segment. The write can be retried.
#[derive(Debug, thiserror::Error)]
pub enum ColdError {
    /// A record is longer than [`RECORD_BYTES_MAX`].
    #[error(
        "a record of {record_bytes} bytes exceeds the segment limit of {RECORD_BYTES_MAX} bytes"
    )]
    TooLarge {
        /// The record's length.
        record_bytes: usize,
    },
    /// The disk is full.
    #[error("{0}")]
    NoSpace(DiskError),
    /// Another disk call failed.
    #[error("{0}")]
    Disk(DiskError),
}

/// An error reading from the log.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// No record of the log covers these bytes; the caller's position is wrong.
    #[error("no record covers {len} bytes at log position {at}")]
    OutOfRange {
        /// The requested position.
        at: Lsn,
        /// The requested length.
        len: u32,
    },
    /// The segment was reclaimed.
    #[error("log position {at} was reclaimed; the oldest is {oldest}")]
    Reclaimed {
        /// The requested position.
        at: Lsn,
        /// The oldest readable position.
        oldest: Lsn,
    },
    /// The disk failed.
    #[error("{0}")]
    Disk(DiskError),
    /// The data on disk is corrupt.
    #[error("{0}")]
    Corrupt(Corruption),
}

/// Corrupt data on disk.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "{} is corrupt at byte {}: {}; do not modify the data directory, see {}",
    .file,
    .offset,
    .detail,
    Self::HELP
)]
pub struct Corruption {
    /// The file.
    pub file: String,
    /// Byte offset in the file.
    pub offset: u64,
    /// A description of the damage and the evidence for it.
    pub detail: String,
}

impl Corruption {
    /// The repair command that error messages refer to.
    pub const HELP: &'static str = "`tanda repair --help`";
}

/// An error returned by the replay callback.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReplayError(pub Box<dyn std::error::Error + Send + Sync>);

/// An error opening a log. No data was discarded.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A setting is out of range.
    #[error("{0}")]
    Config(#[source] ConfigError),
    /// Another process has this directory open.
    #[error("another process has this log open")]
    Locked,
    /// A disk call failed, `NotFound` and "disk full" included.
    #[error("{0}")]
    Disk(#[from] DiskError),
    /// A file is corrupt.
    #[error("{0}")]
    Corrupt(#[from] Corruption),
    /// The segment that ends at `before` is missing.
    #[error(
        "the segment that ends at {before} is missing, although {named_by} follows it; restore \
         the file, or see {}",
        Corruption::HELP
    )]
    MissingSegment {
        /// The position at which the missing segment ends.
        before: Lsn,
        /// The file that refers to the missing segment.
        named_by: String,
    },
    /// A segment that the caller still needs is missing.
    #[error(
        "segment {index:#x} ({}) holds message bodies and is missing; restore the file, or see {}",
        .file.as_deref().unwrap_or("a .seg file"),
        Corruption::HELP
    )]
    MissingKept {
        /// The requested window.
        index: u64,
        /// The file name, which is known only for cold segments.
        file: Option<String>,
    },
    /// The log starts after the replay position: the records between were reclaimed after a newer
    /// snapshot.
    #[error(
        "the log starts at {start}, after the replay position {from}: the records between were \
         reclaimed after a newer snapshot"
    )]
    StartsLater {
        /// The start of the log.
        start: Lsn,
        /// The requested replay position.
        from: Lsn,
    },
    /// The log ends before a position that was known to be synced.
    #[error(
        "the log ends at {end}, although it was synced up to {needed}: its newest files are \
         missing or from an older copy; restore them, or see {}",
        Corruption::HELP
    )]
    EndsEarly {
        /// The synced end of the log.
        end: Lsn,
        /// The synced position recorded outside the log.
        needed: Lsn,
    },
    /// A newer build wrote this file.
    #[error(
        "{file} has format version {version}, which this build does not know; use the \
         build that wrote it, or a newer one"
    )]
    UnknownVersion {
        /// The file.
        file: String,
        /// The file's format version.
        version: u16,
    },
    /// The file belongs to another log or shard.
    #[error(
        "{file} belongs to log {:032x} shard {}, not to log {:032x} shard {}; move it away",
        .found.0,
        .found.1,
        .expected.0,
        .expected.1
    )]
    WrongLog {
        /// The file.
        file: String,
        /// The log ID and shard in the file.
        found: (u128, u32),
        /// Log id and shard of this log.
        expected: (u128, u32),
    },
    /// `segment_bytes` differs from the value the log was created with.
    #[error(
        "the log was created with segments of {found} bytes and cannot be opened with \
         {configured}"
    )]
    SegmentBytesChanged {
        /// The segment size of the files.
        found: u64,
        /// The configured segment size.
        configured: u64,
    },
    /// The replay callback rejected a record.
    #[error("the record at {at} could not be applied: {source}")]
    Replay {
        /// The record's position.
        at: Lsn,
        /// The callback's error.
        source: ReplayError,
    },
}
