//! Reads a backup: the records of a snapshot, with pages and message contents inlined.

use core::fmt;
use std::collections::VecDeque;
use std::sync::Arc;

use tanda_engine::{expand_for_replica, expand_state, inline_contents};
use tanda_model::ReplayError;
use tanda_wal::{Disk, LogReader, Lsn, ReadError};

use super::Guard;
use crate::Base;
use crate::entries::record::Header;
use crate::pages::{PageError, PageReader};
use crate::snapshot::files::{FileReader, Opener};
use crate::stream::{StreamError, StreamHeader, StreamKind, StreamReader};

/// An error reading a backup. The records read so far are unusable.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The node needed the space, or has failed.
    #[error(
        "the broker cancelled the backup because its disk is full, its log failed or it lost its \
         leadership; check `tanda health` and try again"
    )]
    Cancelled,
    /// The snapshot cannot be read.
    #[error("the snapshot cannot be read: {error}", error = .0)]
    Snapshot(#[source] StreamError),
    /// A page cannot be read.
    #[error("{0}")]
    Page(String),
    /// A page is corrupt.
    #[error("{0}")]
    DamagedPage(String),
    /// A message's content cannot be read.
    #[error("a message cannot be read: {error}", error = .0)]
    Content(#[source] ReadError),
    /// A record of the snapshot is invalid.
    #[error("the snapshot is invalid: {}", .0.problem)]
    Record(ReplayError),
}

impl BackupError {
    pub(crate) const fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::DamagedPage(_) | Self::Content(ReadError::Corrupt(_))
        )
    }
}

/// Bytes per [`SnapshotPart`], unless one record is larger.
const PART_BYTES: usize = 1 << 20;

/// Some records of a snapshot for another member of the cluster.
#[derive(Clone, Debug, Default)]
pub struct SnapshotPart {
    /// The entry that the snapshot corresponds to.
    pub base: Base,
    /// The next records.
    pub records: Vec<Vec<u8>>,
    /// No more records follow.
    pub is_last: bool,
}

type Snapshot<D> = StreamReader<FileReader<<D as Disk>::File>>;

/// A backup, read record by record on any thread. Every call may block on the disk. Its data is
/// pinned until it is dropped.
pub struct BackupSource<D: Disk> {
    opener: Opener<D>,
    snapshot: Option<Snapshot<D>>,
    pages: PageReader<D::File>,
    bodies: LogReader<D>,
    /// Records whose contents are still in the log.
    bare: VecDeque<Vec<u8>>,
    whole: VecDeque<Vec<u8>>,
    /// In a cluster, the entry that the snapshot corresponds to.
    base: Base,
    is_for_replica: bool,
    guard: Guard,
}

impl<D: Disk> BackupSource<D> {
    pub(super) fn new(
        opener: Opener<D>,
        pages: PageReader<D::File>,
        bodies: LogReader<D>,
        guard: Guard,
    ) -> Self {
        Self {
            opener,
            snapshot: None,
            pages,
            bodies,
            bare: VecDeque::new(),
            whole: VecDeque::new(),
            base: Base::default(),
            is_for_replica: false,
            guard,
        }
    }

    /// Returns the backup's header.
    ///
    /// # Errors
    /// `Snapshot`.
    pub fn header(&mut self) -> Result<StreamHeader, BackupError> {
        let header = self.snapshot()?.header();
        Ok(StreamHeader {
            kind: StreamKind::Backup,
            ..header
        })
    }

    /// Returns the next record (about 1 MiB, or one large message), or `None` after the last.
    ///
    /// # Errors
    /// See [`BackupError`]. The backup is then unusable.
    pub fn next_record(&mut self) -> Result<Option<Vec<u8>>, BackupError> {
        let next = self.read_next();
        // Data read after cancellation may have been overwritten.
        if self.guard.is_cancelled() {
            return Err(BackupError::Cancelled);
        }
        next
    }

    /// Reads the backup as a snapshot for another member, in place of [`Self::next_record`].
    pub(crate) fn next_part(&mut self) -> Result<SnapshotPart, BackupError> {
        self.is_for_replica = true;
        let (mut records, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES
            && let Some(record) = self.next_record()?
        {
            bytes += record.len();
            records.push(record);
        }
        Ok(SnapshotPart {
            base: self.base.clone(),
            records,
            is_last: bytes < PART_BYTES,
        })
    }

    fn read_next(&mut self) -> Result<Option<Vec<u8>>, BackupError> {
        loop {
            if let Some(record) = self.whole.pop_front() {
                return Ok(Some(record));
            }
            if let Some(bare) = self.bare.pop_front() {
                self.inline(&bare)?;
            } else if !self.expand_next()? {
                return Ok(None);
            }
        }
    }

    /// Expands the pages of the next snapshot record. Returns `false` after the last.
    fn expand_next(&mut self) -> Result<bool, BackupError> {
        self.snapshot()?;
        let Some(snapshot) = &mut self.snapshot else {
            return Ok(false);
        };
        let Some(record) = snapshot.next_record().map_err(BackupError::Snapshot)? else {
            return Ok(false);
        };
        if let Some((header, configuration)) = Header::decode(record) {
            self.base = Base::of(header, configuration);
            return Ok(true);
        }
        let expand = if self.is_for_replica {
            expand_for_replica
        } else {
            expand_state
        };
        let (pages, mut failed) = (&self.pages, None);
        let read = &mut |slot, into: &mut Vec<u8>| {
            let read = pages.read(slot, into);
            failed = read.err();
            failed.is_none()
        };
        let mut bare = Vec::new();
        expand(record, read, &mut bare).map_err(|error| match failed {
            Some(PageError::Disk(error)) => BackupError::Page(error.to_string()),
            Some(error @ PageError::Damaged(_)) => BackupError::DamagedPage(error.to_string()),
            None => BackupError::Record(error),
        })?;
        self.bare.extend(bare);
        Ok(true)
    }

    fn inline(&mut self, bare: &[u8]) -> Result<(), BackupError> {
        let (bodies, mut failed) = (&mut self.bodies, None);
        let mut read = |at: Lsn, len: u32, into: &mut Vec<u8>| match bodies.read(at, len) {
            Ok(bytes) => {
                into.clear();
                into.extend_from_slice(&bytes);
                true
            }
            Err(error) => {
                failed = Some(error);
                false
            }
        };
        let mut whole = Vec::new();
        inline_contents(bare, &mut read, &mut whole).map_err(BackupError::Record)?;
        if let Some(error) = failed {
            return Err(BackupError::Content(error));
        }
        self.whole.extend(whole);
        Ok(())
    }

    fn snapshot(&mut self) -> Result<&Snapshot<D>, BackupError> {
        let snapshot = match self.snapshot.take() {
            Some(snapshot) => snapshot,
            None => self.opener.open().map_err(BackupError::Snapshot)?,
        };
        Ok(self.snapshot.insert(snapshot))
    }
}

impl<D: Disk> fmt::Debug for BackupSource<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupSource").finish_non_exhaustive()
    }
}

impl<D: Disk> Opener<D> {
    fn open(&self) -> Result<Snapshot<D>, StreamError> {
        let file = Arc::new(self.disk.open(self.name()).map_err(StreamError::Io)?);
        let snapshot = StreamReader::open(FileReader::new(file))?;
        if snapshot.header().sequence == self.sequence {
            Ok(snapshot)
        } else {
            Err(StreamError::Damaged {
                at: 0,
                problem: "it was replaced by another snapshot",
            })
        }
    }
}
