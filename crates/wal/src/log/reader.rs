//! Reading older parts of the log from another thread.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Log, search};
use crate::cache::ReadCache;
use crate::disk::Disk;
use crate::error::ReadError;
use crate::format::Seed;
use crate::lsn::Lsn;
use crate::segments::Segment;

/// Size of the reader's cache.
const CACHE_BYTES: usize = 8 << 20;

/// Reads the segments that the log had when the reader was created. Create it once the data is
/// durable, and free no segment while it is in use: a freed segment may be overwritten and then
/// reads as corrupt.
pub struct LogReader<D: Disk> {
    /// Keyed by base position.
    segments: BTreeMap<u64, Segment<D::File>>,
    log_id: u128,
    read_ahead_bytes: usize,
    cache: ReadCache,
}

impl<D: Disk> Log<D> {
    /// Creates a reader of the current segments for use on any thread.
    #[must_use]
    pub fn reader(&self) -> LogReader<D> {
        // The batch tables keep growing, so the reader searches for batches instead.
        let segments = self.segments.iter().map(|segment| {
            let slot = segment.slot.clone();
            let copy = Segment::unread(self.geometry, segment.window, segment.epoch, slot);
            (copy.base, copy)
        });
        LogReader {
            segments: segments.collect(),
            log_id: self.config.log_id,
            read_ahead_bytes: self.config.read_ahead_bytes,
            cache: ReadCache::new(CACHE_BYTES),
        }
    }
}

impl<D: Disk> LogReader<D> {
    /// Reads `len` bytes at `at`, within one record that was durable when the reader was created.
    /// Blocks on the disk.
    ///
    /// # Errors
    /// See [`ReadError`]; `Reclaimed` if the log did not have the segment.
    pub fn read(&mut self, at: Lsn, len: u32) -> Result<Bytes, ReadError> {
        if let Some(found) = self.cache.find(at.0, len) {
            return Ok(found.into_range(at.0, len));
        }
        let before = self.segments.range(..=at.0).next_back();
        let segment = before.map(|(_, segment)| segment);
        let Some(segment) = segment.filter(|segment| at.0 < segment.end) else {
            let oldest = Lsn(self.segments.keys().next().copied().unwrap_or(0));
            return Err(ReadError::Reclaimed { at, oldest });
        };
        let seed = Seed::new(self.log_id, segment.epoch);
        let run = search::read_run(segment, seed, at.0, len, self.read_ahead_bytes)?;
        let found = run.find(at.0, len);
        self.cache.insert(run);
        let found = found.ok_or(ReadError::OutOfRange { at, len })?;
        Ok(found.into_range(at.0, len))
    }
}
