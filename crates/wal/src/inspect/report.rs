//! The results of a survey.

use std::fmt;

use crate::error::Corruption;

/// Damaged or missing data.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fault {
    /// The file.
    pub file: String,
    /// Byte offset in the file.
    pub offset: u64,
    /// Number of unusable bytes; 0 if unknown or if a whole file is missing.
    pub bytes: u64,
    /// A description of the fault.
    pub detail: String,
}

impl Fault {
    /// Creates a fault that concerns a whole file.
    pub(crate) fn of(file: &str, detail: String) -> Self {
        Self {
            file: file.to_owned(),
            offset: 0,
            bytes: 0,
            detail,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {}: {}", self.file, self.offset, self.detail)?;
        if self.bytes > 0 {
            write!(f, " ({} bytes cannot be used)", self.bytes)?;
        }
        Ok(())
    }
}

impl From<Corruption> for Fault {
    fn from(corruption: Corruption) -> Self {
        Self {
            file: corruption.file,
            offset: corruption.offset,
            bytes: 0,
            detail: corruption.detail,
        }
    }
}

/// The contents of one file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileReport {
    /// The file name.
    pub name: String,
    /// The file length.
    pub bytes: u64,
    /// The file's role in the log.
    pub state: FileState,
    /// The intact batches, by position.
    pub batches: Vec<BatchReport>,
}

/// A file's role in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileState {
    /// An unused file kept for reuse.
    Spare,
    /// A segment of the log that recovery reads.
    Replayed(SegmentReport),
    /// A segment before the start of the log, which may hold message bodies.
    Kept(SegmentReport),
    /// A segment that an earlier recovery skipped because nothing in it was proven.
    PassedOver(SegmentReport),
    /// Bodies that were copied out of other segments.
    Cold(SegmentReport),
    /// The role cannot be determined.
    Unknown,
}

impl FileState {
    /// The word used in reports.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Spare => "spare",
            Self::Replayed(_) => "log",
            Self::Kept(_) => "kept",
            Self::PassedOver(_) => "passed over",
            Self::Cold(_) => "cold",
            Self::Unknown => "unknown",
        }
    }

    /// The segment in the file, if any.
    #[must_use]
    pub const fn segment(&self) -> Option<&SegmentReport> {
        match self {
            Self::Replayed(it) | Self::Kept(it) | Self::PassedOver(it) | Self::Cold(it) => Some(it),
            Self::Spare | Self::Unknown => None,
        }
    }
}

/// The header fields of a segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentReport {
    /// The first window.
    pub index: u64,
    /// The number of windows.
    pub windows: u32,
    /// The epoch that wrote the batches.
    pub epoch: u64,
    /// Position of its first byte.
    pub base: u64,
    /// Where the log ends in the previous segment; `None` if the header is lost and the batches do
    /// not show it.
    pub previous_end: Option<u64>,
    /// The start of the log when the segment was begun.
    pub start: u64,
    /// The end of the valid data; `None` if no surviving file records it.
    pub end: Option<u64>,
    /// The header is lost and the fields were inferred from the batches.
    pub is_guessed: bool,
}

/// An intact batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchReport {
    /// Position of its header in the log.
    pub position: u64,
    /// Position after the batch.
    pub end: u64,
    /// The number of records.
    pub records: u32,
    /// The synced position when the batch was written.
    pub synced: u64,
    /// The start of the log when the batch was written.
    pub start: u64,
}
