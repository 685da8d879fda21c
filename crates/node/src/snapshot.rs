//! Schedules, writes and publishes snapshots (docs/development/formats/record-stream.md).
//!
//! Takes log positions and records from the node, and returns background jobs.

mod benefit;
pub(crate) mod files;
mod pieces;
pub(crate) mod reserve;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use tanda_model::{Lsn, Millis};
use tanda_wal::{Disk, DiskCall, DiskError};

use crate::NodeConfig;
use crate::background::{SnapshotOutcome, SnapshotStep, SnapshotWork};
use crate::pages::PAGE_FILE;
use crate::stream::{StreamHeader, StreamKind, StreamWriter};
use benefit::Benefit;
use files::{Opener, SNAPSHOT_FILES, SnapshotFile};
use pieces::Pieces;

/// No more slices are taken while this many bytes wait to be written, which paces the shard thread
/// to the disk.
const PENDING_BYTES_MAX: usize = 512 << 10;
/// Delay after a failed snapshot.
const RETRY_MS: u64 = 5_000;
/// Idle time after which a log that has grown by a segment may get a snapshot.
const IDLE_MS: u64 = 1_000;
/// Minimum log bytes per snapshot byte, so that large snapshots add at most a quarter to the
/// writes.
const LOG_PER_SNAPSHOT: u64 = 4;

/// While the disk is short, snapshots of an idle log take at most a tenth of the time.
const IDLE_TIME_PER_SNAPSHOT: u64 = 10;

/// When snapshots are taken.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Schedule {
    /// Log bytes between snapshots.
    pub(crate) log_bytes: u64,
    /// Messages stored between snapshots. Recovery holds that many in memory.
    pub(crate) messages: u64,
    pub(crate) segment_bytes: u64,
}

impl Schedule {
    pub(crate) const fn of(config: &NodeConfig) -> Self {
        Self {
            log_bytes: config.snapshot_bytes,
            messages: config.snapshot_messages,
            segment_bytes: config.log.segment_bytes,
        }
    }
}

/// A snapshot that recovery would use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PublishedSnapshot {
    /// The snapshot's number.
    pub sequence: u64,
    /// The log position whose state it holds.
    pub at: Lsn,
    /// When the snapshot began.
    pub taken_at: Millis,
    /// The snapshot's size.
    pub bytes: u64,
    /// Time until it was on disk; 0 for a snapshot of an earlier process.
    pub took_ms: u64,
}

/// The published snapshot and the one in progress.
pub(crate) struct Snapshots<D: Disk> {
    disk: Arc<D>,
    schedule: Schedule,
    /// Number of the newest snapshot begun.
    sequence: u64,
    published: Option<PublishedSnapshot>,
    /// Index of the published snapshot's file. The next snapshot uses the other file.
    published_index: usize,
    taking: Option<Taking<D>>,
    retry_at: Millis,
    /// This many more snapshots erase the rest of their file. Each uses the other file.
    erasures_left: usize,
    /// A snapshot was requested explicitly.
    wanted: bool,
    /// Disk space is short: snapshots are taken as soon as they may free some.
    pub(crate) is_disk_short: bool,
    pub(crate) benefit: Benefit,
    /// While the log ends here, the newest snapshot begun holds all of the state.
    unchanged_end: Lsn,
    /// Messages stored when the last snapshot began.
    messages_then: u64,
    /// A sync of the page file failed, so the OS may have dropped unsynced pages. No snapshot may
    /// be published until a restart rewrites them.
    pages_lost: bool,
    failures: u64,
    last_error: Option<String>,
}

/// The snapshot in progress.
struct Taking<D: Disk> {
    header: StreamHeader,
    began: Millis,
    /// `None` once the end marker is in `pending`.
    writer: Option<StreamWriter>,
    pending: Pieces,
    /// `None` while a job is in flight.
    target: Option<Box<SnapshotFile<D>>>,
    /// The log's end when the last slice was taken.
    sliced_until: Option<Lsn>,
    /// The log must also be proven up to this position.
    needs_log_until: Lsn,
    erases: bool,
    failed: bool,
}

impl<D: Disk> Taking<D> {
    fn may_end(&self, proven: Lsn, durable: Lsn) -> bool {
        proven >= self.header.at.max(self.needs_log_until)
            && self.sliced_until.is_some_and(|end| durable >= end)
    }
}

impl<D: Disk> Snapshots<D> {
    /// `found` is the snapshot that recovery used, with its file index.
    pub(crate) fn new(
        disk: Arc<D>,
        schedule: Schedule,
        found: Option<(usize, PublishedSnapshot)>,
    ) -> Self {
        Self {
            disk,
            schedule,
            sequence: found.map_or(0, |(_, published)| published.sequence),
            published: found.map(|(_, published)| published),
            published_index: found.map_or(SNAPSHOT_FILES.len() - 1, |(index, _)| index),
            taking: None,
            retry_at: Millis(0),
            erasures_left: 0,
            wanted: false,
            is_disk_short: false,
            benefit: Benefit::default(),
            unchanged_end: Lsn::ZERO,
            messages_then: 0,
            pages_lost: false,
            failures: 0,
            last_error: None,
        }
    }

    pub(crate) const fn published(&self) -> Option<PublishedSnapshot> {
        self.published
    }

    pub(crate) const fn sequence(&self) -> u64 {
        self.sequence
    }

    /// The log position of the snapshot in progress.
    pub(crate) fn taken_at(&self) -> Option<Lsn> {
        self.taking.as_ref().map(|taking| taking.header.at)
    }

    pub(crate) fn may_begin(&self, now: Millis) -> bool {
        self.taking.is_none() && self.retry_at <= now
    }

    pub(crate) const fn is_taking(&self) -> bool {
        self.taking.is_some()
    }

    /// Whether the snapshot in progress can proceed without another flush of the log.
    pub(crate) fn proceeds_without_log(&self, proven: Lsn, durable: Lsn) -> bool {
        self.taking.as_ref().is_some_and(|taking| {
            !taking.failed && (taking.sliced_until.is_none() || taking.may_end(proven, durable))
        })
    }

    /// Ignores the record of a published snapshot, from `before` to `after`, as a state change.
    pub(crate) fn on_named(&mut self, before: Lsn, after: Lsn) {
        if self.unchanged_end >= before {
            self.unchanged_end = after;
        }
    }

    /// The number of failed snapshots and the last error.
    pub(crate) fn failures(&self) -> (u64, Option<&str>) {
        (self.failures, self.last_error.as_deref())
    }

    /// The error that prevents snapshots until the next restart, if any.
    pub(crate) fn permanent_error(&self) -> Option<&str> {
        self.pages_lost
            .then(|| self.last_error.as_deref().unwrap_or_default())
    }

    /// Returns an opener for the published snapshot.
    pub(crate) fn opener(&self) -> Opener<D> {
        Opener {
            disk: Arc::clone(&self.disk),
            index: self.published_index,
            sequence: self.published.map_or(0, |published| published.sequence),
        }
    }

    /// Requests a snapshot as soon as possible.
    pub(crate) const fn want(&mut self) {
        self.wanted = true;
    }

    /// Makes the snapshots that begin from now on overwrite both files completely.
    pub(crate) const fn begin_erasing(&mut self) {
        self.erasures_left = SNAPSHOT_FILES.len();
        if let Some(taking) = &mut self.taking {
            taking.erases = false;
        }
    }

    pub(crate) const fn is_erasing(&self) -> bool {
        self.erasures_left > 0
    }

    /// Requests a snapshot unless the newest one is in the same segment as `end`.
    pub(crate) fn want_in_segment_of(&mut self, end: Lsn) {
        let newest = self.taken_at().or_else(|| Some(self.published?.at));
        // A segment's last batch may end where the next segment begins.
        let segment = |at: Lsn| at.0.saturating_sub(1) / self.schedule.segment_bytes;
        self.wanted |= segment(newest.unwrap_or(Lsn::ZERO)) < segment(end);
    }

    /// Whether a snapshot should begin, given the end of the log, the messages stored so far and
    /// the time since the last record.
    pub(crate) fn is_due(&self, now: Millis, end: Lsn, stored: u64, idle_ms: u64) -> bool {
        if !self.may_begin(now) || self.pages_lost {
            return false;
        }
        let grown = self.grown(end);
        let enough = self.published.map_or(0, |p| p.bytes * LOG_PER_SNAPSHOT);
        let mut log_bytes = self.schedule.log_bytes;
        if self.is_disk_short {
            log_bytes = log_bytes.min(self.schedule.segment_bytes);
        }
        self.wanted
            || grown >= log_bytes.max(enough)
            || stored.saturating_sub(self.messages_then) >= self.schedule.messages
            || self.due_when_busy(end).is_some_and(|at| at <= now)
            || (idle_ms >= IDLE_MS && self.due_when_idle(end).is_some_and(|at| at <= now))
    }

    /// When an idle log gets a snapshot. `since` is the time of its last record.
    pub(crate) fn idle_deadline(&self, end: Lsn, since: Millis) -> Option<Millis> {
        if self.taking.is_some() || self.pages_lost {
            return None;
        }
        let due_at = self.due_when_idle(end)?;
        Some(due_at.max(self.retry_at).max(since.after_ms(IDLE_MS)))
    }

    /// The earliest time at which a busy log that ends at `end` needs a snapshot to free space.
    fn due_when_busy(&self, end: Lsn) -> Option<Millis> {
        if self.is_disk_short && self.benefit.freed_bytes >= self.schedule.segment_bytes {
            return Some(Millis(0));
        }
        let log_bytes = self.grown_segments(end).filter(|_| self.benefit.is_urgent);
        self.benefit.due_at(self.published, log_bytes.unwrap_or(0))
    }

    /// The earliest time at which an idle log that ends at `end` needs a snapshot. When disk space
    /// is low, any change qualifies: a purge is one small record, and only a snapshot frees its
    /// pages and last segment.
    fn due_when_idle(&self, end: Lsn) -> Option<Millis> {
        let log_bytes = self.grown_segments(end);
        let frees_space = log_bytes.is_some() || self.benefit.freed_bytes > 0;
        if self.wanted || self.is_disk_short && frees_space {
            return Some(Millis(0));
        }
        if self.is_disk_short && end > self.unchanged_end {
            return Some(self.rested_at());
        }
        self.benefit.due_at(self.published, log_bytes.unwrap_or(0))
    }

    fn rested_at(&self) -> Millis {
        self.published.map_or(Millis(0), |it| {
            it.taken_at.after_ms(it.took_ms * IDLE_TIME_PER_SNAPSHOT)
        })
    }

    /// The log bytes after the published snapshot, if they amount to a segment.
    fn grown_segments(&self, end: Lsn) -> Option<u64> {
        Some(self.grown(end)).filter(|it| *it >= self.schedule.segment_bytes)
    }

    fn grown(&self, end: Lsn) -> u64 {
        let at = self.published.map_or(0, |published| published.at.0);
        end.0.saturating_sub(at)
    }

    /// Begins a snapshot of the state at `at` and returns its number.
    pub(crate) fn begin(&mut self, now: Millis, log_id: u128, at: Lsn, stored: u64) -> u64 {
        self.sequence += 1;
        self.wanted = false;
        self.unchanged_end = at;
        self.messages_then = stored;
        self.benefit.state_bytes_then = Some(self.benefit.state_bytes);
        let header = StreamHeader {
            kind: StreamKind::Snapshot,
            sequence: self.sequence,
            taken_at_ms: now.0,
            log_id,
            at,
        };
        let mut pending = Pieces::default();
        let mut writer = None;
        pending.extend(|out| writer = Some(StreamWriter::new(header, out)));
        let other = usize::from(self.published_index == 0);
        self.taking = Some(Taking {
            header,
            began: now,
            writer,
            pending,
            target: Some(Box::new(SnapshotFile::new(Arc::clone(&self.disk), other))),
            sliced_until: None,
            needs_log_until: Lsn::ZERO,
            erases: self.is_erasing(),
            failed: false,
        });
        self.sequence
    }

    /// Makes the snapshot in progress wait until the log is proven up to `end`.
    pub(crate) const fn end_after(&mut self, end: Lsn) {
        if let Some(taking) = &mut self.taking {
            taking.needs_log_until = end;
        }
    }

    /// Whether the snapshot in progress needs more slices.
    pub(crate) fn is_slicing(&self) -> bool {
        self.taking
            .as_ref()
            .is_some_and(|taking| taking.sliced_until.is_none())
    }

    /// Whether the next slice is to be taken now.
    pub(crate) fn wants_slice(&self) -> bool {
        self.taking.as_ref().is_some_and(|taking| {
            taking.sliced_until.is_none() && taking.pending.bytes() < PENDING_BYTES_MAX
        })
    }

    /// Adds a slice. `end` is the end of the log, and `done` marks the last slice.
    pub(crate) fn on_slice(&mut self, records: &mut Vec<Vec<u8>>, end: Lsn, done: bool) {
        let Some(taking) = &mut self.taking else {
            records.clear();
            return;
        };
        for record in records.drain(..) {
            if let Some(writer) = taking.writer.as_mut().filter(|_| !taking.failed) {
                taking.pending.extend(|out| writer.push(&record, out));
            }
        }
        if done {
            taking.sliced_until = Some(end);
            if taking.failed {
                self.taking = None;
            }
        }
    }

    /// Returns the next background job. The end marker is written once the snapshot's position is
    /// `proven` and the log is `durable` up to its last slice.
    pub(crate) fn take_job(
        &mut self,
        proven: Lsn,
        durable: Lsn,
        pages: impl FnOnce() -> Option<Arc<D::File>>,
    ) -> Option<SnapshotWork<D>> {
        let taking = self.taking.as_mut()?;
        if taking.failed || taking.target.is_none() {
            return None;
        }
        let must_erase =
            taking.erases && taking.writer.is_some() && !taking.target.as_ref()?.is_erased();
        let may_end = taking.may_end(proven, durable) && !must_erase;
        if may_end && let Some(writer) = taking.writer.take() {
            taking.pending.extend(|out| writer.finish(out));
        }
        let (bytes, step) = match taking.pending.pop() {
            Some(piece) => (piece, SnapshotStep::Write),
            None if may_end => {
                let pages = pages();
                (taking.pending.take_rest(), SnapshotStep::Finish { pages })
            }
            None if must_erase && taking.sliced_until.is_some() => {
                (Vec::new(), SnapshotStep::Erase)
            }
            None => return None,
        };
        Some(SnapshotWork {
            target: taking.target.take()?,
            bytes,
            step,
        })
    }

    /// Abandons the snapshot in progress, if any, after a failed job.
    pub(crate) fn on_failed(&mut self, now: Millis, error: &DiskError) {
        self.failures += 1;
        self.unchanged_end = Lsn::ZERO;
        self.pages_lost |= error.call == DiskCall::Sync && error.file == PAGE_FILE;
        self.last_error = Some(error.to_string());
        self.retry_at = now.after_ms(RETRY_MS);
        // The engine keeps producing slices until its pass is complete.
        if let Some(taking) = &mut self.taking {
            taking.failed = true;
            taking.pending = Pieces::default();
        }
        self.taking.take_if(|taking| taking.sliced_until.is_some());
    }

    /// Applies the outcome of a job. Returns the snapshot if the job published it.
    pub(crate) fn on_outcome(
        &mut self,
        now: Millis,
        outcome: SnapshotOutcome<D>,
    ) -> Option<PublishedSnapshot> {
        if let Err(error) = outcome.result {
            self.on_failed(now, &error);
            return None;
        }
        let taking = self.taking.as_mut()?;
        if !outcome.finished {
            taking.target = Some(outcome.target);
            return None;
        }
        let published = PublishedSnapshot {
            sequence: taking.header.sequence,
            at: taking.header.at,
            taken_at: taking.began,
            bytes: outcome.target.written,
            took_ms: taking.began.until(now),
        };
        self.erasures_left -= usize::from(taking.erases);
        self.published = Some(published);
        self.benefit.freed_bytes = 0;
        self.published_index = outcome.target.index;
        self.taking = None;
        Some(published)
    }
}
