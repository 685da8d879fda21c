//! One planned read of a segment file, and its verification.

use std::cell::Cell;
use std::ops::Range;

use super::checksum_cache::GROUP_BYTES;
use super::{SMALL_RECORD_BYTES_MAX, search};
use crate::cache::Run;
use crate::disk::{DiskError, DiskFile};
use crate::error::ReadError;
use crate::format::{CELL_BYTES, Checksums, Seed, cells_of};
use crate::lsn::in_memory;
use crate::slots::Slot;
use crate::table;

/// Consecutive cells of one segment, with everything that another thread needs to read them.
pub(crate) struct Extent<F> {
    pub(super) slot: Slot<F>,
    /// The positions of the segment.
    pub(super) segment: Range<u64>,
    pub(super) epoch: u64,
    pub(super) seed: Seed,
    pub(super) cells: Range<u64>,
    /// The bytes of `cells` that are read ahead.
    pub(super) ahead: u64,
    /// The checksums that were in memory.
    pub(super) known: Checksums,
    /// The batches just before the extent had to be verified whole.
    pub(super) lacks_table: bool,
    /// The bytes to read if whole batches must be verified.
    pub(super) batch_run_bytes: usize,
    /// Allocated by the planning thread, which also frees it. Otherwise the heap of each reader
    /// thread would grow to hold its share of the caches.
    pub(super) buffer: Cell<Vec<u8>>,
}

/// The result of reading an [`Extent`].
pub(crate) struct Verified {
    pub(crate) run: Run,
    pub(super) ahead: u64,
    /// Whole batches had to be verified.
    pub(super) is_batches: bool,
    /// Checksums that were not in memory.
    pub(super) checksums: Option<Checksums>,
}

impl<F: DiskFile> Extent<F> {
    /// Reads `wanted`, and as much of the extent after it as is intact.
    ///
    /// Only the batch's own checksum proves damage, because the table may be wrong.
    pub(crate) fn read(&self, wanted: &Range<u64>) -> Result<Verified, ReadError> {
        match self.read_without_batch(wanted)? {
            Some(verified) => Ok(verified),
            None => search::read_batches(self, wanted),
        }
    }

    /// Reads as much of the extent as can be verified without its batches.
    pub(super) fn read_ahead(&self) -> Option<Verified> {
        // The extent begins with the end of the previous run, whose checksums alone do not suffice.
        let Range { start, end } = self.cells;
        let new = end.saturating_sub(self.ahead).max(start + 1);
        self.read_without_batch(&(start..new)).ok()?
    }

    /// Returns `None` unless the checksums in memory or those in the table confirm `wanted`.
    fn read_without_batch(&self, wanted: &Range<u64>) -> Result<Option<Verified>, ReadError> {
        let verified = |run, checksums| Verified {
            run,
            ahead: self.ahead,
            is_batches: false,
            checksums,
        };
        let (cells, end) = (cells_of(wanted), self.cells.end);
        if let Some(run) = self.read_cells(&cells, end, &self.known)? {
            return Ok(Some(verified(run, None)));
        }
        if self.lacks_table {
            return Ok(None);
        }
        let table = self.read_table(cells.start).map_err(ReadError::Disk)?;
        // Without this probe, a large record of a segment without a table would be read twice.
        let first = cells.start..cells.start + CELL_BYTES;
        if wanted.end - wanted.start > SMALL_RECORD_BYTES_MAX
            && self.read_cells(&first, first.end, &table)?.is_none()
        {
            return Ok(None);
        }
        let run = self.read_cells(&cells, end, &table)?;
        Ok(run.map(|run| verified(run, Some(table))))
    }

    /// Reads up to `end`. Returns `None` unless `checksums` confirm all `needed` cells.
    fn read_cells(
        &self,
        needed: &Range<u64>,
        end: u64,
        checksums: &Checksums,
    ) -> Result<Option<Run>, ReadError> {
        let position = needed.start;
        let end = checksums.known_until(&(position..end));
        if end < needed.end {
            return Ok(None);
        }
        let mut bytes = self.buffer.take();
        bytes.resize(in_memory(end - position), 0);
        let filled = self.slot.read(position - self.segment.start, &mut bytes);
        bytes.truncate(filled.map_err(ReadError::Disk)?);
        bytes.truncate(checksums.verify(self.seed, self.epoch, position, &bytes));
        // The cache counts the length.
        bytes.shrink_to_fit();
        let run = Run {
            position,
            bytes: bytes.into(),
        };
        Ok((run.end() >= needed.end).then_some(run))
    }

    fn read_table(&self, position: u64) -> Result<Checksums, DiskError> {
        let start = (position - CELL_BYTES) / GROUP_BYTES * GROUP_BYTES;
        let end = (self.cells.end + self.ahead * TABLE_READS_AHEAD).next_multiple_of(GROUP_BYTES);
        let cells = start.max(self.segment.start)..end.min(self.segment.end);
        table::read(&self.slot, self.segment.start, cells)
    }
}

/// A sequential reader gets the checksums for this many further reads.
const TABLE_READS_AHEAD: u64 = 16;
