//! Disk space that is allocated ahead for the next snapshots.
//!
//! On a full disk only a snapshot frees the segments that acks are written to. Both snapshot files
//! therefore grow with the state, before another program can take the space.

use std::sync::Arc;

use tanda_model::Millis;
use tanda_wal::{Disk, DiskError};

use super::RETRY_MS;
use super::files::{SNAPSHOT_FILES, SnapshotFile, file_bytes_for};

/// Upper bound of what a stored message adds to a snapshot, apart from its keys.
const MESSAGE_BYTES: u64 = 96;

/// Counters from which the size of the next snapshot is estimated.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StateSize {
    /// Memory of the engine. A snapshot is no larger, but omits the bodies of transient messages.
    pub(crate) memory_bytes: u64,
    /// Messages stored since startup.
    pub(crate) stored: u64,
    /// Bytes of all other records since startup.
    pub(crate) record_bytes: u64,
}

impl StateSize {
    const fn added_bytes(self) -> u64 {
        self.stored * MESSAGE_BYTES + self.record_bytes
    }
}

/// Decides when the snapshot files must grow.
#[derive(Debug)]
pub(crate) struct SnapshotReserve<D> {
    disk: Arc<D>,
    /// Size of the newest snapshot, or the estimate at startup.
    base_bytes: u64,
    /// [`StateSize::added_bytes`] when that snapshot began, and when the newest attempt began.
    added_at_base: u64,
    added_at_begin: u64,
    /// Length that both files are known to have.
    reserved_bytes: u64,
    retry_at: Millis,
}

/// Extends both snapshot files.
pub(crate) struct ReserveWork<D> {
    disk: Arc<D>,
    bytes: u64,
}

impl<D: Disk> SnapshotReserve<D> {
    /// `memory_bytes` is the engine's memory after recovery.
    pub(crate) const fn new(disk: Arc<D>, memory_bytes: u64) -> Self {
        Self {
            disk,
            base_bytes: memory_bytes,
            added_at_base: 0,
            added_at_begin: 0,
            reserved_bytes: 0,
            retry_at: Millis(0),
        }
    }

    /// The job that extends the files, if the state has outgrown them.
    pub(crate) fn take_job(&self, now: Millis, size: StateSize) -> Option<ReserveWork<D>> {
        let estimate = self.base_bytes + (size.added_bytes() - self.added_at_base);
        let estimate = estimate.min(size.memory_bytes.max(self.base_bytes));
        (estimate >= self.reserved_bytes && now >= self.retry_at).then(|| ReserveWork {
            disk: Arc::clone(&self.disk),
            bytes: file_bytes_for(estimate),
        })
    }

    /// Takes the result of the job. A failure is not reported: the next snapshot reports its own.
    pub(crate) const fn on_reserved(&mut self, now: Millis, bytes: Option<u64>) {
        match bytes {
            Some(bytes) => self.reserved_bytes = bytes,
            None => self.retry_at = now.after_ms(RETRY_MS),
        }
    }

    pub(crate) const fn on_begun(&mut self, size: StateSize) {
        self.added_at_begin = size.added_bytes();
    }

    /// Handles a published snapshot of `bytes`, which may have truncated both files.
    pub(crate) fn on_published(&mut self, bytes: u64) {
        self.base_bytes = bytes;
        self.added_at_base = self.added_at_begin;
        self.reserved_bytes = self.reserved_bytes.min(file_bytes_for(bytes));
    }
}

impl<D: Disk> ReserveWork<D> {
    /// Returns the length that both files have now.
    pub(crate) fn run(self) -> Result<u64, DiskError> {
        for index in 0..SNAPSHOT_FILES.len() {
            SnapshotFile::new(Arc::clone(&self.disk), index).reserve(self.bytes)?;
        }
        Ok(self.bytes)
    }
}
