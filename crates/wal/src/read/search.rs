//! Reading whole batches, where the checksums of cells are missing or do not match.
//!
//! The search goes backwards from the block of the first requested byte to an intact header that
//! records its own position and covers the bytes. A copy of a header inside a record fails the
//! position check. Whichever header is found, the returned bytes are those at the requested
//! position and are covered by a valid checksum.

use std::ops::Range;

use super::{Extent, Verified};
use crate::cache::Run;
use crate::disk::DiskFile;
use crate::error::{Corruption, ReadError};
use crate::format::{BATCH_HEADER_BYTES, BLOCK_BYTES, BadBatch, BatchHeader, Checksums};
use crate::lsn::in_memory;

/// Reads and verifies the batch that holds `wanted`, and some after it. The result has the
/// checksums of their cells, so that later reads need not repeat this.
///
/// Continuing at the end of the previous run takes one read and no search.
pub(super) fn read_batches<F: DiskFile>(
    extent: &Extent<F>,
    wanted: &Range<u64>,
) -> Result<Verified, ReadError> {
    let (at, len) = (wanted.start, wanted.end - wanted.start);
    let search = Search {
        extent,
        at,
        end: wanted.end,
        run_bytes: extent.batch_run_bytes,
    };
    let first = extent.segment.start + BLOCK_BYTES;
    let mut block = at - at % BLOCK_BYTES;
    let mut damaged: Option<(u64, BadBatch)> = None;
    let mut headers = Headers::default();
    while block >= first {
        // Read the first candidate directly: it is nearly always the right block.
        let is_candidate = block + BLOCK_BYTES > at || headers.may_cover(&search, block, first)?;
        if is_candidate {
            match search.try_batch(block)? {
                Tried::Run(run) => return Ok(run),
                Tried::Bad(bad) => damaged = damaged.or(Some((block, bad))),
                Tried::Elsewhere => {}
            }
        }
        block -= BLOCK_BYTES;
    }
    let (position, detail) = match damaged {
        Some((position, bad)) => (position, bad.describe().to_owned()),
        None => {
            let block = at - at % BLOCK_BYTES;
            (
                block,
                format!("no batch holds the {len} bytes from {at:#x} on"),
            )
        }
    };
    Err(ReadError::Corrupt(Corruption {
        file: extent.slot.name.clone(),
        offset: position - extent.segment.start,
        detail,
    }))
}

struct Search<'a, F> {
    extent: &'a Extent<F>,
    at: u64,
    end: u64,
    run_bytes: usize,
}

enum Tried {
    Run(Verified),
    /// A batch that should hold the bytes, and is damaged.
    Bad(BadBatch),
    Elsewhere,
}

impl<F: DiskFile> Search<'_, F> {
    fn header(&self, bytes: &[u8], position: u64) -> Result<BatchHeader, BadBatch> {
        BatchHeader::decode(bytes, self.extent.seed, self.extent.epoch, position)
    }

    /// Whether the batch covers the requested bytes and fits in the file.
    fn holds(&self, header: &BatchHeader) -> bool {
        let records = header.position + BATCH_HEADER_BYTES as u64;
        let in_file = header.end() - self.extent.segment.start <= self.extent.slot.bytes;
        in_file && records <= self.at && self.end <= records + u64::from(header.body_bytes)
    }

    /// Reads the batch at `position` and the following ones, if it covers the requested bytes.
    fn try_batch(&self, position: u64) -> Result<Tried, ReadError> {
        let mut bytes = Vec::new();
        self.extend_to(
            position,
            &mut bytes,
            self.run_bytes.max(in_memory(BLOCK_BYTES)),
        )?;
        let Ok(header) = self.header(&bytes, position) else {
            return Ok(Tried::Elsewhere);
        };
        if !self.holds(&header) {
            return Ok(Tried::Elsewhere);
        }
        self.extend_to(position, &mut bytes, in_memory(header.total_bytes()))?;
        if let Err(bad) = header.body(self.extent.seed, &bytes) {
            return Ok(Tried::Bad(bad));
        }
        let mut checksums = Checksums::empty(position);
        let mut next = Some(header.end());
        while let Some(end) = next {
            let start = checksums.end();
            let Some(batch) = bytes.get(in_memory(start - position)..in_memory(end - position))
            else {
                return Ok(Tried::Bad(BadBatch::Short));
            };
            checksums.append(&Checksums::of_batch(self.extent.seed, start, batch));
            if end - position >= self.run_bytes as u64 {
                break;
            }
            next = self.next_batch(position, end, &mut bytes)?;
        }
        bytes.truncate(in_memory(checksums.end() - position));
        bytes.shrink_to_fit();
        Ok(Tried::Run(Verified {
            run: Run {
                position,
                bytes: bytes.into(),
            },
            ahead: 0,
            is_batches: true,
            checksums: Some(checksums),
        }))
    }

    /// Verifies the batch at `end` and returns its end. `bytes` holds the run from `position`. A
    /// partly read batch is completed unless it is large, so that draining a queue reads each byte
    /// about once.
    fn next_batch(
        &self,
        position: u64,
        end: u64,
        bytes: &mut Vec<u8>,
    ) -> Result<Option<u64>, ReadError> {
        let skip = in_memory(end - position);
        let rest = bytes.get(skip..).unwrap_or_default();
        // A damaged batch in the read-ahead must not fail this read.
        let Ok(header) = self.header(rest, end) else {
            return Ok(None);
        };
        let total = in_memory(header.total_bytes());
        let in_file = header.end() - self.extent.segment.start <= self.extent.slot.bytes;
        if !in_file
            || header.end() > self.extent.segment.end
            || total > self.run_bytes.saturating_mul(2)
        {
            return Ok(None);
        }
        self.extend_to(position, bytes, skip + total)?;
        let rest = bytes.get(skip..).unwrap_or_default();
        Ok(header
            .body(self.extent.seed, rest)
            .is_ok()
            .then(|| header.end()))
    }

    /// Extends `bytes` to `wanted` bytes from `position`, or to the end of the file.
    fn extend_to(
        &self,
        position: u64,
        bytes: &mut Vec<u8>,
        wanted: usize,
    ) -> Result<(), ReadError> {
        let have = bytes.len();
        if have < wanted {
            let offset = position - self.extent.segment.start;
            let in_file = self.extent.slot.bytes.saturating_sub(offset);
            bytes.resize(in_memory(in_file.min(wanted as u64)).max(have), 0);
            let into = bytes.get_mut(have..).unwrap_or_default();
            let filled = self.read(offset + have as u64, into)?;
            bytes.truncate(have + filled);
        }
        Ok(())
    }

    fn read(&self, offset: u64, into: &mut [u8]) -> Result<usize, ReadError> {
        self.extent.slot.read(offset, into).map_err(ReadError::Disk)
    }
}

/// The blocks before the requested one, read backwards in growing pieces.
#[derive(Default)]
struct Headers {
    bytes: Vec<u8>,
    position: u64,
}

impl Headers {
    /// Whether `block` starts with the header of a batch that covers the requested bytes.
    fn may_cover<F: DiskFile>(
        &mut self,
        search: &Search<'_, F>,
        block: u64,
        first: u64,
    ) -> Result<bool, ReadError> {
        if self.bytes.is_empty() || block < self.position {
            let wanted = (self.bytes.len() as u64 * 2).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX);
            let end = block + BLOCK_BYTES;
            self.position = end.saturating_sub(wanted).max(first);
            self.bytes.resize(in_memory(end - self.position), 0);
            let offset = self.position - search.extent.segment.start;
            let filled = search.read(offset, &mut self.bytes)?;
            if let Some(rest) = self.bytes.get_mut(filled..) {
                rest.fill(0);
            }
        }
        let bytes = self.bytes.get(in_memory(block - self.position)..);
        let header = search.header(bytes.unwrap_or_default(), block);
        Ok(header.is_ok_and(|header| search.holds(&header)))
    }
}

const PIECE_BYTES_MIN: u64 = 64 << 10;
const PIECE_BYTES_MAX: u64 = 1 << 20;
