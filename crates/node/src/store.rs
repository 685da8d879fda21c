//! The files of a node: the log, pages and snapshots, with the work that maintains them.

use std::collections::BTreeMap;

use tanda_model::{ConnId, DeliveryBatch, Lsn, Millis};
use tanda_wal::{AppendError, Disk, DiskError, FlushJob, FlushOutcome, Log};

use crate::background::Exported;
use crate::backup::Backup;
use crate::compaction::{Compaction, Compactor};
use crate::delivery::logged_contents;
use crate::delivery_journal::DeliveryJournal;
use crate::fetch::{Claimant, FetchJob, Fetcher, ReadCounts};
use crate::log_journal::LogJournal;
use crate::pages::PageFile;
use crate::reclaim::{Rates, Reclaim};
use crate::snapshot::Snapshots;
use crate::snapshot::reserve::SnapshotReserve;
use crate::upkeep::Upkeep;
use crate::{BackupSource, Entries, ReplicatedLog};

/// The storage of a [`Node`](crate::Node) or a [`Follower`](crate::Follower).
pub struct Store<D: Disk> {
    pub(crate) log: Log<D>,
    pub(crate) log_id: u128,
    /// `None` unless the node belongs to a cluster.
    pub(crate) entries: Option<Entries>,
    pub(crate) pages: PageFile<D>,
    pub(crate) delivery_journal: DeliveryJournal<D>,
    pub(crate) fetcher: Fetcher,
    pub(crate) snapshots: Snapshots<D>,
    pub(crate) snapshot_reserve: SnapshotReserve<D>,
    pub(crate) reclaim: Reclaim<D>,
    pub(crate) compaction: Compaction,
    pub(crate) upkeep: Upkeep,
    pub(crate) backup: Backup,
    /// The newest time seen.
    pub(crate) now: Millis,
    /// How far the engine's clock is ahead of that. A new leader continues the previous one's.
    pub(crate) engine_offset_ms: i64,
    pub(crate) failed: Option<String>,
    /// Corruption that a background job has found.
    pub(crate) damage: Option<String>,
    /// The caller reported low disk space.
    pub(crate) is_disk_low: bool,
    /// The store only writes its last records. A snapshot in progress will not finish.
    pub(crate) is_closing: bool,
    pub(crate) is_flushing: bool,
    pub(crate) is_background_running: bool,
    /// A snapshot of which the next part is to be read in the background, and the result.
    pub(crate) export: Option<Box<BackupSource<D>>>,
    pub(crate) exported: Option<Exported<D>>,
    /// Messages stored by the engines and replicas before the present one.
    pub(crate) stored_before: u64,
    /// Records of a snapshot slice; empty between calls.
    pub(crate) slices: Vec<Vec<u8>>,
    /// Segments that no message needs any more; empty between calls.
    pub(crate) unreferenced: Vec<u64>,
    /// Emptied segments, each with the log position at which its last removal is durable.
    pub(crate) emptied: BTreeMap<u64, Lsn>,
    /// Look for segments to free once the log is durable up to here.
    pub(crate) sweep_once_durable: Option<Lsn>,
    /// The log's claimed start at the last check.
    pub(crate) seen_start: Lsn,
}

/// The files that recovery has opened.
pub(crate) struct Files<D: Disk> {
    pub(crate) log: Log<D>,
    pub(crate) log_id: u128,
    pub(crate) entries: Option<Entries>,
    pub(crate) pages: PageFile<D>,
    pub(crate) delivery_journal: DeliveryJournal<D>,
}

impl<D: Disk> Store<D> {
    pub(crate) fn new(
        files: Files<D>,
        snapshots: Snapshots<D>,
        snapshot_reserve: SnapshotReserve<D>,
        rates: Rates,
        fetcher: Fetcher,
        now: Millis,
    ) -> Self {
        Self {
            upkeep: Upkeep::new(now, files.log.end()),
            log: files.log,
            log_id: files.log_id,
            entries: files.entries,
            pages: files.pages,
            delivery_journal: files.delivery_journal,
            fetcher,
            snapshots,
            snapshot_reserve,
            reclaim: Reclaim::new(now, rates),
            compaction: Compaction::default(),
            backup: Backup::None,
            now,
            engine_offset_ms: 0,
            failed: None,
            damage: None,
            is_disk_low: false,
            is_closing: false,
            is_flushing: false,
            is_background_running: false,
            export: None,
            exported: None,
            stored_before: 0,
            slices: Vec::new(),
            unreferenced: Vec::new(),
            emptied: BTreeMap::new(),
            sweep_once_durable: Some(Lsn::ZERO),
            seen_start: Lsn::ZERO,
        }
    }

    /// The replicated log; `None` unless the node belongs to a cluster.
    #[must_use]
    pub const fn entries(&self) -> Option<&Entries> {
        self.entries.as_ref()
    }

    /// Borrows the store for the operations of consensus.
    pub const fn replicated_log(&mut self) -> ReplicatedLog<'_, D> {
        ReplicatedLog(self)
    }

    /// Borrows the store for its compaction.
    pub const fn compactor(&mut self) -> Compactor<'_, D> {
        Compactor(self)
    }

    /// Returns the next flush job, or `None` if there is nothing to write or the previous job has
    /// not returned.
    #[must_use]
    pub fn take_flush(&mut self) -> Option<FlushJob<D>> {
        // Each flush takes at least a block. If acks used up the reserve, the snapshot that frees
        // it could never finish, so they wait for the snapshot and then share a batch.
        if self.log.is_nearly_exhausted()
            && !self.is_closing
            && (self.snapshots).proceeds_without_log(self.log.proven(), self.recoverable())
        {
            return None;
        }
        let end = self.log.end();
        let job = self.log.take_flush()?;
        self.is_flushing = true;
        if let Some(entries) = &mut self.entries {
            entries.on_flush_begun(end);
        }
        Some(job)
    }

    pub(crate) fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        self.advance(now);
        self.is_flushing = false;
        match (self.log.on_flushed(outcome), &mut self.entries) {
            (Err(poisoned), _) => self.fail(poisoned.to_string()),
            (Ok(durable), Some(entries)) => entries.on_durable(durable),
            (Ok(_), None) => {}
        }
    }

    /// Returns the next job for a reader thread, with up to `reads_max` separate reads. Call it
    /// until it returns `None`, after anything else. Jobs may finish in any order.
    #[must_use]
    pub fn take_fetch(&mut self, reads_max: usize) -> Option<FetchJob<D>> {
        if self.failed.is_some() {
            return None;
        }
        self.fetcher
            .take_job(self.now, &mut self.log, &self.pages, reads_max)
    }

    /// Whether a delivery's contents are in memory. Otherwise they are fetched.
    pub(crate) fn claim_contents(&mut self, conn: ConnId, batch: &DeliveryBatch) -> bool {
        let claimant = Claimant::of_delivery(conn, batch);
        self.fetcher
            .claim(&mut self.log, claimant, logged_contents(batch))
    }

    /// The reads since the store was opened.
    #[must_use]
    pub const fn read_counts(&self) -> ReadCounts {
        self.fetcher.counts
    }

    /// The position after the newest record.
    #[must_use]
    pub fn end(&self) -> Lsn {
        self.log.end()
    }

    /// Everything below this position survives a crash.
    #[must_use]
    pub const fn durable(&self) -> Lsn {
        self.log.durable()
    }

    /// Bytes that wait for the disk.
    #[must_use]
    pub fn undurable_bytes(&self) -> usize {
        self.log.pending_bytes() + self.log.in_flight_bytes()
    }

    /// The error that stopped the store, if any. Nothing is confirmed until it is reopened.
    #[must_use]
    pub fn failed(&self) -> Option<&str> {
        self.failed.as_deref()
    }

    /// Stored data that was found to differ from what was written, if any.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        let elsewhere = self.damage.as_deref().or(self.pages.damage.as_deref());
        elsewhere.or_else(|| self.log.corruption())
    }

    /// Whether more than two segments wait to be written. The caller then accepts no requests until
    /// a flush completes, so that a small volume raises its alarm before it must reject publishes.
    #[must_use]
    pub fn is_log_behind(&self) -> bool {
        self.undurable_bytes() as u64 > 2 * self.log.segment_bytes()
    }

    /// Why the log cannot create a file, if so: no space, no file descriptor, no permission.
    #[must_use]
    pub fn storage_error(&self) -> Option<&DiskError> {
        self.log.room_error()
    }

    /// [`Self::storage_error`] as a message for the operator.
    #[must_use]
    pub fn storage_problem(&self) -> Option<String> {
        let error = self.storage_error()?;
        let advice = if error.is_out_of_descriptors() {
            "; consume messages, or raise the limit of open files (ulimit -n)"
        } else {
            ""
        };
        Some(format!("{} ({error}){advice}", shortage_of(error)))
    }

    /// Reports whether free disk space is below the alarm threshold. While it is, the store frees
    /// dead segments and pages as early as it can.
    pub fn note_disk_low(&mut self, is_low: bool) {
        self.is_disk_low = is_low;
        self.snapshots.is_disk_short = is_low || self.is_full();
    }

    /// Whether disk space is low or used up.
    #[must_use]
    pub const fn is_disk_short(&self) -> bool {
        self.snapshots.is_disk_short
    }

    pub(crate) fn is_full(&self) -> bool {
        self.storage_error().is_some()
    }

    pub(crate) fn note_room(&mut self) {
        self.upkeep.note_room(self.now, !self.is_full());
        self.note_disk_low(self.is_disk_low);
    }

    /// Everything below this position is durable and, in a cluster, committed.
    pub(crate) fn settled(&self) -> Lsn {
        let (durable, entries) = (self.durable(), self.entries.as_ref());
        entries.map_or(durable, |it| it.end_of(it.commit(), durable))
    }

    /// Recovery would apply everything below this position, even without the other members. Files
    /// that only earlier records need may be freed.
    pub(crate) fn recoverable(&self) -> Lsn {
        let (durable, entries) = (self.durable(), self.entries.as_ref());
        entries.map_or(durable, |it| it.recoverable(durable))
    }

    /// The position up to which the engine or replica has applied the log.
    pub(crate) fn state_end(&self) -> Lsn {
        let (end, entries) = (self.end(), self.entries.as_ref());
        entries.map_or(end, |it| it.end_of(it.state_index(), end))
    }

    /// The first segment that is kept because other members may need its entries.
    pub(crate) fn oldest_entry_window(&self) -> Option<u64> {
        Some(self.log.segment_of(self.entries.as_ref()?.oldest()?).0)
    }

    pub(crate) const fn journal(&mut self) -> LogJournal<'_, D> {
        LogJournal {
            log: &mut self.log,
            refused: &mut self.failed,
            entries: self.entries.as_mut(),
            pages: &mut self.pages,
            fetcher: &mut self.fetcher,
            delivery_journal: &mut self.delivery_journal,
        }
    }

    pub(crate) fn on_appended(&mut self, appended: Result<Lsn, AppendError>) {
        if let Err(error) = appended {
            self.fail(error.to_string());
        }
        self.upkeep.note_end(self.now, self.log.end());
    }

    pub(crate) fn fail(&mut self, problem: String) {
        self.failed.get_or_insert(problem);
    }

    pub(crate) fn advance(&mut self, now: Millis) {
        self.now = self.now.max(now);
    }

    /// How far the engine's clock is ahead of the caller's.
    #[must_use]
    pub const fn engine_offset_ms(&self) -> i64 {
        self.engine_offset_ms
    }

    pub(crate) const fn engine_now(&self) -> Millis {
        Millis(self.now.0.saturating_add_signed(self.engine_offset_ms))
    }

    /// Approximate memory of the caches and the index of entries.
    pub(crate) fn memory_bytes(&self) -> u64 {
        let entries = self.entries.as_ref().map_or(0, Entries::memory_bytes);
        self.log.stats().cached_bytes as u64 + entries
    }
}

/// The reason given when a publish is rejected because the log cannot create a file.
pub(crate) fn shortage_of(error: &DiskError) -> &'static str {
    if error.is_out_of_descriptors() {
        "the broker is out of file descriptors"
    } else if error.is_no_space() {
        "the disk is full"
    } else {
        "the broker cannot create files"
    }
}
