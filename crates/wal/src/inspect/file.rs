//! Scans a possibly damaged file for intact batches.

use super::report::{BatchReport, Fault};
use crate::disk::{DiskFile, read_up_to};
use crate::format::{BATCH_HEADER_BYTES, BLOCK_BYTES, BadBatch, BatchHeader, Seed};
use crate::lsn::in_memory;

/// Size of one read.
const WINDOW_BYTES: usize = 1 << 20;

/// The log, epoch and base position that a file's batches belong to.
#[derive(Clone, Copy)]
pub(super) struct Placement {
    pub(super) log_id: u128,
    pub(super) epoch: u64,
    pub(super) base: u64,
}

impl Placement {
    pub(super) fn seed(self) -> Seed {
        Seed::new(self.log_id, self.epoch)
    }
}

/// A buffered file reader. Unreadable blocks are recorded and read as zeros.
pub(super) struct Reader<'a, F> {
    file: &'a F,
    bytes: u64,
    window: Vec<u8>,
    offset: u64,
    /// Offset and I/O error of each unreadable block.
    pub(super) refused: Vec<(u64, String)>,
}

impl<'a, F: DiskFile> Reader<'a, F> {
    pub(super) fn new(file: &'a F, bytes: u64) -> Self {
        Self {
            file,
            bytes,
            window: Vec::new(),
            offset: 0,
            refused: Vec::new(),
        }
    }

    pub(super) const fn len_bytes(&self) -> u64 {
        self.bytes
    }

    /// `len` bytes at `offset`, fewer at the end of the file.
    pub(super) fn bytes(&mut self, offset: u64, len: usize) -> &[u8] {
        let there = self.bytes.saturating_sub(offset).min(len as u64);
        let len = in_memory(there);
        let is_in = offset >= self.offset
            && offset + there <= self.offset + self.window.len() as u64
            && !self.window.is_empty();
        if !is_in {
            self.fill(offset, len.max(WINDOW_BYTES));
        }
        let skip = in_memory(offset - self.offset);
        let end = self.window.len().min(skip + len);
        self.window.get(skip..end).unwrap_or_default()
    }

    fn fill(&mut self, offset: u64, wanted: usize) {
        let wanted = in_memory(self.bytes.saturating_sub(offset).min(wanted as u64));
        self.window.clear();
        self.window.resize(wanted, 0);
        self.offset = offset;
        match read_up_to(self.file, offset, &mut self.window) {
            Ok(filled) => self.window.truncate(filled),
            Err(_) => self.fill_by_blocks(),
        }
    }

    /// Reads block by block so that one bad sector does not hide its neighbours.
    fn fill_by_blocks(&mut self) {
        let mut at = self.offset;
        for block in self.window.chunks_mut(in_memory(BLOCK_BYTES)) {
            if let Err(error) = read_up_to(self.file, at, block) {
                block.fill(0);
                if self.refused.last().is_none_or(|(last, _)| *last < at) {
                    self.refused.push((at, error.to_string()));
                }
            }
            at += BLOCK_BYTES;
        }
    }

    /// Reads and verifies the batch expected at `offset`.
    pub(super) fn batch(&mut self, placement: Placement, offset: u64) -> Result<BatchReport, Bad> {
        let position = placement.base + offset;
        let seed = placement.seed();
        let bytes = self.bytes(offset, BATCH_HEADER_BYTES);
        let header =
            BatchHeader::decode(bytes, seed, placement.epoch, position).map_err(|bad| Bad {
                bad,
                end: None,
                synced: 0,
            })?;
        let known = |bad| Bad {
            bad,
            end: Some(offset + header.total_bytes()),
            synced: header.claims.synced,
        };
        if offset + header.total_bytes() > self.bytes {
            return Err(known(BadBatch::Short));
        }
        let bytes = self.bytes(offset, in_memory(header.total_bytes()));
        header.body(seed, bytes).map_err(known)?;
        Ok(BatchReport {
            position,
            end: header.end(),
            records: header.records,
            synced: header.claims.synced,
            start: header.claims.start,
        })
    }
}

/// A damaged batch.
pub(super) struct Bad {
    pub(super) bad: BadBatch,
    /// Offset of the next batch, if the header is intact.
    pub(super) end: Option<u64>,
    /// The synced position in the header, or 0 if the header is damaged.
    synced: u64,
}

/// An unusable range between intact batches.
pub(super) struct Gap {
    /// Offsets in the file.
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) detail: String,
}

/// The result of scanning a segment file.
#[derive(Default)]
pub(super) struct Content {
    pub(super) batches: Vec<BatchReport>,
    /// Gaps before or between intact batches. Space after the last batch is not a gap: it may never
    /// have been written.
    pub(super) gaps: Vec<Gap>,
    /// The highest synced claim, including those of batches with a damaged body.
    pub(super) synced: u64,
}

/// Finds all intact batches of a file.
pub(super) fn read<F: DiskFile>(reader: &mut Reader<'_, F>, placement: Placement) -> Content {
    let mut content = Content::default();
    let mut offset = BLOCK_BYTES;
    let mut gap: Option<Gap> = None;
    while offset < reader.bytes {
        match reader.batch(placement, offset) {
            Ok(batch) => {
                content.gaps.extend(gap.take());
                content.synced = content.synced.max(batch.synced);
                content.batches.push(batch);
                offset = batch.end - placement.base;
            }
            Err(bad) => {
                content.synced = content.synced.max(bad.synced);
                let next = bad.end.unwrap_or(offset + BLOCK_BYTES);
                let next = next.min(reader.bytes).max(offset + BLOCK_BYTES);
                let open = gap.get_or_insert_with(|| Gap {
                    from: offset,
                    to: offset,
                    detail: bad.bad.describe().to_owned(),
                });
                open.to = next;
                offset = next;
            }
        }
    }
    content
}

/// Infers the placement of a file with a lost header from its batches: the newest epoch, then the
/// highest base.
pub(super) fn guess<F: DiskFile>(
    reader: &mut Reader<'_, F>,
    log_id: u128,
    segment_bytes: u64,
) -> Option<Placement> {
    let mut found: Option<Placement> = None;
    let mut offset = BLOCK_BYTES;
    while offset < reader.bytes {
        let bytes = reader.bytes(offset, BATCH_HEADER_BYTES);
        let number = |at: usize| {
            let bytes = bytes.get(at..at + 8)?;
            Some(u64::from_le_bytes(*bytes.first_chunk()?))
        };
        if let (Some(epoch), Some(position)) = (number(8), number(16))
            && let Some(base) = position.checked_sub(offset)
            && base % segment_bytes == 0
            && BatchHeader::decode(bytes, Seed::new(log_id, epoch), epoch, position).is_ok()
            && found.is_none_or(|best| (best.epoch, best.base) < (epoch, base))
        {
            found = Some(Placement {
                log_id,
                epoch,
                base,
            });
        }
        offset += BLOCK_BYTES;
    }
    found
}

/// Converts unreadable blocks to faults.
pub(super) fn refused(name: &str, refused: &[(u64, String)]) -> Vec<Fault> {
    let fault = |(offset, error): &(u64, String)| Fault {
        file: name.to_owned(),
        offset: *offset,
        bytes: BLOCK_BYTES,
        detail: format!("the disk cannot read it ({error})"),
    };
    refused.iter().map(fault).collect()
}
