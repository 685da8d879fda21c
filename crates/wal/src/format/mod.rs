//! The on-disk format of segment headers and batches, specified in
//! `docs/development/formats/log.md`.

mod batch;
mod checksums;
mod segment_header;

pub(crate) use batch::{
    BATCH_HEADER_BYTES, BadBatch, BatchHeader, Claims, LENGTH_BYTES, Records, Seed, Unsealed,
    padded,
};
pub(crate) use checksums::{CELL_BYTES, Checksums, cells_of};
pub(crate) use segment_header::{BadHeader, SegmentHeader, SlotState};

/// Alignment of headers and batches.
///
/// 4096 and not 512: a batch then never shares a page or a physical sector with one that is
/// already synced, so a torn write cannot damage it, and the kernel never has to read a block
/// of a recycled file before overwriting it.
pub(crate) const BLOCK_BYTES: u64 = 4096;

/// Version of both headers.
pub(crate) const FORMAT_VERSION: u16 = 1;
