//! A log from the records of a backup.
//!
//! Owns writing them into a directory that holds no log yet. It refuses to know where they come
//! from, and what they mean: opening the node says whether they make sense.

use std::sync::Arc;

use tanda_wal::{Disk, Log};

/// Records wait in memory up to this many bytes; then they are written.
const PENDING_BYTES_MAX: usize = 8 << 20;

/// Why records could not be put into a log.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory holds a log with records.
    #[error("the directory holds a log already; name a new one")]
    NotEmpty,
    /// The log could not be opened.
    #[error("{0}")]
    Open(#[source] tanda_wal::OpenError),
    /// A record is larger than a log takes.
    #[error("{0}")]
    Record(#[source] tanda_wal::AppendError),
    /// The disk failed.
    #[error("{0}")]
    Failed(#[source] tanda_wal::Poisoned),
    /// The disk is full.
    #[error("the disk is full")]
    NoSpace,
}

/// A new log that takes records and nothing else.
pub struct Restore<D: Disk> {
    log: Log<D>,
}

impl<D: Disk> Restore<D> {
    /// Begins a log in the directory of `disk`.
    ///
    /// # Errors
    /// `NotEmpty`, or `Open`.
    pub fn begin(disk: Arc<D>, config: tanda_wal::Config) -> Result<Self, RestoreError> {
        let mut records = 0_u64;
        let log = Log::open(disk, config, tanda_wal::Lsn(0), &mut |_, _| {
            records += 1;
            Ok(())
        })
        .map_err(RestoreError::Open)?;
        if records > 0 {
            return Err(RestoreError::NotEmpty);
        }
        Ok(Self { log })
    }

    /// Adds a record; writes what has gathered when it is much.
    ///
    /// # Errors
    /// `Record`, `Failed`, `NoSpace`: the directory is of no use then.
    pub fn push(&mut self, record: &[u8]) -> Result<(), RestoreError> {
        self.log.append(record).map_err(RestoreError::Record)?;
        if self.log.pending_bytes() >= PENDING_BYTES_MAX {
            self.flush()?;
        }
        Ok(())
    }

    /// Writes the rest, and what says that all of it is on disk.
    ///
    /// # Errors
    /// `Failed`, `NoSpace`.
    pub fn finish(mut self) -> Result<(), RestoreError> {
        self.flush()?;
        self.log.on_idle();
        self.flush()
    }

    fn flush(&mut self) -> Result<(), RestoreError> {
        let end = self.log.end();
        while let Some(job) = self.log.take_flush() {
            let before = self.log.durable();
            self.log
                .on_flushed(job.run())
                .map_err(RestoreError::Failed)?;
            if self.log.durable() >= end {
                return Ok(());
            }
            if self.log.durable() == before {
                return Err(RestoreError::NoSpace);
            }
        }
        Ok(())
    }
}
