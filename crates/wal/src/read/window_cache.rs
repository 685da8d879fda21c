//! The cache of windows of the log in which scattered reads are dense.
//!
//! If many tenants publish at once, one round of turns reads a limited part of the log in random
//! order, and the next rounds read the messages in between.

use std::ops::Range;

use crate::cache::Run;
use crate::lsn::in_memory;

/// With the overlap, this is one of the allocator's size classes.
const WINDOW_BYTES: u64 = 30 << 10;
/// A window includes the small record that crosses its end.
const OVERLAP_BYTES: u64 = 2 << 10;
/// A window is read at this miss. If it is never used, it has added 6 KiB to each of them.
const DENSE_MISSES: u8 = 5;
/// This many hits pay for reading a window at its first miss, which adds 6 KiB to each of them.
const HITS_PER_EARLY_READ: u32 = 5;
const SAVED_HITS_MAX: u32 = 1024;
/// A window is read early only within this many windows after a cached one.
const NEAR_WINDOWS: u64 = 8;

/// Direct-mapped, so that neighbouring windows never evict each other.
pub(crate) struct WindowCache {
    /// Empty until the first miss.
    slots: Vec<Slot>,
    slots_max: u64,
    bytes: usize,
    /// Hits that have not paid for an early read yet.
    saved_hits: u32,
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
            saved_hits: 0,
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn find(&mut self, at: u64, len: u32) -> Option<Run> {
        let run = self.slot(at)?.run.as_ref()?;
        let found = Run::covering(run.position, &run.bytes, at, len)?;
        self.saved_hits = SAVED_HITS_MAX.min(self.saved_hits + 1);
        Some(found)
    }

    /// The positions of the cached window that covers a range.
    pub(crate) fn range(&mut self, at: u64, len: u32) -> Option<Range<u64>> {
        let run = self.slot(at)?.run.as_ref()?;
        (run.position <= at && at.saturating_add(len.into()) <= run.end())
            .then(|| run.position..run.end())
    }

    /// Counts a scattered read. Returns its window if that is now worth reading.
    pub(super) fn on_miss(&mut self, wanted: &Range<u64>) -> Option<Range<u64>> {
        if wanted.end - wanted.start > OVERLAP_BYTES {
            return None;
        }
        self.slots
            .resize(in_memory(self.slots_max), Slot::default());
        let start = wanted.start - wanted.start % WINDOW_BYTES;
        // A sequential reader misses where the previous window ends. It needs read-ahead instead.
        let may_read_early = wanted.start - start > OVERLAP_BYTES
            && self.saved_hits >= HITS_PER_EARLY_READ
            && self.follows_cached(start);
        let slot = self.slot(start)?;
        if slot.candidate != start {
            (slot.candidate, slot.misses) = (start, 0);
        }
        slot.misses = slot.misses.saturating_add(1);
        if may_read_early && slot.misses < DENSE_MISSES {
            slot.misses = DENSE_MISSES;
            self.saved_hits -= HITS_PER_EARLY_READ;
        } else if slot.misses != DENSE_MISSES {
            return None;
        }
        Some(start..start + WINDOW_BYTES + OVERLAP_BYTES)
    }

    fn follows_cached(&mut self, start: u64) -> bool {
        let mut earlier = (1..=NEAR_WINDOWS).filter_map(|it| start.checked_sub(it * WINDOW_BYTES));
        earlier.any(|at| self.range(at, 1).is_some())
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
