//! The checksums of cells, which verify a part of a batch without the rest.
//!
//! A cell's checksum is the value that the batch's checksum has at the end of the cell, so sealing
//! a batch computes both in one pass.

use std::ops::Range;

use super::{BATCH_HEADER_BYTES, BLOCK_BYTES, BatchHeader, Seed};
use crate::lsn::in_memory;

/// The unit in which records are read and verified.
pub(crate) const CELL_BYTES: u64 = 1024;

/// The positions of the cells that overlap `range`.
pub(crate) const fn cells_of(range: &Range<u64>) -> Range<u64> {
    range.start - range.start % CELL_BYTES..range.end.next_multiple_of(CELL_BYTES)
}

/// The checksums of consecutive cells. Zero stands for an unknown checksum.
#[derive(Clone, Debug)]
pub(crate) struct Checksums {
    /// Position of the first cell.
    pub(crate) position: u64,
    pub(crate) values: Vec<u32>,
}

impl Checksums {
    pub(crate) const fn empty(position: u64) -> Self {
        let values = Vec::new();
        Self { position, values }
    }

    /// Computes the checksums of a padded batch. They do not cover its header.
    pub(crate) fn of_batch(seed: Seed, position: u64, batch: &[u8]) -> Self {
        let (mut state, mut skip) = (seed.0, BATCH_HEADER_BYTES);
        let values = cells(position, batch).map(|(at, cell)| {
            let covered = cell.get(std::mem::take(&mut skip)..).unwrap_or_default();
            state = crc32c::crc32c_append(state, covered);
            state ^ mask(seed, at)
        });
        let values = values.collect();
        Self { position, values }
    }

    /// The checksum of the records in `unpadded`, the batch that these checksums were computed for.
    pub(super) fn of_body(&self, seed: Seed, unpadded: &[u8]) -> u32 {
        let whole = unpadded.len() - unpadded.len() % in_memory(CELL_BYTES);
        let (state, from) = match whole {
            0 => (seed.0, BATCH_HEADER_BYTES),
            _ => (self.state_at(seed, self.position + whole as u64), whole),
        };
        crc32c::crc32c_append(state, unpadded.get(from..).unwrap_or_default())
    }

    /// Position after the last cell.
    pub(crate) const fn end(&self) -> u64 {
        self.position + self.values.len() as u64 * CELL_BYTES
    }

    /// The checksum of the cell at `position`.
    pub(crate) fn get(&self, position: u64) -> u32 {
        let index = usize::try_from(position.wrapping_sub(self.position) / CELL_BYTES);
        let value = index.ok().and_then(|index| self.values.get(index));
        value.copied().unwrap_or(0)
    }

    /// Collects the checksum that `value_of` returns for each cell of `range`.
    pub(crate) fn collect(range: Range<u64>, value_of: impl FnMut(u64) -> u32) -> Self {
        Self {
            position: range.start,
            values: range.step_by(in_memory(CELL_BYTES)).map(value_of).collect(),
        }
    }

    /// Adds the checksums of later cells.
    pub(crate) fn append(&mut self, later: &Self) {
        let before = in_memory((later.position - self.position) / CELL_BYTES);
        self.values.resize(before, 0);
        self.values.extend_from_slice(&later.values);
    }

    /// The position of the first cell of `range` without a checksum, or the end of `range`.
    pub(crate) fn known_until(&self, range: &Range<u64>) -> u64 {
        let mut positions = range.clone().step_by(in_memory(CELL_BYTES));
        positions.find(|at| self.get(*at) == 0).unwrap_or(range.end)
    }

    /// Counts the bytes before the first cell that does not match. `bytes` starts at the cell at
    /// `position`, and the checksum of the cell before it is needed too.
    pub(crate) fn verify(&self, seed: Seed, epoch: u64, position: u64, bytes: &[u8]) -> usize {
        let intact = cells(position, bytes).take_while(|(at, cell)| {
            let starts_batch = at.is_multiple_of(BLOCK_BYTES)
                && BatchHeader::decode(cell, seed, epoch, *at).is_ok();
            let (state, skip) = if starts_batch {
                (seed.0, BATCH_HEADER_BYTES)
            } else {
                (self.state_at(seed, *at), 0)
            };
            let state = crc32c::crc32c_append(state, cell.get(skip..).unwrap_or_default());
            state == self.state_at(seed, at + CELL_BYTES)
        });
        intact.count() * in_memory(CELL_BYTES)
    }

    /// The running checksum of the batch at the boundary between two cells.
    fn state_at(&self, seed: Seed, boundary: u64) -> u32 {
        let cell = boundary - CELL_BYTES;
        self.get(cell) ^ mask(seed, cell)
    }
}

fn cells(position: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    let (cells, _) = bytes.as_chunks::<{ in_memory(CELL_BYTES) }>();
    let cells = cells.iter().enumerate();
    cells.map(move |(index, cell)| (position + index as u64 * CELL_BYTES, cell.as_slice()))
}

/// Ties a checksum to its position and epoch. Otherwise the old cells of a recycled file would
/// match the file's old table.
const fn mask(seed: Seed, position: u64) -> u32 {
    seed.0 ^ (position.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32
}
