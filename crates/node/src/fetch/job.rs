//! The reads that run on other threads.

use tanda_model::{Lsn, PageSlot};
use tanda_wal::{Disk, ReadError, ReadJob, ReadOutcome};

use super::schedule::Account;
use crate::delivery::LogChunk;
use crate::pages::{PageError, PageReader};

/// Reads that can run on any thread, beside other such jobs.
#[must_use = "run it and pass the outcome to Node::on_fetched"]
pub struct FetchJob<D: Disk> {
    pub(super) ticket: Ticket,
    pub(super) reads: usize,
    pub(super) log: Option<ReadJob<D>>,
    pub(super) pages: Vec<PageVersion>,
    pub(super) page_reader: PageReader<D::File>,
}

/// The result of a [`FetchJob`].
#[must_use = "pass it to Node::on_fetched"]
pub struct FetchOutcome {
    pub(super) ticket: Ticket,
    pub(super) log: Option<ReadOutcome>,
    pub(super) pages: Vec<(PageVersion, Fetched)>,
}

/// What a running job is charged with.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    pub(super) account: Account,
    pub(super) bytes: usize,
}

/// What to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Target {
    Content { at: Lsn, len: u32 },
    Page(PageVersion),
}

/// One page among those that a slot holds in turn. A read that races with the reuse of its slot
/// belongs to an old version, which nothing asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PageVersion {
    pub(crate) slot: PageSlot,
    pub(crate) writes: u32,
}

/// A chunk that covers a content, or a page at position zero.
pub(crate) type Fetched = Result<LogChunk, ReadFailure>;

/// A read error that several waiters can share.
#[derive(Clone, Debug)]
pub struct ReadFailure {
    /// The stored bytes are corrupt, so a retry cannot succeed.
    pub is_damage: bool,
    /// The error, with its position.
    pub message: String,
}

impl<D: Disk> FetchJob<D> {
    /// The work of the job, as a number of small reads. It is at least 1.
    #[must_use]
    pub const fn cost(&self) -> usize {
        /// Reading and verifying this many bytes takes about as long as a small cached read.
        const BYTES_PER_READ: usize = 16 << 10;
        self.reads + self.ticket.bytes / BYTES_PER_READ
    }

    /// Runs the job. Blocks on the disk.
    pub fn run(self) -> FetchOutcome {
        let pages = self.pages.into_iter().map(|page| {
            let mut bytes = Vec::new();
            let read = self.page_reader.read(page.slot, &mut bytes);
            bytes.shrink_to_fit();
            let read = read.map(|()| LogChunk::from((Lsn::ZERO, bytes.into())));
            (page, read.map_err(|error| ReadFailure::from(&error)))
        });
        FetchOutcome {
            ticket: self.ticket,
            pages: pages.collect(),
            log: self.log.map(ReadJob::run),
        }
    }
}

impl Target {
    /// About the memory that the result takes.
    pub(super) const fn bytes(self) -> usize {
        const PAGE_BYTES: usize = 28 << 10;
        match self {
            Self::Content { len, .. } => len as usize + Self::OVERHEAD_BYTES,
            Self::Page(_) => PAGE_BYTES,
        }
    }

    /// Whether one read serves this target together with the one before it.
    pub(super) fn follows(self, previous: Self) -> bool {
        const GAP_BYTES_MAX: u64 = 1 << 10;
        let (Self::Content { at: next, .. }, Self::Content { at, len }) = (self, previous) else {
            return false;
        };
        at <= next && next.0 - at.0 <= u64::from(len) + GAP_BYTES_MAX
    }

    /// The bookkeeping for one result.
    pub(super) const OVERHEAD_BYTES: usize = 160;
}

impl From<ReadError> for ReadFailure {
    fn from(error: ReadError) -> Self {
        Self {
            is_damage: matches!(error, ReadError::Corrupt(_)),
            message: error.to_string(),
        }
    }
}

impl From<&PageError> for ReadFailure {
    fn from(error: &PageError) -> Self {
        Self {
            is_damage: matches!(error, PageError::Damaged(_)),
            message: error.to_string(),
        }
    }
}
