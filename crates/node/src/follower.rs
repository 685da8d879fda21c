//! A member of a cluster that does not lead: it applies committed entries, and takes its own
//! snapshots and frees its own disk space as a leader does.

use std::sync::Arc;

use tanda_engine::{Replica, ReplicaDigest};
use tanda_model::{EngineConfig, Lsn, Millis, ReplayError};
use tanda_wal::{Disk, FlushOutcome};

use crate::backup::Backup;
use crate::entries::record::{HEADER_BYTES, Header, Kind};
use crate::entry_fetch::EntryFetch;
use crate::fetch::FetchOutcome;
use crate::keys::PublishedTables;
use crate::open::recover;
use crate::replay::apply_next;
use crate::replay_pages::{FetchedPages, ReplayPages};
use crate::{
    BackgroundJob, BackgroundOutcome, BackupRefused, Base, Node, NodeConfig, NodeStats, OpenError,
    RecoveryProgress, Store, Tables,
};

/// One pass applies about this many bytes of entries, each counted with [`ENTRY_BYTES`] more.
const PASS_BYTES: usize = 4 << 20;
const ENTRY_BYTES: usize = 1024;
/// Interval between sweeps of the replica.
const SWEEP_MS: u64 = 1_000;

/// A store with a replica. The caller drives it like a [`Node`], and writes its entries through
/// [`Store::replicated_log`].
pub struct Follower<D: Disk> {
    store: Store<D>,
    replica: Replica,
    entry_fetch: EntryFetch,
    has_records: bool,
    tables: PublishedTables,
    config: EngineConfig,
    sweep_at: Millis,
}

impl<D: Disk> Follower<D> {
    /// Recovers the directory, which may also be empty or a single node's.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(
        disk: Arc<D>,
        mut config: NodeConfig,
        now: Millis,
        progress: &mut dyn FnMut(RecoveryProgress),
    ) -> Result<Self, OpenError> {
        config.engine.is_replicated = true;
        let engine = config.for_engine();
        let mut recovered = recover(disk, config, |_| now, progress)?;
        recovered
            .store
            .record_found_snapshot(recovered.newest_named);
        recovered.store.note_room();
        let mut follower = Self::new(recovered.store, recovered.replica, engine);
        follower.has_records = recovered.progress.records > 0;
        follower.after_records();
        Ok(follower)
    }

    fn new(store: Store<D>, replica: Replica, config: EngineConfig) -> Self {
        Self {
            sweep_at: store.now,
            store,
            replica,
            entry_fetch: EntryFetch::default(),
            has_records: true,
            tables: PublishedTables::default(),
            config,
        }
    }

    /// Discards a leader's engine, which may be ahead of what will be committed, with its effects.
    /// The result can still vote. Once it [is idle](Self::is_idle), drop it and run
    /// [`BackgroundJob::reopen`].
    #[must_use]
    pub fn deposed(node: Node<D>) -> Self {
        let (mut store, mut config) = (node.store, EngineConfig::default());
        config.memory_limit_bytes = node.memory.limit_bytes;
        store.backup.refuse(BackupRefused::Deposed);
        store.is_closing = true;
        store.fetcher.drop_claims();
        store.replicated_log().append_commit();
        if let Some(entries) = &mut store.entries {
            entries.set_leading(None);
        }
        Self::new(store, Replica::new(config.clone()), config)
    }

    /// Sets [`EngineConfig::cluster_version`].
    pub const fn set_cluster_version(&mut self, version: u16) {
        self.replica.set_cluster_version(version);
    }

    /// Starts the engine, whose clock is `offset_ms` ahead of `now` unless the log has a later
    /// time. The whole log must be applied. `start_ms` is an upper estimate of the call's duration.
    /// `configuration` becomes an entry before any of the engine's.
    ///
    /// # Errors
    /// See [`tanda_engine::Engine::start`].
    pub fn promote(
        mut self,
        now: Millis,
        term: u32,
        offset_ms: i64,
        start_ms: u64,
        configuration: Option<Vec<u8>>,
    ) -> Result<Node<D>, ReplayError> {
        self.store.advance(now);
        // The engine cannot continue the replica's snapshot.
        while self.store.snapshots.is_slicing() {
            self.store.take_slice(&mut self.replica);
        }
        self.replica.set_start_ms(start_ms);
        let floor = self.replica.newest_time().after_ms(1);
        let floor_ms = floor.0.checked_signed_diff(self.store.now.0);
        self.store.engine_offset_ms = offset_ms.max(floor_ms.unwrap_or(i64::MAX));
        self.store.stored_before += self.replica.counts().stored;
        if let Some(entries) = &mut self.store.entries {
            entries.set_leading(Some(term));
        }
        if let Some(configuration) = configuration {
            self.store
                .replicated_log()
                .append_configuration(&configuration);
        }
        Node::start(self.store, self.replica, self.config.memory_limit_bytes).map_err(Into::into)
    }

    /// Whether the directory has the data of a single node.
    #[must_use]
    pub const fn has_single_node_data(&self) -> bool {
        self.has_records && self.store.entries.is_none()
    }

    /// Makes the present state that of a new cluster.
    pub fn found(&mut self, configuration: Vec<u8>) {
        // The order of records continues that of the single node, which is their address.
        let index = if self.has_records {
            self.store.end().0
        } else {
            1
        };
        self.append_base(
            Kind::Base,
            Base {
                term: 1,
                index,
                stable_from: 0,
                configuration: configuration.into(),
            },
        );
    }

    /// Discards the state and all entries, to receive a snapshot. The state must be
    /// [free](Self::is_state_free).
    pub fn begin_install(&mut self, base: Base) {
        let old = core::mem::replace(&mut self.replica, Replica::new(self.config.clone()));
        self.append_base(Kind::Reset, base);
        self.store.stored_before += old.counts().stored;
        for slot in old.pages_in_use() {
            self.store.pages.free(slot);
        }
        let end = self.store.end();
        self.store
            .emptied
            .extend(old.segments().map(|(segment, _)| (segment, end)));
        self.store.sweep_once_durable = Some(end);
        // A snapshot of the empty state frees the old one's disk space, and is taken in one slice.
        if old.counts().stored > 0 && self.store.snapshots.permanent_error().is_none() {
            self.store.begin_snapshot(&mut self.replica);
            self.store.take_slice(&mut self.replica);
        }
    }

    /// Adds a record of the snapshot. An invalid one fails the store.
    pub fn install(&mut self, record: &[u8]) {
        let header = Header {
            kind: Kind::Part,
            term: 0,
            index: 0,
            commit: 0,
        };
        let appended = self.store.log.append_parts(&[&header.encode(), record]);
        if let Ok(at) = appended {
            let (at, pages) = (Lsn(at.0 + HEADER_BYTES as u64), &mut self.store.pages);
            let applied = self
                .replica
                .replay_with_pages(at, record, &mut ReplayPages::new(pages));
            if let Err(error) = applied {
                self.store.fail(format!(
                    "the leader's snapshot is invalid: {}",
                    error.problem
                ));
            }
        }
        self.store.on_appended(appended);
    }

    /// Completes the state. It counts only once the log is durable.
    pub fn end_install(&mut self, base: Base) {
        self.append_base(Kind::Base, base);
        self.after_records();
    }

    fn append_base(&mut self, kind: Kind, base: Base) {
        let appended = self.store.log.append_uncached(&base.encode(kind));
        self.store.on_appended(appended);
        self.replica.set_order(Lsn(base.index + 1));
        self.store
            .entries
            .get_or_insert_default()
            .on_base(kind, base);
    }

    /// Reports the newest committed entry. The log must have the leader's entries up to there.
    pub fn on_committed(&mut self, commit: u64) {
        if let Some(entries) = &mut self.store.entries {
            entries.on_committed(commit);
        }
    }

    /// Applies some committed entries up to `synced`, and maintains the store. Returns `true` if it
    /// should be called again at once.
    #[must_use]
    pub fn run(&mut self, now: Millis, synced: u64) -> bool {
        self.store.advance(now);
        self.store.watch_backup();
        if self.is_deposed() && self.store.upkeep.take_idle(now) {
            // A full disk must be checked again, or the last records would never be written.
            self.store.log.on_idle();
        }
        if self.is_deposed() || self.store.failed.is_some() {
            // A deposed leader still reads entries for its successor.
            self.store.fetcher.evict(self.store.now);
            return false;
        }
        let has_entries = self.apply(synced).unwrap_or_else(|problem| {
            self.store.fail(problem);
            false
        });
        if self.store.failed.is_some() {
            return false;
        }
        self.after_records();
        let is_stable = self
            .store
            .entries
            .as_ref()
            .is_some_and(crate::Entries::is_stable);
        if self.sweep_at <= now && !(is_stable && self.replica.sweep()) {
            self.sweep_at = now.after_ms(SWEEP_MS);
        }
        self.store.maintain_log(&mut self.replica);
        self.store
            .sweep_segments(&mut self.replica, core::iter::empty());
        has_entries || self.sweep_at <= now || self.store.has_work()
    }

    fn apply(&mut self, synced: u64) -> Result<bool, String> {
        let mut bytes = 0;
        while let Some(entries) = &self.store.entries
            && entries.applied() < entries.commit().min(synced)
        {
            if bytes >= PASS_BYTES {
                return Ok(true);
            }
            let index = entries.applied() + 1;
            let failed = |problem: String| format!("entry {index} cannot be applied: {problem}");
            let polled = self.entry_fetch.poll(&mut self.store, &self.replica, index);
            let Some(record) = polled.map_err(|it| failed(it.message))? else {
                return Ok(false);
            };
            bytes += record.len() + ENTRY_BYTES;
            let pages = &mut FetchedPages {
                file: &mut self.store.pages,
                fetcher: &mut self.store.fetcher,
            };
            let entries = self.store.entries.get_or_insert_default();
            apply_next(entries, &mut self.replica, &record, pages)
                .map_err(|it| failed(it.problem))?;
        }
        Ok(false)
    }

    fn after_records(&mut self) {
        for slot in self.replica.take_freed_pages() {
            self.store.pages.free(slot);
        }
        if self
            .store
            .entries
            .as_ref()
            .is_none_or(crate::Entries::is_complete)
        {
            self.tables.take_from_replica(&mut self.replica);
        }
    }

    /// When [`Self::run`] must be called next.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let next = self
            .store
            .next_deadline()
            .map_or(self.sweep_at, |at| at.min(self.sweep_at));
        (!self.is_deposed() && self.store.failed.is_none()).then_some(next)
    }

    /// Applies the outcome of [`Store::take_flush`].
    pub fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        self.store.on_flushed(now, outcome);
        if !self.is_deposed() && self.store.failed.is_none() {
            self.store.note_start();
            self.store
                .sweep_segments(&mut self.replica, core::iter::empty());
        }
        self.store.note_room();
    }

    /// See [`Node::on_fetched`].
    pub fn on_fetched(&mut self, now: Millis, outcome: FetchOutcome) {
        let store = &mut self.store;
        store.advance(now);
        store.fetcher.on_outcome(store.now, &mut store.log, outcome);
    }

    /// See [`Node::take_background`].
    #[must_use]
    pub fn take_background(&mut self) -> Option<BackgroundJob<D>> {
        (!self.is_deposed()).then(|| self.store.take_background(&mut self.replica))?
    }

    /// See [`Node::on_background`].
    pub fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<D>) {
        if self.is_deposed() {
            self.store.is_background_running = false;
        } else {
            self.store.on_background(now, &mut self.replica, outcome);
        }
    }

    /// Whether this is the result of [`Self::deposed`].
    #[must_use]
    pub const fn is_deposed(&self) -> bool {
        self.store.is_closing
    }

    /// Whether no job is in flight.
    #[must_use]
    pub const fn is_idle(&self) -> bool {
        !self.store.is_flushing
            && !self.store.is_background_running
            && !self.store.fetcher.is_running()
    }

    /// Whether the replica may be replaced: no snapshot or backup is reading it.
    #[must_use]
    pub fn is_state_free(&self) -> bool {
        !self.store.snapshots.is_taking()
            && matches!(self.store.backup, Backup::None | Backup::Refused(_))
    }

    /// The tables as of the applied entry; `None` without a complete state.
    #[must_use]
    pub fn tables(&self) -> Option<Tables<'_>> {
        let is_complete = self.store.entries.as_ref()?.is_complete() && !self.is_deposed();
        is_complete.then(|| self.tables.current())
    }

    /// The replica; `None` without a complete state.
    #[must_use]
    pub fn replica(&self) -> Option<&Replica> {
        self.tables().map(|_| &self.replica)
    }

    /// See [`Replica::digest`]. It reads every page and content.
    pub fn digest(&mut self) -> Option<ReplicaDigest> {
        self.store
            .entries
            .as_ref()
            .filter(|it| it.is_stable() && !self.is_deposed())?;
        let (log, pages) = (&mut self.store.log, self.store.pages.reader());
        let read_page = &mut |slot, into: &mut Vec<u8>| pages.read(slot, into).is_ok();
        (self.replica).digest(read_page, &mut |at, len| {
            Some(log.read(at, len).ok()?.to_vec())
        })
    }

    /// The statistics of the store and the replica's memory.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        let mut stats = NodeStats::of(&self.store);
        stats.memory_bytes +=
            self.replica.memory_bytes() + self.store.fetcher.memory_bytes() as u64;
        stats.memory_limit_bytes = self.config.memory_limit_bytes;
        stats
    }

    /// The follower's files.
    #[must_use]
    pub const fn store(&self) -> &Store<D> {
        &self.store
    }

    /// The follower's files, for backups and replication.
    pub const fn store_mut(&mut self) -> &mut Store<D> {
        &mut self.store
    }
}
