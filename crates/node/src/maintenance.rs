//! Maintenance of the log and snapshots: coordinates the engine, log, pages and background jobs.

use tanda_engine::{Millis, snapshot_record};
use tanda_wal::Disk;

use crate::Node;
use crate::background::{BackgroundJob, BackgroundOutcome, Outcome, Work};
use crate::node::end_of;
use crate::snapshot::Published;
use crate::snapshot::reserve::StateSize;

/// Messages per snapshot slice; takes well under a millisecond.
const SLICE_MESSAGES: usize = 256;

impl<D: Disk> Node<D> {
    /// Runs the log's timers, the next snapshot and reclaim steps, and the memory check.
    pub(crate) fn maintain_log(&mut self) {
        self.collect_emptied();
        if self.upkeep.take_idle(self.now) && !self.log.on_idle() {
            // A slow flush is in flight and may be the last one, so try again later.
            self.upkeep.want_marker(self.now);
        }
        self.advance_snapshot();
        self.advance_reclaim();
        self.watch_memory();
    }

    /// Returns the next background job. Run it on any thread and pass the outcome to
    /// [`Self::on_background`]. At most one job is in flight.
    #[must_use]
    pub fn take_background(&mut self) -> Option<BackgroundJob<D>> {
        if self.failed().is_some() || self.is_background_running {
            return None;
        }
        let (proven, durable) = (self.log.proven(), self.durable());
        let size = self.state_size();
        let pages = &mut self.pages;
        let snapshot = self
            .snapshots
            .take_job(proven, durable, || pages.take_to_sync());
        let work = snapshot
            .map(Work::Snapshot)
            .or_else(|| {
                let reserve = (!self.snapshots.is_taking()).then_some(&self.snapshot_reserve)?;
                reserve.take_job(self.now, size).map(Work::Reserve)
            })
            .or_else(|| pages.overdue().map(Work::Pages))
            .or_else(|| self.engine.take_garbage().map(Work::Drop))
            .or_else(|| self.copy.take().map(Work::Copy))?;
        self.is_background_running = true;
        Some(BackgroundJob(work))
    }

    /// Applies the outcome of a background job.
    pub fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<D>) {
        self.advance(now);
        self.is_background_running = false;
        match outcome.0 {
            Outcome::Snapshot(outcome) => {
                let (failures, _) = self.snapshots.failures();
                let published = self.snapshots.on_outcome(self.now, outcome);
                if self.snapshots.failures().0 != failures {
                    self.on_snapshot_failed();
                }
                if let Some(published) = published
                    && self.failed().is_none()
                {
                    self.on_published(published);
                }
            }
            Outcome::Reserved(bytes) => self.snapshot_reserve.on_reserved(self.now, bytes),
            Outcome::Pages(synced) => {
                if let Err(error) = synced {
                    self.snapshots.on_failed(self.now, &error);
                    self.on_snapshot_failed();
                }
            }
            Outcome::Copy(outcome) => self.on_copied(outcome),
            Outcome::Dropped => {}
        }
    }

    /// Requests a snapshot even if none is due.
    pub const fn want_snapshot(&mut self) {
        self.snapshots.want();
    }

    /// The number of failed snapshots since startup, and the last error.
    #[must_use]
    pub fn snapshot_failures(&self) -> (u64, Option<&str>) {
        self.snapshots.failures()
    }

    /// The snapshot that recovery would use.
    #[must_use]
    pub const fn published_snapshot(&self) -> Option<Published> {
        self.snapshots.published()
    }

    /// When an idle node takes its next snapshot.
    pub(crate) fn snapshot_deadline(&self) -> Option<Millis> {
        if self.backup.keeps_snapshot() {
            return None;
        }
        let last_record = self.upkeep.last_record_at();
        self.snapshots.idle_deadline(end_of(&self.log), last_record)
    }

    fn advance_snapshot(&mut self) {
        let end = end_of(&self.log);
        let idle_ms = self.upkeep.last_record_at().until(self.now);
        let stored = self.engine.stored();
        if self.storage_full() {
            // The log is using its reserve, so each segment must be freed before the next is full.
            self.snapshots.want_in_segment_of(end);
        }
        if !self.backup.keeps_snapshot() && self.snapshots.is_due(self.now, end, stored, idle_ms) {
            self.begin_snapshot();
        }
        if !self.snapshots.wants_slice() {
            return;
        }
        let mut slices = core::mem::take(&mut self.slices);
        let done = self.engine.snapshot_slice(SLICE_MESSAGES, &mut slices);
        self.snapshots.on_slice(&mut slices, end, done);
        self.slices = slices;
        if done {
            // The snapshot's position must be proven. It may be after a marker, which is proven
            // only on request.
            if let Some(at) = self.snapshots.taken_at() {
                self.log.want_proven(at);
            }
            self.upkeep.want_marker(self.now);
        }
    }

    fn begin_snapshot(&mut self) {
        let (now, stored) = (self.now, self.engine.stored());
        let at = self.with_engine(|engine, journal, _| engine.begin_snapshot(now, journal));
        let sequence = self.snapshots.begin(now, self.log_id, at, stored);
        self.snapshot_reserve.on_begun(self.state_size());
        self.pages.on_begun(sequence);
        self.backup.on_begun(sequence);
    }

    fn state_size(&self) -> StateSize {
        StateSize {
            memory_bytes: self.engine.memory_bytes(),
            stored: self.engine.stored(),
            record_bytes: self.log.uncached_bytes(),
        }
    }

    /// Handles a snapshot that recovery would use from now on.
    fn on_published(&mut self, published: Published) {
        self.snapshot_reserve.on_published(published.bytes);
        if self.record_snapshot(published) {
            self.pages.on_published(published.sequence);
            self.reclaim.on_published(published.sequence);
            self.backup.on_published(&published);
        }
    }

    /// Records the recovered snapshot in the log if the newest one recorded, `named`, is older.
    /// Otherwise the loss of the snapshot would go unnoticed once the beginning of the log is
    /// freed.
    pub(crate) fn record_found_snapshot(&mut self, named: u64) {
        if let Some(found) = self.snapshots.published()
            && named < found.sequence
        {
            self.record_snapshot(found);
        }
    }

    /// Records the snapshot in the log and advances the start of the log to it.
    fn record_snapshot(&mut self, published: Published) -> bool {
        let record = snapshot_record(self.now, published.sequence);
        let before = end_of(&self.log);
        if self.log.append_uncached(&record).is_err() {
            // The log is poisoned. The next write reports it.
            return false;
        }
        self.snapshots.on_named(before, end_of(&self.log));
        self.log.set_start(published.at);
        self.upkeep.note_end(self.now, end_of(&self.log));
        // Earlier segments can be freed once a durable batch records the new start.
        self.sweep_once_durable = Some(end_of(&self.log));
        true
    }

    /// Collects the segments whose last message was removed. They are freed once the removal is
    /// durable.
    fn collect_emptied(&mut self) {
        self.engine.take_unreferenced(&mut self.unreferenced);
        let end = end_of(&self.log);
        for segment in self.unreferenced.drain(..) {
            self.emptied.insert(segment, end);
            self.sweep_once_durable.get_or_insert(end);
        }
    }

    /// Frees unused segments. Effects up to `durable` must be released first, because deliveries
    /// may point into them.
    pub(crate) fn sweep_segments(&mut self) {
        // A request since the last pass may have emptied a segment with a record that is not
        // durable yet.
        self.collect_emptied();
        let durable = self.durable();
        // The end of a backup triggers another sweep.
        if self.sweep_once_durable.is_none_or(|at| durable < at) || self.backup.keeps_all() {
            return;
        }
        self.sweep_once_durable = None;
        let mut free = Vec::new();
        for file in self.log.segment_files() {
            let mut windows = file.index..file.index + file.windows;
            let waits = |window: &u64| self.emptied.get(window).is_some_and(|at| *at > durable);
            let is_used = |window: u64| self.engine.segment_use(window).messages > 0;
            let mut blocked = windows.clone();
            if file.is_replayed
                || blocked.any(|window| self.reclaim.is_blocked(window))
                || windows.any(|window| is_used(window) || waits(&window))
            {
                continue;
            }
            free.push(file.index);
        }
        for window in free {
            self.log.free_segment(window);
            self.emptied.remove(&window);
        }
        if let Some(later) = self.emptied.values().filter(|at| **at > durable).min() {
            self.sweep_once_durable = Some(*later);
        }
        self.emptied.retain(|_, at| *at > durable);
    }

    /// Schedules a sweep, and a flush to trigger it.
    pub(crate) fn sweep_soon(&mut self) {
        let durable = self.durable();
        self.sweep_once_durable.get_or_insert(durable);
        self.upkeep.want_marker(self.now);
    }

    /// Schedules a sweep when the start of the log has advanced.
    pub(crate) fn note_start(&mut self) {
        let start = self.log.claimed_start();
        if start != self.seen_start {
            self.seen_start = start;
            self.sweep_soon();
        }
    }

    /// Measures memory use and rejects publishes above the limit.
    fn watch_memory(&mut self) {
        if !self.memory.is_due(self.now) {
            return;
        }
        let was_full = self.memory.is_full;
        if self.memory.is_short {
            // Buffers keep the size of the largest message after it has left.
            self.engine.release_buffers();
            self.log.trim_read_cache();
        }
        let buffers = self.buffer_bytes();
        let used = self.memory_bytes() - buffers + self.buffers.lasting(self.now, buffers);
        self.memory.note(self.now, used);
        if self.memory.is_full != was_full {
            self.note_refusal();
        }
        self.update_restrictions(used);
    }

    /// Reports the memory used by the script host, which counts toward the node's limit.
    pub const fn note_script_memory(&mut self, bytes: u64) {
        self.memory.script_bytes = bytes;
    }

    /// Whether the memory limit is near. Publishes are still accepted, but publishers should be
    /// blocked.
    #[must_use]
    pub const fn memory_short(&self) -> bool {
        self.memory.is_short
    }

    /// Whether publishes are rejected because the memory limit is reached.
    #[must_use]
    pub const fn memory_full(&self) -> bool {
        self.memory.is_full
    }

    /// Approximate memory used by the index, the log's caches, buffers and scripts.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.engine.memory_bytes()
            + self.log.stats().cached_bytes as u64
            + self.buffer_bytes()
            + self.memory.script_bytes
    }
}
