//! Copying reclaim: moves the live contents of mostly dead segments to cold segments, so that a few
//! old messages do not pin disk space.
//!
//! A round chooses segments, finds their live messages, copies them in pieces at a limited rate,
//! and waits for a snapshot with the new positions. This module tracks the round; [`crate::Store`]
//! executes its steps.

use std::collections::{BTreeMap, BTreeSet};

use tanda_engine::{Moved, SegmentUse, Survivor, SurvivorCursor};
use tanda_model::{Lsn, Millis};
use tanda_wal::{ColdWriter, Disk, LogReader};

use crate::{NodeConfig, ReclaimThresholds};

/// Interval between searches for segments to reclaim.
const CHOOSE_MS: u64 = 1_000;
/// Delay after a failed copy.
const RETRY_MS: u64 = 5_000;
/// Content bytes per round. Bounds the memory for the list of survivors.
const ROUND_BYTES_MAX: u64 = 32 << 20;
/// Segments emptied per round.
const ROUND_SEGMENTS_MAX: usize = 256;
/// Content bytes per background job.
const PIECE_BYTES: usize = 1 << 20;
const PIECE_MESSAGES: usize = 1024;
/// Contents this far apart need separate reads, so they go into different pieces.
const NEAR_BYTES: u64 = 64 << 10;
/// The approximate cost of the read and the sync of one piece, in bytes copied.
const READ_BYTES: u64 = 512 << 10;

/// Survivors are kept in lists of about this length, because one large list would be copied as it
/// grows.
const LIST_MESSAGES: usize = 4096;

/// The cold writer and log reader of a background copy.
pub(crate) type Tools<D> = (Box<ColdWriter<D>>, Box<LogReader<D>>);

/// A segment that is not replayed.
#[derive(Clone, Debug)]
pub(crate) struct KeptSegment {
    pub(crate) windows: std::ops::Range<u64>,
    pub(crate) file_bytes: u64,
    pub(crate) needed: SegmentUse,
}

/// Disk usage of the segments that recovery does not replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pinned {
    /// Total size of the segment files.
    pub file_bytes: u64,
    /// Bytes of live message contents.
    pub live_bytes: u64,
}

/// The rate limit and thresholds for copying.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    pub(crate) bytes_per_second: u64,
    pub(crate) thresholds: ReclaimThresholds,
    pub(crate) segment_bytes: u64,
}

impl Rates {
    pub(crate) const fn of(config: &NodeConfig) -> Self {
        Self {
            bytes_per_second: config.reclaim_bytes_per_second,
            thresholds: config.reclaim,
            segment_bytes: config.log.segment_bytes,
        }
    }
}

/// The state of copying reclaim.
pub(crate) struct Reclaim<D: Disk> {
    bytes_per_second: u64,
    thresholds: ReclaimThresholds,
    segment_bytes: u64,
    stage: ReclaimStage<D>,
    /// The time of the next step, set by the rate limit or the retry delay.
    not_before: Millis,
    writer: Option<Box<ColdWriter<D>>>,
    /// A background job is closing the writer. The next round must wait, because a log has only
    /// one.
    is_closing: bool,
    /// Emptied segments, each with the newest snapshot begun when its last content moved. A later
    /// snapshot must be published before they are freed.
    blocked: BTreeMap<u64, u64>,
    pub(crate) pinned: Pinned,
    /// Messages and bytes copied since startup.
    pub(crate) copied: SegmentUse,
    failures: u64,
    last_error: Option<String>,
}

enum ReclaimStage<D: Disk> {
    Idle,
    /// Finding the live messages in `segments`.
    Search {
        segments: BTreeSet<u64>,
        cursor: SurvivorCursor,
        found: Survivors,
    },
    /// Copying the survivors, last first.
    Copy {
        segments: BTreeSet<u64>,
        found: Survivors,
        /// The piece that the background job is copying.
        out: Vec<Survivor>,
        /// `None` while the background job has it.
        reader: Option<Box<LogReader<D>>>,
    },
}

/// The live messages found, in scan order.
#[derive(Default)]
pub(crate) struct Survivors(Vec<Vec<Survivor>>);

impl Survivors {
    /// Returns the list to append to.
    pub(crate) fn list(&mut self) -> &mut Vec<Survivor> {
        match self.0.pop_if(|list| list.len() < LIST_MESSAGES) {
            Some(list) => self.0.push_mut(list),
            None => self.0.push_mut(Vec::new()),
        }
    }

    /// Removes the next piece from the end. Returns an empty one when no survivors are left.
    pub(crate) fn take_piece(&mut self) -> Vec<Survivor> {
        while self.0.last().is_some_and(Vec::is_empty) {
            self.0.pop();
        }
        let Some(list) = self.0.last_mut() else {
            return Vec::new();
        };
        let from = list.len() - piece_of(list);
        list.split_off(from)
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(Vec::is_empty)
    }
}

/// The number of survivors at the end of `found` that form the next piece.
fn piece_of(found: &[Survivor]) -> usize {
    let (mut bytes, mut near) = (0, None);
    let last = found.iter().rev().take(PIECE_MESSAGES);
    last.take_while(|survivor| {
        let is_near = near.is_none_or(|at: u64| at.abs_diff(survivor.at.0) < NEAR_BYTES);
        let fits = bytes < PIECE_BYTES && is_near;
        bytes += survivor.len as usize;
        near = Some(survivor.at.0);
        fits
    })
    .count()
}

/// The next step of a round.
pub(crate) enum ReclaimStep<'a> {
    Nothing,
    Choose,
    Search(&'a BTreeSet<u64>, &'a mut SurvivorCursor, &'a mut Survivors),
    Copy(&'a mut Survivors),
}

impl<D: Disk> Reclaim<D> {
    pub(crate) fn new(now: Millis, rates: Rates) -> Self {
        let Rates {
            bytes_per_second,
            thresholds,
            segment_bytes,
        } = rates;
        Self {
            bytes_per_second,
            thresholds,
            segment_bytes,
            stage: ReclaimStage::Idle,
            not_before: now.after_ms(CHOOSE_MS),
            writer: None,
            is_closing: false,
            blocked: BTreeMap::new(),
            pinned: Pinned::default(),
            copied: SegmentUse::default(),
            failures: 0,
            last_error: None,
        }
    }

    pub(crate) fn failures(&self) -> (u64, Option<&str>) {
        (self.failures, self.last_error.as_deref())
    }

    /// Whether a segment must wait for a snapshot, or for the end of the round that empties it.
    pub(crate) fn is_blocked(&self, window: u64) -> bool {
        let is_emptied_now = match &self.stage {
            ReclaimStage::Idle => false,
            ReclaimStage::Search { segments, .. } | ReclaimStage::Copy { segments, .. } => {
                segments.contains(&window)
            }
        };
        is_emptied_now || self.blocked.contains_key(&window)
    }

    /// Unblocks the segments whose moves the published snapshot contains.
    pub(crate) fn on_published(&mut self, sequence: u64) {
        self.blocked.retain(|_, begun| *begun >= sequence);
    }

    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        match &self.stage {
            _ if self.is_closing => None,
            ReclaimStage::Idle | ReclaimStage::Search { .. } => Some(self.not_before),
            ReclaimStage::Copy { out, .. } if out.is_empty() => Some(self.not_before),
            ReclaimStage::Copy { .. } => None,
        }
    }

    /// Returns the step that is due.
    pub(crate) fn next(&mut self, now: Millis) -> ReclaimStep<'_> {
        if now < self.not_before || self.is_closing {
            return ReclaimStep::Nothing;
        }
        match &mut self.stage {
            ReclaimStage::Idle => {
                self.not_before = now.after_ms(CHOOSE_MS);
                ReclaimStep::Choose
            }
            ReclaimStage::Search {
                segments,
                cursor,
                found,
            } => ReclaimStep::Search(segments, cursor, found),
            ReclaimStage::Copy { found, out, .. } if out.is_empty() => ReclaimStep::Copy(found),
            ReclaimStage::Copy { .. } => ReclaimStep::Nothing,
        }
    }

    /// Starts a round with the emptiest kept segments if enough space is dead. When disk space is
    /// low, freeing half a segment is enough.
    pub(crate) fn choose(&mut self, kept: Vec<KeptSegment>, is_disk_short: bool) {
        self.pinned = Pinned::default();
        for it in &kept {
            self.pinned.file_bytes += it.file_bytes;
            self.pinned.live_bytes += it.needed.bytes.min(it.file_bytes);
        }
        let dead = self.pinned.file_bytes - self.pinned.live_bytes;
        let is_enough = dead >= self.thresholds.dead_segments_min * self.segment_bytes
            && dead / self.thresholds.dead_percent_min.max(1) >= self.pinned.file_bytes / 100;
        let mut candidates: Vec<_> = kept
            .into_iter()
            .filter(|it| {
                it.needed.messages > 0
                    && it.needed.bytes <= it.file_bytes / 100 * self.thresholds.live_percent_max
                    && !it.windows.clone().any(|window| self.is_blocked(window))
            })
            .collect();
        let dead_in = |it: &KeptSegment| it.file_bytes.saturating_sub(it.needed.bytes);
        let gain: u64 = candidates.iter().map(dead_in).sum();
        let is_urgent = is_disk_short && gain >= self.segment_bytes / 2;
        if !is_enough && !is_urgent {
            return;
        }
        candidates.sort_by_key(|it| it.needed.bytes);
        let (mut segments, mut bytes) = (BTreeSet::new(), 0);
        for it in candidates.into_iter().take(ROUND_SEGMENTS_MAX) {
            bytes += it.needed.bytes;
            if bytes > ROUND_BYTES_MAX && !segments.is_empty() {
                break;
            }
            segments.extend(it.windows);
        }
        if !segments.is_empty() {
            self.stage = ReclaimStage::Search {
                segments,
                cursor: SurvivorCursor::default(),
                found: Survivors::default(),
            };
        }
    }

    /// Pauses the search briefly, because its next page is being fetched.
    pub(crate) const fn wait_for_page(&mut self, now: Millis) {
        self.not_before = now.after_ms(1);
    }

    /// Switches from searching to copying. The survivors are in log order for sequential reads, and
    /// those of one page are adjacent.
    pub(crate) fn on_searched(&mut self, reader: LogReader<D>) {
        if let ReclaimStage::Search {
            segments, found, ..
        } = core::mem::replace(&mut self.stage, ReclaimStage::Idle)
        {
            self.stage = ReclaimStage::Copy {
                segments,
                found,
                out: Vec::new(),
                reader: Some(Box::new(reader)),
            };
        }
    }

    /// Starts a piece and returns its writer and reader, or `None` if no writer is available.
    pub(crate) fn begin_piece(
        &mut self,
        now: Millis,
        piece: Vec<Survivor>,
        create: impl FnOnce() -> Option<ColdWriter<D>>,
    ) -> Option<Tools<D>> {
        let bytes: u64 = piece.iter().map(|survivor| u64::from(survivor.len)).sum();
        let cost = bytes + READ_BYTES;
        let pace_ms = cost.saturating_mul(1000) / self.bytes_per_second.max(1);
        self.not_before = now.after_ms(pace_ms.max(1));
        let ReclaimStage::Copy { out, reader, .. } = &mut self.stage else {
            return None;
        };
        self.writer = self.writer.take().or_else(|| create().map(Box::new));
        let (writer, reader) = (self.writer.take_if(|_| reader.is_some())?, reader.take()?);
        *out = piece;
        Some((writer, reader))
    }

    /// Completes a piece whose copies are durable, and returns the moves to apply to the engine.
    pub(crate) fn on_copied(
        &mut self,
        writer: Option<Box<ColdWriter<D>>>,
        reader: Option<Box<LogReader<D>>>,
        positions: Vec<Lsn>,
    ) -> Vec<Moved> {
        self.writer = writer;
        let ReclaimStage::Copy {
            out, reader: slot, ..
        } = &mut self.stage
        else {
            return Vec::new();
        };
        *slot = reader;
        let out = core::mem::take(out);
        for survivor in &out {
            self.copied.messages += 1;
            self.copied.bytes += u64::from(survivor.len);
        }
        out.into_iter()
            .zip(positions)
            .map(|(survivor, at)| Moved {
                survivor,
                new_at: at,
            })
            .collect()
    }

    /// Ends the round; its segments then wait for a snapshot newer than `begun`. Returns `false` if
    /// there is more to copy.
    pub(crate) fn end_round(&mut self, begun: u64) -> bool {
        match &self.stage {
            ReclaimStage::Copy { found, out, .. } if found.is_empty() && out.is_empty() => {}
            ReclaimStage::Copy { .. } | ReclaimStage::Idle | ReclaimStage::Search { .. } => {
                return false;
            }
        }
        if let ReclaimStage::Copy { segments, .. } =
            core::mem::replace(&mut self.stage, ReclaimStage::Idle)
        {
            self.blocked
                .extend(segments.into_iter().map(|segment| (segment, begun)));
        }
        true
    }

    /// Takes the writer between rounds to close its file. Call [`Self::on_closed`] when that is
    /// done.
    pub(crate) const fn take_writer(&mut self) -> Option<Box<ColdWriter<D>>> {
        let writer = match self.stage {
            ReclaimStage::Idle => self.writer.take(),
            ReclaimStage::Search { .. } | ReclaimStage::Copy { .. } => None,
        };
        self.is_closing |= writer.is_some();
        writer
    }

    /// Ends a close, successful or not. Returns whether one was in progress.
    pub(crate) const fn on_closed(&mut self) -> bool {
        std::mem::replace(&mut self.is_closing, false)
    }

    /// Abandons the round after a read or write error; a later round copies the rest. The segments
    /// stay blocked because some contents may have moved.
    pub(crate) fn on_failed(
        &mut self,
        now: Millis,
        begun: u64,
        writer: Option<Box<ColdWriter<D>>>,
        error: String,
    ) {
        self.failures += 1;
        self.last_error = Some(error);
        self.not_before = now.after_ms(RETRY_MS);
        self.writer = writer.or_else(|| self.writer.take());
        if let ReclaimStage::Copy { segments, .. } =
            core::mem::replace(&mut self.stage, ReclaimStage::Idle)
        {
            self.blocked
                .extend(segments.into_iter().map(|segment| (segment, begun)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tanda_wal::mem_disk::MemDisk;
    use tanda_wal::{Config, Log};

    use super::*;

    /// Such a round would treat the outcome of the close as that of its own copy.
    #[test]
    fn no_round_begins_while_the_previous_file_is_being_closed() {
        let disk = Arc::new(MemDisk::new(1));
        let mut log = Log::open(disk, Config::small(7, 0), Lsn(0), &mut |_, _| Ok(())).unwrap();
        let mut reclaim = Reclaim::new(Millis(0), Rates::of(&NodeConfig::new(7)));
        reclaim.on_copied(log.cold_writer().map(Box::new), None, Vec::new());
        assert!(reclaim.take_writer().is_some());

        let due = Millis(CHOOSE_MS);
        assert!(matches!(reclaim.next(due), ReclaimStep::Nothing));
        assert!(reclaim.on_closed());
        assert!(matches!(reclaim.next(due), ReclaimStep::Choose));
    }
}
