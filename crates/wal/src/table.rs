//! The checksum table at the end of a segment file.
//!
//! Nothing depends on the table: if it is missing, torn or stale, a read verifies the whole batch.

use std::ops::Range;

use crate::disk::{DiskCall, DiskError, DiskFile, write_all_at};
use crate::format::{BLOCK_BYTES, CELL_BYTES, Checksums};
use crate::lsn::in_memory;
use crate::slots::Slot;

/// The bytes of a file for each byte of its table.
const RATIO: u64 = CELL_BYTES / size_of::<u32>() as u64;

/// The bytes at the end of a segment that batches leave free. A segment under 1 MiB cannot spare a
/// block, and gets a table only if its last block stays unused.
pub(crate) const fn reserved_bytes(segment_bytes: u64) -> u64 {
    segment_bytes / RATIO / BLOCK_BYTES * BLOCK_BYTES
}

/// The length of the shortest file that has room for its table after `used_bytes`.
pub(crate) const fn file_bytes_for(used_bytes: u64) -> u64 {
    used_bytes + used_bytes.div_ceil(RATIO - 1).next_multiple_of(BLOCK_BYTES)
}

const fn offset_in(file_bytes: u64) -> u64 {
    file_bytes.saturating_sub((file_bytes / RATIO).next_multiple_of(BLOCK_BYTES))
}

/// Writes the table, unless batches occupy its place. `checksums` must reach from the base of the
/// segment to the end of its last batch. Returns whether it wrote.
pub(crate) fn write<F: DiskFile>(slot: &Slot<F>, checksums: &Checksums) -> Result<bool, DiskError> {
    write_from(slot, checksums, checksums.position)
}

/// Like [`write()`], for a table that has the entries before `position` already.
pub(crate) fn write_from<F: DiskFile>(
    slot: &Slot<F>,
    checksums: &Checksums,
    position: u64,
) -> Result<bool, DiskError> {
    let offset = offset_in(slot.bytes);
    if checksums.values.is_empty() || checksums.end() - checksums.position > offset {
        return Ok(false);
    }
    let skip = (position - checksums.position) / RATIO / BLOCK_BYTES * BLOCK_BYTES;
    let values = checksums
        .values
        .iter()
        .skip(in_memory(skip) / size_of::<u32>());
    let mut bytes: Vec<u8> = values.flat_map(|value| value.to_le_bytes()).collect();
    bytes.resize(bytes.len().next_multiple_of(in_memory(BLOCK_BYTES)), 0);
    write_all_at(&*slot.file, offset + skip, &bytes)
        .map_err(|e| DiskError::new(DiskCall::Write, &slot.name, e))?;
    Ok(true)
}

/// Reads the entries for `cells` of the segment at `base`. They are arbitrary if it has no table.
pub(crate) fn read<F: DiskFile>(
    slot: &Slot<F>,
    base: u64,
    cells: Range<u64>,
) -> Result<Checksums, DiskError> {
    let mut bytes = vec![0; in_memory((cells.end - cells.start) / RATIO)];
    slot.read(
        offset_in(slot.bytes) + (cells.start - base) / RATIO,
        &mut bytes,
    )?;
    let (values, _) = bytes.as_chunks();
    Ok(Checksums {
        position: cells.start,
        values: values.iter().copied().map(u32::from_le_bytes).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_a_truncated_file_follows_its_last_batch() {
        for used_bytes in (1..70_000).map(|blocks| blocks * BLOCK_BYTES) {
            assert_eq!(offset_in(file_bytes_for(used_bytes)), used_bytes);
        }
    }
}
