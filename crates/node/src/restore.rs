//! Writes the records of a backup into a new log. They are validated only when the node is opened.

use std::sync::Arc;

use tanda_wal::{Disk, Log};

/// Records are buffered up to this size before they are written.
const PENDING_BYTES_MAX: usize = 8 << 20;

/// An error restoring a log.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory holds a log with records.
    #[error("the directory already holds a log; choose a new one")]
    NotEmpty,
    /// The log could not be opened.
    #[error("{0}")]
    Open(#[source] tanda_wal::OpenError),
    /// A record exceeds the log's size limit.
    #[error("{0}")]
    Record(#[source] tanda_wal::AppendError),
    /// The disk failed.
    #[error("{0}")]
    Failed(#[source] tanda_wal::Poisoned),
    /// The disk is full.
    #[error("the disk is full")]
    NoSpace,
}

/// A new log being filled with restored records.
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

    /// Appends a record, and flushes when the buffer is full.
    ///
    /// # Errors
    /// `Record`, `Failed` or `NoSpace`. The directory is then unusable.
    pub fn push(&mut self, record: &[u8]) -> Result<(), RestoreError> {
        self.log.append(record).map_err(RestoreError::Record)?;
        if self.log.pending_bytes() >= PENDING_BYTES_MAX {
            self.flush()?;
        }
        Ok(())
    }

    /// Flushes the remaining records and a marker that proves them.
    ///
    /// # Errors
    /// `Failed` or `NoSpace`.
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
