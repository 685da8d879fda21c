//! Segment retention: the start of the log, older segments that are kept, and cold segments.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::Log;
use crate::cold::{ColdWriter, ColdWritten, cold_name};
use crate::disk::Disk;
use crate::error::OpenError;
use crate::lsn::Lsn;
use crate::renewal::{FirstNumbers, ObsoleteFiles, Renewal};
use crate::segments::Segment;

/// A segment file in use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentFile {
    /// The first window.
    pub index: u64,
    /// The number of windows; more than one for a large record.
    pub windows: u64,
    /// The file length.
    pub bytes: u64,
    /// Whether this is a cold segment.
    pub is_cold: bool,
    /// Whether the segment is at or after [`Log::claimed_start`]. Such a segment cannot be freed
    /// yet, nor can a cold segment that is still being written.
    pub is_replayed: bool,
    /// See [`Log::begin_renewal`].
    pub is_obsolete: bool,
}

impl<D: Disk> Log<D> {
    /// Keeps the segments that cover the `needed` windows ([`Self::segment_of`]) and frees all
    /// other cold segments and segments before the start. Must be the first call after opening.
    ///
    /// # Errors
    /// `MissingKept` if a needed segment is missing. Nothing is freed, and the log must not be
    /// used.
    pub fn keep_segments(&mut self, needed: &BTreeSet<u64>) -> Result<(), OpenError> {
        let missing = |window: &&u64| self.segments.covering(**window).is_none();
        if let Some(index) = needed.iter().find(missing).copied() {
            let bit = self.geometry.cold_bit();
            let is_cold = index & bit != 0;
            return Err(OpenError::MissingKept {
                index,
                file: is_cold.then(|| cold_name(index & !bit)),
            });
        }
        let is_free = |segment: &Segment<_>| needed.range(segment.windows()).next().is_none();
        let start = self.marks.start_claimed;
        self.freed
            .extend(self.segments.remove_before(start, is_free));
        self.freed.extend(self.segments.remove_cold(is_free));
        Ok(())
    }

    /// Lets recovery skip everything before `at`, which must be below [`Self::proven`].
    ///
    /// The next batch or marker ([`Self::on_idle`]) records the new start, and
    /// [`Self::claimed_start`] advances once that is synced. Earlier segments stay until
    /// [`Self::free_segment`]. A crash that loses earlier appends also loses this call.
    pub fn set_start(&mut self, at: Lsn) {
        // Never claim a start beyond `at`, even if no record follows it in its segment: recovery
        // would treat the caller's position as outdated.
        let window = self.geometry.base(self.geometry.index_of(at.0));
        let start = self.segments.start_for(at.0).min(window);
        self.tail.claims.start = self.tail.claims.start.max(start);
    }

    /// The base of the segment at which recovery starts, as recorded on disk.
    ///
    /// Never beyond the argument of [`Self::set_start`]. If it is beyond the position the log was
    /// opened from, a newer snapshot existed and the records between may be gone.
    #[must_use]
    pub const fn claimed_start(&self) -> Lsn {
        Lsn(self.marks.start_claimed)
    }

    /// Frees the segment that covers `window`, with all its windows ([`Self::segment_windows`]).
    /// Returns whether such a segment exists.
    ///
    /// A segment that would still be replayed is freed once the start has passed it. An open cold
    /// segment is freed when it is closed, unless more was copied into it. The next flush releases
    /// the files.
    pub fn free_segment(&mut self, window: u64) -> bool {
        let is_known = self.segments.covering(window).is_some();
        if is_known {
            self.frees.windows.insert(window);
            self.frees.is_due = true;
            self.collect_free();
        }
        is_known
    }

    /// Returns all windows of the segment that covers `window`.
    #[must_use]
    pub fn segment_windows(&self, window: u64) -> Option<Range<u64>> {
        self.segments.covering(window).map(Segment::windows)
    }

    /// Returns the segment files in use: log segments oldest first, then cold segments.
    pub fn segment_files(&self) -> impl Iterator<Item = SegmentFile> {
        self.segments.iter().map(|segment| {
            let index = segment.window.index.0;
            let is_cold = Lsn(segment.base).is_cold();
            SegmentFile {
                index,
                windows: u64::from(segment.window.span),
                bytes: segment.slot.bytes,
                is_cold,
                is_obsolete: matches!(self.renewal, Renewal::Begun)
                    && self.first.is_obsolete(&segment.slot.name),
                is_replayed: !is_cold && segment.base >= self.marks.start_claimed,
            }
        })
    }

    /// Makes all present files obsolete. The next flush replaces the spare ones and ends the newest
    /// segment. The caller then frees the obsolete segments, whose files are not reused.
    pub fn begin_renewal(&mut self) {
        self.first.cold = self.cold.numbers.peek();
        self.renewal = Renewal::Wanted;
    }

    /// The state of the renewal.
    #[must_use]
    pub const fn renewal(&self) -> &Renewal {
        &self.renewal
    }

    /// The last step of the renewal, once the log has no obsolete file left.
    #[must_use]
    pub fn obsolete_files(&self) -> Option<ObsoleteFiles<D>> {
        let mut slots = self.segments.iter().map(|it| &it.slot).chain(&self.freed);
        let is_done = matches!(self.renewal, Renewal::Begun)
            && !self.frees.is_removing_obsolete
            && !slots.any(|it| self.first.is_obsolete(&it.name));
        is_done.then(|| ObsoleteFiles {
            disk: Arc::clone(&self.disk),
            first: self.first,
        })
    }

    /// Ends or cancels the renewal, so that all files may be reused.
    pub fn end_renewal(&mut self) {
        self.first = FirstNumbers::default();
        self.renewal = Renewal::None;
    }

    /// Creates the cold segment writer, or returns `None` if one exists.
    #[must_use]
    pub fn cold_writer(&mut self) -> Option<ColdWriter<D>> {
        if Arc::strong_count(&self.cold.numbers) > 1 {
            return None;
        }
        self.close_cold(None);
        Some(ColdWriter::new(
            Arc::clone(&self.disk),
            Arc::clone(&self.lock),
            &self.config,
            self.tail.epoch(),
            Arc::clone(&self.cold.numbers),
        ))
    }

    /// The window of the next cold segment, which is above those of all existing segments.
    #[must_use]
    pub fn next_cold_window(&self) -> u64 {
        self.geometry.cold_bit() | self.cold.numbers.peek()
    }

    /// Makes what a cold writer has synced readable.
    pub fn add_cold(&mut self, written: ColdWritten<D>) {
        for part in written.parts {
            let index = part.window.index.0;
            // An earlier request to free the segment does not cover the new data.
            let numbers = part.window.numbers();
            self.frees
                .windows
                .retain(|window| !numbers.contains(window));
            match self.segments.cold_mut(index) {
                Some(segment) => {
                    segment.end = part.end;
                    segment.slot = part.slot;
                }
                None => {
                    let mut segment =
                        Segment::unread(self.geometry, part.window, part.epoch, part.slot);
                    segment.end = part.end;
                    self.segments.insert_cold(segment);
                }
            }
        }
        self.close_cold(written.open);
    }

    fn close_cold(&mut self, open: Option<u64>) {
        if self.cold.open != open {
            self.cold.open = open;
            self.frees.is_due = true;
            self.collect_free();
        }
    }

    /// Removes the freed segments that can be released now. A log segment must be before a synced
    /// start, or recovery after a crash would still read it.
    pub(super) fn collect_free(&mut self) {
        if !std::mem::take(&mut self.frees.is_due) {
            return;
        }
        let frees = &mut self.frees;
        let open = self.cold.open;
        let mut freed = self
            .segments
            .remove_before(self.marks.start_claimed, |segment| {
                frees.windows.range(segment.windows()).next().is_some()
            });
        freed.extend(self.segments.remove_cold(|segment| {
            Some(segment.window.index.0) != open
                && frees.windows.range(segment.windows()).next().is_some()
        }));
        if !freed.is_empty() {
            let segments = &self.segments;
            frees
                .windows
                .retain(|window| segments.covering(*window).is_some());
            self.cache.drop_before(self.segments.oldest().unwrap_or(0));
            self.freed.extend(freed);
        }
    }
}
