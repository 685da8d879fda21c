//! The table of segments that are on disk.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use crate::format::{BATCH_HEADER_BYTES, BLOCK_BYTES, Checksums};
use crate::lsn::{Geometry, Lsn};
use crate::slots::Slot;
use crate::tail::Window;

/// A segment on disk.
pub(crate) struct Segment<F> {
    pub(crate) window: Window,
    pub(crate) base: u64,
    /// Epoch of its batches.
    pub(crate) epoch: u64,
    /// Position after the last durable batch, or after the last window if unknown.
    pub(crate) end: u64,
    pub(crate) slot: Slot<F>,
    /// The checksums of the newest segment, whose table is not written yet.
    pub(crate) checksums: Option<Checksums>,
}

impl<F> Segment<F> {
    pub(crate) fn new(geometry: Geometry, window: Window, epoch: u64, slot: Slot<F>) -> Self {
        Self {
            window,
            base: geometry.base(window.index),
            epoch,
            end: geometry.first_batch(window.index),
            slot,
            checksums: Some(Checksums::empty(geometry.base(window.index))),
        }
    }

    /// A segment whose batches are not known.
    pub(crate) fn unread(geometry: Geometry, window: Window, epoch: u64, slot: Slot<F>) -> Self {
        let base = geometry.base(window.index);
        Self {
            window,
            base,
            epoch,
            end: base + u64::from(window.span) * geometry.segment_bytes(),
            slot,
            checksums: None,
        }
    }

    pub(crate) fn covers(&self, window: u64) -> bool {
        self.windows().contains(&window)
    }

    pub(crate) fn windows(&self) -> Range<u64> {
        self.window.numbers()
    }

    /// Records that the batch with these checksums is on disk.
    pub(crate) fn push_batch(&mut self, batch: &Checksums) {
        if let Some(checksums) = &mut self.checksums {
            checksums.append(batch);
        }
        self.end = batch.end();
    }
}

/// All segments in use.
pub(crate) struct Segments<F> {
    /// Log segments, oldest first: those kept only for their message bodies, then those that are
    /// replayed.
    list: VecDeque<Segment<F>>,
    /// Cold segments, by index.
    cold: BTreeMap<u64, Segment<F>>,
    shift: u32,
}

impl<F> Segments<F> {
    pub(crate) const fn new(geometry: Geometry) -> Self {
        Self {
            list: VecDeque::new(),
            cold: BTreeMap::new(),
            shift: geometry.shift(),
        }
    }

    pub(crate) fn insert_cold(&mut self, segment: Segment<F>) {
        self.cold.insert(segment.window.index.0, segment);
    }

    pub(crate) fn cold_mut(&mut self, index: u64) -> Option<&mut Segment<F>> {
        self.cold.get_mut(&index)
    }

    /// Iterates over all segments, cold ones last.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Segment<F>> {
        self.list.iter().chain(self.cold.values())
    }

    /// Finds the segment that covers `window`.
    pub(crate) fn covering(&self, window: u64) -> Option<&Segment<F>> {
        let cold = self.cold.range(..=window).next_back();
        if let Some((_, segment)) = cold.filter(|(_, segment)| segment.covers(window)) {
            return Some(segment);
        }
        let after = self
            .list
            .partition_point(|segment| segment.window.index.0 <= window);
        self.list
            .get(after.checked_sub(1)?)
            .filter(|segment| segment.covers(window))
    }

    pub(crate) fn push(&mut self, segment: Segment<F>) {
        if let Some(previous) = self.list.back_mut() {
            previous.checksums = None;
        }
        self.list.push_back(segment);
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len() + self.cold.len()
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.iter().map(|segment| segment.slot.bytes).sum()
    }

    pub(crate) fn last_mut(&mut self) -> Option<&mut Segment<F>> {
        self.list.back_mut()
    }

    /// Base of the oldest segment.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.list.front().map(|segment| segment.base)
    }

    /// The segment whose data covers `at`.
    pub(crate) fn find(&self, at: u64) -> Option<&Segment<F>> {
        if Lsn(at).is_cold() {
            let (_, segment) = self.cold.range(..=at >> self.shift).next_back()?;
            return (segment.base <= at && at < segment.end).then_some(segment);
        }
        let after = self.list.partition_point(|segment| segment.base <= at);
        self.list
            .get(after.checked_sub(1)?)
            .filter(|segment| at < segment.end)
    }

    /// The segment in which a record can cover `range`.
    pub(crate) fn holding(&self, range: &Range<u64>) -> Option<&Segment<F>> {
        // An empty record can lie at the very end of a segment.
        let segment = self.find(range.start.checked_sub(1)?)?;
        let first = segment.base + BLOCK_BYTES + BATCH_HEADER_BYTES as u64;
        (first <= range.start && range.end <= segment.end).then_some(segment)
    }

    /// Returns the base of the first segment with data at or above `needed`, or of the newest
    /// segment, which is still being written.
    pub(crate) fn start_for(&self, needed: u64) -> u64 {
        let mut start = 0;
        for (segment, next) in self.list.iter().zip(self.list.iter().skip(1)) {
            start = segment.base.max(start);
            if segment.end > needed {
                return start;
            }
            start = next.base;
        }
        start
    }

    /// Removes the segments before `start` that match `free`, and returns their files.
    pub(crate) fn remove_before(
        &mut self,
        start: u64,
        mut free: impl FnMut(&Segment<F>) -> bool,
    ) -> Vec<Slot<F>> {
        let count = self.list.partition_point(|segment| segment.base < start);
        // The log is still writing to the newest.
        let count = count.min(self.list.len().saturating_sub(1));
        let after = self.list.split_off(count);
        let mut freed = Vec::new();
        for segment in std::mem::replace(&mut self.list, VecDeque::with_capacity(after.len())) {
            if free(&segment) {
                freed.push(segment.slot);
            } else {
                self.list.push_back(segment);
            }
        }
        self.list.extend(after);
        freed
    }

    /// Removes the cold segments that match `free`, and returns their files.
    pub(crate) fn remove_cold(
        &mut self,
        mut free: impl FnMut(&Segment<F>) -> bool,
    ) -> Vec<Slot<F>> {
        let freed = self.cold.extract_if(.., |_, segment| free(segment));
        freed.map(|(_, segment)| segment.slot).collect()
    }
}

impl<F> Clone for Segments<F> {
    fn clone(&self) -> Self {
        Self {
            list: self.list.clone(),
            cold: self.cold.clone(),
            shift: self.shift,
        }
    }
}

impl<F> Clone for Segment<F> {
    fn clone(&self) -> Self {
        Self {
            slot: self.slot.clone(),
            checksums: self.checksums.clone(),
            ..*self
        }
    }
}

impl<F> Clone for Slot<F> {
    fn clone(&self) -> Self {
        Self {
            name: self.name.clone(),
            file: Arc::clone(&self.file),
            bytes: self.bytes,
        }
    }
}
