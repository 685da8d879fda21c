//! Reading older parts of the log from another thread.

use bytes::Bytes;

use super::Log;
use crate::disk::Disk;
use crate::error::ReadError;
use crate::lsn::Lsn;
use crate::read::ReadCache;
use crate::segments::Segments;

/// Reads the segments that the log had when the reader was created. Create it once the data is
/// durable, and free no segment while it is in use: a freed segment may be overwritten and then
/// reads as corrupt.
pub struct LogReader<D: Disk> {
    segments: Segments<D::File>,
    cache: ReadCache,
}

impl<D: Disk> Log<D> {
    /// Creates a reader of the current segments for use on any thread.
    #[must_use]
    pub fn reader(&self) -> LogReader<D> {
        LogReader {
            segments: self.segments.clone(),
            cache: ReadCache::new(&self.config),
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
        match self.cache.read(&self.segments, at, len) {
            Err(_) if self.segments.find(at.0).is_none() => {
                let oldest = Lsn(self.segments.oldest().unwrap_or(0));
                Err(ReadError::Reclaimed { at, oldest })
            }
            result => result.map(|run| run.into_range(at.0, len)),
        }
    }

    /// Like [`Self::read`]. If the bytes are not cached, the same disk read also caches those up to
    /// `until`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn read_ahead_to(&mut self, at: Lsn, len: u32, until: Lsn) -> Result<Bytes, ReadError> {
        let ahead = until.0.saturating_sub(at.0.saturating_add(len.into()));
        let run = match self.cache.find(at.0, len) {
            Some(run) => run,
            None => self.cache.read_with_ahead(&self.segments, at, len, ahead)?,
        };
        Ok(run.into_range(at.0, len))
    }
}
