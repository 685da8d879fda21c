//! Maintenance of the log and snapshots: coordinates the state, log, pages and background jobs.

use tanda_engine::snapshot_record;
use tanda_model::{Lsn, Millis};
use tanda_wal::{Disk, SegmentFile};

use crate::Store;
use crate::background::{BackgroundJob, BackgroundOutcome, Outcome, Work};
use crate::machine::Machine;
use crate::snapshot::PublishedSnapshot;
use crate::snapshot::reserve::StateSize;

/// Messages per snapshot slice; takes well under a millisecond.
const SLICE_MESSAGES: usize = 256;

impl<D: Disk> Store<D> {
    /// Runs the log's timers, and the next snapshot and reclaim steps.
    pub(crate) fn maintain_log(&mut self, state: &mut impl Machine) {
        self.collect_emptied(state);
        let is_idle = self.upkeep.take_idle(self.now);
        if is_idle && !self.log.on_idle() {
            // A slow flush is in flight and may be the last one, so try again later.
            self.upkeep.want_marker(self.now);
        }
        // A snapshot that frees the files of one round begins before the next round.
        let survey = self.survey(state);
        let obsolete = self.compactor().run(state, survey.as_ref());
        self.advance_snapshot(state);
        self.advance_reclaim(state, survey.as_ref(), &obsolete);
        self.fetcher.evict(self.now);
        // A sweep and a snapshot wait until recovery would apply the present state.
        if let Some(entries) = &self.entries
            && (is_idle
                || self.sweep_once_durable.is_some()
                || self.snapshots.is_taking()
                || !entries.is_configuration_recoverable())
        {
            self.replicated_log().append_commit();
        }
    }

    pub(crate) fn take_background(&mut self, state: &mut impl Machine) -> Option<BackgroundJob<D>> {
        if self.failed().is_some() || self.is_background_running {
            return None;
        }
        let (proven, durable) = (self.log.proven(), self.recoverable());
        let size = self.state_size(state);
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
            .or_else(|| state.take_garbage().map(Work::Drop))
            .or_else(|| self.export.take().map(Work::Export))
            .or_else(|| self.reclaim.job.take().map(Work::Copy))
            .or_else(|| self.compactor().take_job().map(Work::Remove))?;
        self.is_background_running = true;
        Some(BackgroundJob {
            work,
            is_urgent: self.reclaim.space.is_urgent,
        })
    }

    pub(crate) fn on_background(
        &mut self,
        now: Millis,
        state: &mut impl Machine,
        outcome: BackgroundOutcome<D>,
    ) {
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
            Outcome::Copy(outcome) => self.on_copied(state, outcome),
            Outcome::Removed(removed) => self.compactor().on_removed(removed),
            Outcome::Export(exported) => {
                if let Err(error) = &exported.1
                    && error.is_damage()
                {
                    self.damage.get_or_insert_with(|| error.to_string());
                }
                self.exported = Some(exported);
            }
            Outcome::Dropped | Outcome::Reopened(_) => {}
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
    pub const fn published_snapshot(&self) -> Option<PublishedSnapshot> {
        self.snapshots.published()
    }

    /// When [`Self::maintain_log`] must run next.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let (upkeep, backup) = (self.upkeep.next_deadline(), self.backup.next_deadline());
        let deadlines = [
            upkeep,
            self.reclaim_deadline(),
            self.snapshot_deadline(),
            self.compaction.next_deadline(),
            backup,
            self.fetcher.next_eviction(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Whether [`Self::maintain_log`] should run again at once.
    pub(crate) fn has_work(&self) -> bool {
        self.reclaim_deadline().is_some_and(|at| at <= self.now) || self.wants_slice()
    }

    fn wants_slice(&self) -> bool {
        self.snapshots.wants_slice() && !self.backup.holds_slices()
    }

    /// A member takes no snapshot while it receives one, or its state is not exact.
    fn may_snapshot(&self) -> bool {
        !self.backup.keeps_snapshot() && self.entries.as_ref().is_none_or(crate::Entries::is_stable)
    }

    /// When an idle node takes its next snapshot.
    fn snapshot_deadline(&self) -> Option<Millis> {
        if !self.may_snapshot() {
            return None;
        }
        let last_record = self.upkeep.last_record_at();
        self.snapshots.idle_deadline(self.state_end(), last_record)
    }

    fn advance_snapshot(&mut self, state: &mut impl Machine) {
        let end = self.state_end();
        let idle_ms = self.upkeep.last_record_at().until(self.now);
        let stored = self.stored_before + state.stored();
        if self.is_full() {
            // The log is using its reserve, so each segment must be freed before the next is full.
            self.snapshots.want_in_segment_of(end);
        }
        if self.may_snapshot() && self.snapshots.is_due(self.now, end, stored, idle_ms) {
            self.begin_snapshot(state);
        }
        if self.wants_slice() {
            self.take_slice(state);
        }
    }

    pub(crate) fn take_slice(&mut self, state: &mut impl Machine) {
        let mut slices = core::mem::take(&mut self.slices);
        let done = state.snapshot_slice(SLICE_MESSAGES, &mut slices);
        self.snapshots.on_slice(&mut slices, self.state_end(), done);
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

    pub(crate) fn begin_snapshot(&mut self, state: &mut impl Machine) {
        let (now, at, stored) = (
            self.now,
            self.state_end(),
            self.stored_before + state.stored(),
        );
        state.begin_snapshot(self.engine_now(), &self.journal());
        let sequence = self.snapshots.begin(now, self.log_id, at, stored);
        if let Some(entries) = &self.entries {
            let (first, vote) = (entries.snapshot_record(), entries.vote());
            self.snapshots.on_slice(&mut vec![first], at, false);
            // Recovery skips the log before the snapshot, where the vote may be.
            self.replicated_log().append_vote(vote);
            self.snapshots.end_after(self.end());
        }
        self.snapshot_reserve.on_begun(self.state_size(state));
        self.pages.on_begun(sequence);
        self.backup.on_begun(sequence);
    }

    fn state_size(&self, state: &impl Machine) -> StateSize {
        StateSize {
            memory_bytes: state.memory_bytes(),
            stored: self.stored_before + state.stored(),
            // A member's records are all cached, so their total stands in.
            record_bytes: match self.entries {
                Some(_) => self.end().0,
                None => self.log.uncached_bytes(),
            },
        }
    }

    /// Handles a snapshot that recovery would use from now on.
    fn on_published(&mut self, published: PublishedSnapshot) {
        self.snapshot_reserve.on_published(published.bytes);
        if self.record_snapshot(published) {
            self.pages.on_published(published.sequence);
            self.reclaim.on_published(self.now, published.sequence);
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
    fn record_snapshot(&mut self, published: PublishedSnapshot) -> bool {
        // The next engine starts after the newest record, so a member's own clock must stay out.
        let time = self.entries.as_ref().map_or(self.now, |_| Millis(0));
        let record = snapshot_record(time, published.sequence);
        let before = self.end();
        if self.log.append_uncached(&record).is_err() {
            // The log is poisoned. The next write reports it.
            return false;
        }
        self.snapshots.on_named(before, self.end());
        self.log.set_start(published.at);
        self.upkeep.note_end(self.now, self.end());
        // Earlier segments can be freed once a durable batch records the new start.
        self.sweep_once_durable = Some(self.end());
        true
    }

    /// Collects the segments whose last message was removed. They are freed once the removal is
    /// durable.
    fn collect_emptied(&mut self, state: &mut impl Machine) {
        state.take_unreferenced(&mut self.unreferenced);
        let end = self.state_end();
        for segment in self.unreferenced.drain(..) {
            self.emptied.insert(segment, end);
            self.sweep_once_durable.get_or_insert(end);
        }
    }

    /// Frees unused segments, except those with one of the `held` contents, whose messages may be
    /// gone before they are sent. The sweep then stays due.
    pub(crate) fn sweep_segments(
        &mut self,
        state: &mut impl Machine,
        held: impl Iterator<Item = Lsn>,
    ) {
        // A request since the last pass may have emptied a segment with a record that is not
        // durable yet.
        self.collect_emptied(state);
        let durable = self.recoverable();
        // The end of a backup triggers another sweep.
        if self.sweep_once_durable.is_none_or(|at| durable < at) || self.backup.keeps_all() {
            return;
        }
        self.sweep_once_durable = None;
        let (mut free, retained) = (Vec::new(), self.oldest_entry_window());
        for file in self.log.segment_files() {
            let mut windows = file.index..file.index + file.windows;
            let waits = |window: &u64| self.emptied.get(window).is_some_and(|at| *at > durable);
            let is_used = |window: u64| state.segment_use(window).messages > 0;
            let mut blocked = windows.clone();
            if file.is_replayed
                || is_retained(&file, retained)
                || blocked.any(|window| self.reclaim.is_blocked(window))
                || windows.any(|window| is_used(window) || waits(&window))
            {
                continue;
            }
            free.push(file.index..file.index + file.windows);
        }
        let unused = free.len();
        for at in held.take_while(|_| unused > 0) {
            free.retain(|windows| !windows.contains(&self.log.segment_of(at).0));
        }
        let has_kept = free.len() < unused;
        for window in free.into_iter().map(|windows| windows.start) {
            self.log.free_segment(window);
            self.emptied.remove(&window);
        }
        if let Some(later) = self.emptied.values().filter(|at| **at > durable).min() {
            self.sweep_once_durable = Some(*later);
        }
        self.emptied.retain(|_, at| *at > durable);
        if has_kept {
            self.sweep_once_durable = Some(durable);
        }
    }

    /// Schedules a sweep, and a timer to trigger it.
    pub(crate) fn sweep_soon(&mut self) {
        let durable = self.recoverable();
        self.sweep_once_durable.get_or_insert(durable);
        self.upkeep.want_marker(self.now);
    }

    /// Schedules a sweep when the start of the log has advanced.
    pub(crate) fn note_start(&mut self) {
        let start = self.log.claimed_start();
        if start != self.seen_start {
            self.seen_start = start;
            self.reclaim.on_files_changed(self.now);
            self.sweep_soon();
        }
    }
}

/// Whether the file holds entries that other members may need, the oldest of which is in `oldest`.
pub(crate) fn is_retained(file: &SegmentFile, oldest: Option<u64>) -> bool {
    !file.is_cold && oldest.is_some_and(|oldest| oldest < file.index + file.windows)
}
