//! What can go wrong, one type per operation.

use std::sync::Arc;

use crate::config::{ConfigError, RECORD_BYTES_MAX};
use crate::disk::DiskError;
use crate::lsn::Lsn;

/// A write or sync failed; nothing after it is confirmed until the log is opened again.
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

/// Why a record was not taken.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AppendError {
    /// The record is longer than [`RECORD_BYTES_MAX`].
    #[error("a record of {record_bytes} bytes is more than the {RECORD_BYTES_MAX} a log takes")]
    TooLarge {
        /// Its length.
        record_bytes: usize,
    },
    /// The log stopped earlier.
    #[error("{0}")]
    Poisoned(Poisoned),
}

/// Why a cold copy could not be written. It can be tried again.
#[derive(Debug, thiserror::Error)]
pub enum ColdError {
    /// A record is longer than [`RECORD_BYTES_MAX`].
    #[error(
        "a record of {record_bytes} bytes is more than the {RECORD_BYTES_MAX} a segment \
         takes"
    )]
    TooLarge {
        /// Its length.
        record_bytes: usize,
    },
    /// The disk is full.
    #[error("{0}")]
    NoSpace(DiskError),
    /// Another disk call failed.
    #[error("{0}")]
    Disk(DiskError),
}

/// Why bytes could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// No record of the log covers these bytes; the caller's position is wrong.
    #[error("no record covers {len} bytes at log position {at}")]
    OutOfRange {
        /// Where it tried to read.
        at: Lsn,
        /// How much.
        len: u32,
    },
    /// The segment was given up.
    #[error("log position {at} is gone; the oldest is {oldest}")]
    Reclaimed {
        /// Where it tried to read.
        at: Lsn,
        /// The oldest position there is.
        oldest: Lsn,
    },
    /// The disk failed.
    #[error("{0}")]
    Disk(DiskError),
    /// The bytes on disk are not what was written.
    #[error("{0}")]
    Corrupt(Corruption),
}

/// Bytes on disk that are not what was written there.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "{} is corrupt at byte {}: {}; change nothing there, see {}",
    .file,
    .offset,
    .detail,
    Self::HELP
)]
pub struct Corruption {
    /// The file.
    pub file: String,
    /// Where in the file, in bytes.
    pub offset: u64,
    /// What is wrong, and how it is known.
    pub detail: String,
}

impl Corruption {
    /// What shows the damage and saves what can be read, and the page that says what to do.
    pub const HELP: &'static str = "`tanda repair` and docs/recovery.md";
}

/// The caller could not take a record at replay.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReplayError(pub Box<dyn std::error::Error + Send + Sync>);

/// Why a log could not be opened. Nothing of it was thrown away.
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
    /// A file does not hold what was written to it.
    #[error("{0}")]
    Corrupt(#[from] Corruption),
    /// The segment that ended at `before` is not there.
    #[error(
        "the segment that ends at {before} is missing, although {named_by} follows it; \
         bring the file back, or see {}",
        Corruption::HELP
    )]
    MissingSegment {
        /// The position up to which the log must reach in the missing segment.
        before: Lsn,
        /// The file that says so.
        named_by: String,
    },
    /// A segment that the caller still needs something of is not there.
    #[error(
        "segment {index:#x} ({}) holds bodies of messages and is missing; bring the file \
         back, or see {}",
        .file.as_deref().unwrap_or("a .seg file"),
        Corruption::HELP
    )]
    MissingKept {
        /// Its index (the window that was asked for).
        index: u64,
        /// Its file; the files of segments that are not cold can have any number.
        file: Option<String>,
    },
    /// The log starts behind the position that it was to be replayed from: what lies before was
    /// given up for a newer one.
    #[error(
        "the log starts at {start}: what lies between {from}, where it was to be read \
         from, and there was given up for a newer snapshot"
    )]
    StartsLater {
        /// Where it starts.
        start: Lsn,
        /// Where it was to be replayed from.
        from: Lsn,
    },
    /// The log ends before a position that was known to be synced.
    #[error(
        "the log ends at {end}, although it was synced up to {needed}: its newest files \
         are missing or from an older copy; bring them back, or see {}",
        Corruption::HELP
    )]
    EndsEarly {
        /// Where the log is known to be synced to.
        end: Lsn,
        /// What it was known to be synced to when that was written down elsewhere.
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
        /// Its version.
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
        /// Log id and shard in it.
        found: (u128, u32),
        /// Log id and shard of this log.
        expected: (u128, u32),
    },
    /// `segment_bytes` may not change in the life of a log.
    #[error(
        "the log was made with segments of {found} bytes and cannot be opened with \
         {configured}"
    )]
    SegmentBytesChanged {
        /// What the files were made with.
        found: u64,
        /// What was configured.
        configured: u64,
    },
    /// The caller refused a record.
    #[error("the record at {at} could not be applied: {source}")]
    Replay {
        /// The record's position.
        at: Lsn,
        /// What the caller said.
        source: ReplayError,
    },
}
