//! The cache of windows of the log in which scattered reads are dense.
//!
//! If many tenants publish at once, one round of turns reads a limited part of the log in random
//! order, and the next rounds read the messages in between.

use std::ops::Range;

use crate::cache::Run;
use crate::lsn::in_memory;

const WINDOW_BYTES: u64 = 16 << 10;
/// A window includes the small record that crosses its end.
const OVERLAP_BYTES: u64 = 2 << 10;
/// A window is read at this miss. If it is never used, it has added 6 KiB to each of them.
const DENSE_MISSES: u8 = 3;

/// Direct-mapped, so that neighbouring windows never evict each other.
pub(crate) struct WindowCache {
    /// Empty until the first miss.
    slots: Vec<Slot>,
    slots_max: u64,
    bytes: usize,
}

#[derive(Clone, Default)]
struct Slot {
    run: Option<Run>,
    /// The window whose misses are being counted.
    candidate: u64,
    misses: u8,
}

impl WindowCache {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            slots: Vec::new(),
            slots_max: bytes_max as u64 / (WINDOW_BYTES + OVERLAP_BYTES),
            bytes: 0,
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn find(&mut self, at: u64, len: u32) -> Option<Run> {
        let run = self.slot(at)?.run.as_ref()?;
        Run::covering(run.position, &run.bytes, at, len)
    }

    /// Counts a scattered read. Returns its window if that is now worth reading.
    pub(super) fn on_miss(&mut self, wanted: &Range<u64>) -> Option<Range<u64>> {
        if wanted.end - wanted.start > OVERLAP_BYTES {
            return None;
        }
        self.slots
            .resize(in_memory(self.slots_max), Slot::default());
        let start = wanted.start - wanted.start % WINDOW_BYTES;
        let slot = self.slot(start)?;
        if slot.candidate != start {
            (slot.candidate, slot.misses) = (start, 0);
        }
        slot.misses = slot.misses.saturating_add(1);
        (slot.misses == DENSE_MISSES).then_some(start..start + WINDOW_BYTES + OVERLAP_BYTES)
    }

    pub(crate) fn insert(&mut self, run: Run) {
        let added = run.bytes.len();
        if let Some(slot) = self.slot(run.position) {
            let removed = slot.run.replace(run).map_or(0, |old| old.bytes.len());
            self.bytes = self.bytes + added - removed;
        }
    }

    pub(crate) fn clear(&mut self) {
        (self.slots, self.bytes) = (Vec::new(), 0);
    }

    fn slot(&mut self, at: u64) -> Option<&mut Slot> {
        let index = (at / WINDOW_BYTES).checked_rem(self.slots.len() as u64)?;
        self.slots.get_mut(in_memory(index))
    }
}
