//! The cache of checksums that were read from tables or computed from verified batches.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use crate::format::{CELL_BYTES, Checksums};
use crate::lsn::in_memory;

/// The bytes of the log whose checksums are read and cached together.
pub(super) const GROUP_BYTES: u64 = 256 * CELL_BYTES;
const GROUP_MEMORY_BYTES: usize = in_memory(GROUP_BYTES / CELL_BYTES) * size_of::<u32>();

/// Groups of checksums. The oldest is evicted first.
pub(super) struct ChecksumCache {
    /// By position, in units of [`GROUP_BYTES`].
    groups: BTreeMap<u64, Checksums>,
    order: VecDeque<u64>,
    bytes_max: usize,
}

impl ChecksumCache {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            groups: BTreeMap::new(),
            order: VecDeque::new(),
            bytes_max,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.groups.len() * GROUP_MEMORY_BYTES
    }

    pub(super) fn find(&self, cells: Range<u64>) -> Checksums {
        let mut group = self.groups.get(&(cells.start / GROUP_BYTES));
        Checksums::collect(cells, |at| {
            if at.is_multiple_of(GROUP_BYTES) {
                group = self.groups.get(&(at / GROUP_BYTES));
            }
            group.map_or(0, |group| group.get(at))
        })
    }

    pub(super) fn insert(&mut self, new: &Checksums) {
        for number in new.position / GROUP_BYTES..new.end().div_ceil(GROUP_BYTES) {
            let cells = number * GROUP_BYTES..(number + 1) * GROUP_BYTES;
            let group = self.groups.entry(number).or_insert_with(|| {
                self.order.push_back(number);
                let values = vec![0; in_memory(GROUP_BYTES / CELL_BYTES)];
                Checksums {
                    position: cells.start,
                    values,
                }
            });
            let start = cells.start.max(new.position);
            let skip = |from: u64| in_memory((start - from) / CELL_BYTES);
            let into = group.values.iter_mut().skip(skip(cells.start));
            for (old, new) in into.zip(new.values.iter().skip(skip(new.position))) {
                *old = *new;
            }
        }
        while self.bytes() > self.bytes_max
            && let Some(oldest) = self.order.pop_front()
        {
            self.groups.remove(&oldest);
        }
    }
}
