//! The content of one file: the visible bytes, the synced bytes and the unsynced writes.

use std::collections::{BTreeMap, BTreeSet};

use super::content::Content;
use super::state::Random;
use crate::lsn::in_memory;

const SECTOR_BYTES: usize = 512;

/// A file without its name.
#[derive(Default)]
pub(super) struct Inode {
    seen: Content,
    synced: Content,
    /// Not synced, in order.
    writes: Vec<Write>,
    /// Sectors written before a failed sync. They are readable but may not be on disk.
    doubtful: BTreeMap<usize, Write>,
    /// Offsets of bytes that read with a flipped bit until they are rewritten.
    rotten: BTreeSet<usize>,
}

struct Write {
    offset: usize,
    bytes: Vec<u8>,
}

impl Inode {
    /// Creates a file whose content is already synced.
    pub(super) fn synced(content: &[u8]) -> Self {
        let synced = Content::new(content);
        Self {
            seen: synced.clone(),
            synced,
            ..Self::default()
        }
    }

    pub(super) fn content(&self) -> Vec<u8> {
        self.seen.to_vec()
    }

    pub(super) fn len_bytes(&self) -> u64 {
        self.seen.len() as u64
    }

    pub(super) fn read(&self, offset: u64, into: &mut [u8]) -> usize {
        let from = usize::try_from(offset).unwrap_or(usize::MAX);
        let count = self.seen.read(from, into);
        for offset in self.rotten.range(from..from.saturating_add(count)) {
            if let Some(byte) = into.get_mut(offset - from) {
                *byte ^= 1;
            }
        }
        count
    }

    /// Makes the byte at `offset` read with a flipped bit.
    pub(super) fn rot(&mut self, offset: usize) {
        self.rotten.insert(offset);
    }

    /// Undoes all bit rot.
    pub(super) fn mend(&mut self) {
        self.rotten.clear();
    }

    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        let write = Write {
            offset: in_memory(offset),
            bytes: bytes.to_vec(),
        };
        let end = write.offset + bytes.len();
        self.seen.set_len(self.seen.len().max(end));
        write.apply(&mut self.seen);
        self.rotten.retain(|at| !(write.offset..end).contains(at));
        self.writes.push(write);
    }

    pub(super) fn damage(&mut self, offset: usize) {
        self.seen.flip_bit(offset);
        self.synced.flip_bit(offset);
    }

    pub(super) fn allocate(&mut self, len_bytes: u64) {
        let len = in_memory(len_bytes).max(self.seen.len());
        self.seen.set_len(len);
    }

    pub(super) fn set_len(&mut self, len_bytes: u64) {
        self.seen.set_len(in_memory(len_bytes));
    }

    pub(super) fn sync(&mut self) {
        self.synced.set_len(self.seen.len());
        for write in std::mem::take(&mut self.writes) {
            write.apply(&mut self.synced);
            if self.doubtful.is_empty() {
                continue;
            }
            // Rewriting part of a sector also persists the doubtful data in it.
            for sector in write.sectors() {
                if let Some(doubtful) = self.doubtful.remove(&sector.number()) {
                    doubtful.apply(&mut self.synced);
                    sector.apply(&mut self.synced);
                }
            }
        }
    }

    pub(super) fn fail_sync(&mut self) {
        for write in std::mem::take(&mut self.writes) {
            for sector in write.sectors() {
                self.doubtful.insert(sector.number(), sector);
            }
        }
    }

    /// Power loss: keeps what was synced and a part of the rest.
    pub(super) fn lose_unsynced(&mut self, random: &mut Random) {
        if random.one_in(2) {
            self.synced.set_len(self.seen.len());
        }
        // Per crash and file: nothing, everything, or a mixture.
        let keep_of_8 = random.below(9);
        let doubtful = std::mem::take(&mut self.doubtful).into_values();
        let unsynced = std::mem::take(&mut self.writes).into_iter();
        let sectors = doubtful.chain(unsynced.flat_map(|write| write.sectors()));
        for sector in sectors.filter(|_| random.below(8) < keep_of_8) {
            sector.apply(&mut self.synced);
        }
        self.seen.clone_from(&self.synced);
    }
}

impl Write {
    fn apply(&self, content: &mut Content) {
        content.write(self.offset, &self.bytes);
    }

    /// Splits the write at sector boundaries.
    fn sectors(&self) -> Vec<Self> {
        let mut sectors = Vec::new();
        let mut offset = self.offset;
        let mut rest = self.bytes.as_slice();
        while !rest.is_empty() {
            let in_sector = (SECTOR_BYTES - offset % SECTOR_BYTES).min(rest.len());
            let (sector, after) = rest.split_at_checked(in_sector).unwrap_or((rest, &[]));
            sectors.push(Self {
                offset,
                bytes: sector.to_vec(),
            });
            offset += in_sector;
            rest = after;
        }
        sectors
    }

    const fn number(&self) -> usize {
        self.offset / SECTOR_BYTES
    }
}
