//! The node: one engine and its log.

use std::collections::VecDeque;

use tanda_engine::{Engine, Journal, Replica};
use tanda_model::{
    ConnId, ConnRequest, Event, Millis, Output, PublishBatch, Request, SubRequest, WallOffset,
};
use tanda_wal::{Disk, FlushJob, FlushOutcome};

use crate::buffers::Buffers;
use crate::delivery::{batch_of, logged_contents};
use crate::early::EarlyDeliveries;
use crate::effects::{EffectQueue, Floors, failed_answer, needs_barrier};
use crate::held::HeldOutputs;
use crate::keys::PublishedTables;
use crate::late::LateDeliveries;
use crate::log_journal::LogJournal;
use crate::memory::MemoryWatch;
use crate::reject::storage_failed;
use crate::release::Releaser;
use crate::returns::Withheld;
use crate::scripts::HeldScripts;
use crate::start::{StartError, start_engine};
use crate::stats::Counters;
use crate::{BackgroundJob, BackgroundOutcome, FetchOutcome, Store};

/// One shard of the broker: an engine, its log and the effects that wait for the log.
///
/// The caller loops: [`Self::handle`] incoming requests, [`Self::run`] until it returns `false` or
/// its time slice ends, pass the job of [`Self::take_flush`] to the sync thread, send the events of
/// [`Self::drain_released`], then wait for a request, a flush outcome or [`Self::next_deadline`].
///
/// In a cluster the node is the leader, and its effects also wait for [`Self::on_committed`].
///
/// Time is monotonic: a `now` below the previous one is treated as the previous one.
pub struct Node<D: Disk> {
    pub(crate) engine: Engine,
    pub(crate) store: Store<D>,
    pub(crate) effects: EffectQueue,
    pub(crate) held: HeldOutputs,
    early: EarlyDeliveries,
    late: LateDeliveries,
    pub(crate) held_scripts: HeldScripts,
    /// The engine's outputs of the current call; empty between calls.
    outputs: Vec<Output>,
    /// Released events that the caller has not drained yet.
    pub(crate) released: Vec<(ConnId, Event)>,
    /// Payloads being returned to the engine; empty between calls.
    pub(crate) undelivered: Vec<crate::effects::Undelivered>,
    /// Deliveries that will not be sent, in order of `due_at`.
    pub(crate) withheld: VecDeque<Withheld>,
    pub(crate) buffers: Buffers,
    pub(crate) counters: Counters,
    clock_floor: Millis,
    /// The requests waiting in the engine were notified of the node's failure.
    notified_waiting: bool,
    pub(crate) are_followers_full: bool,
    pub(crate) tables: PublishedTables,
    pub(crate) memory: MemoryWatch,
}

impl<D: Disk> Node<D> {
    /// Makes a replica that has applied the whole log the leader.
    pub(crate) fn start(
        mut store: Store<D>,
        replica: Replica,
        memory_limit_bytes: u64,
    ) -> Result<Self, StartError> {
        let mut node = Self {
            engine: start_engine(&mut store, replica)?,
            effects: EffectQueue::new(),
            outputs: Vec::new(),
            released: Vec::new(),
            undelivered: Vec::new(),
            withheld: VecDeque::new(),
            held: HeldOutputs::default(),
            early: EarlyDeliveries::default(),
            late: LateDeliveries::default(),
            held_scripts: HeldScripts::default(),
            buffers: Buffers::default(),
            counters: Counters::default(),
            clock_floor: store.now,
            notified_waiting: false,
            are_followers_full: false,
            tables: PublishedTables::default(),
            memory: MemoryWatch::new(memory_limit_bytes),
            store,
        };
        node.publish_recovered_tables();
        // Does what follows every call of the engine.
        node.with_engine(|_, _, _| ());
        node.store.delivery_journal.keep_until(node.store.end());
        node.store.note_room();
        node.note_refusal();
        Ok(node)
    }

    /// The node's files.
    #[must_use]
    pub const fn store(&self) -> &Store<D> {
        &self.store
    }

    /// The node's files, for backups and replication.
    pub const fn store_mut(&mut self) -> &mut Store<D> {
        &mut self.store
    }

    /// See `Status::is_rebalancing`.
    #[must_use]
    pub fn is_rebalancing(&self) -> bool {
        self.engine.status().is_rebalancing(self.store.engine_now())
    }

    /// See `Status::is_suspended`.
    #[must_use]
    pub fn is_suspended(&mut self, now: Millis) -> bool {
        self.store.advance(now);
        self.engine.status().is_suspended(self.store.engine_now())
    }

    /// Sets [`tanda_model::EngineConfig::cluster_version`].
    pub fn set_cluster_version(&mut self, version: u16) {
        self.engine.conditions().set_cluster_version(version);
    }

    /// Reports how far the wall clock is ahead of the caller's clock.
    pub fn set_wall_offset(&mut self, offset: WallOffset) {
        let offset_ms = offset.0.saturating_sub(self.store.engine_offset_ms);
        self.engine
            .conditions()
            .set_wall_offset(WallOffset(offset_ms));
    }

    /// See [`Engine::set_groups`].
    pub fn set_groups(&mut self, hints: Vec<tanda_model::GroupHint>, may_balance: bool) {
        self.engine
            .set_groups(self.store.engine_now(), hints, may_balance);
    }

    /// The engine, whose state includes changes that are not durable yet.
    #[must_use]
    pub const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The time at which the engine started. The caller's clock must not start before it. It is
    /// ahead of the caller's time if the log was written under a clock that was ahead.
    #[must_use]
    pub const fn clock_floor(&self) -> Millis {
        self.clock_floor
    }

    /// Signals that requests come from startup, not from clients; see `Conditions::on_preparing`.
    pub const fn on_preparing(&mut self) {
        self.engine.conditions().on_preparing();
    }

    /// Clients can reach the node from now on: see `Conditions::on_serving`.
    pub fn on_serving(&mut self, now: Millis) {
        self.store.advance(now);
        self.engine.conditions().on_serving(self.store.engine_now());
    }

    /// Handles one request. Its response is released once its records are durable.
    pub fn handle(&mut self, now: Millis, request: Request) {
        self.store.advance(now);
        if self.store.failed.is_some() {
            self.released.extend(storage_failed(&request));
            return;
        }
        if let Request::Conn(conn, ConnRequest::Disconnect | ConnRequest::Detach) = &request {
            self.return_of_conn(*conn);
        } else if let Request::Sub(sub, SubRequest::Unsubscribe(unacked)) = &request {
            self.return_of_sub(*sub, *unacked);
        }
        let now = self.store.engine_now();
        self.with_room_for(request.weight_bytes(), |engine, journal, out| {
            engine.handle(now, journal, request, out);
        });
    }

    /// See [`Engine::items_within`].
    #[must_use]
    pub fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[tanda_model::PublishItem],
        steps_max: usize,
    ) -> usize {
        self.engine.items_within(batch, items, steps_max)
    }

    /// See `Conditions::flush_ledgers`.
    pub fn flush_ledgers(&mut self) {
        self.engine.conditions().flush_ledgers();
    }

    /// See `Status::has_dead_letter_reports`.
    #[must_use]
    pub fn has_dead_letter_reports(&self) -> bool {
        self.engine.status().has_dead_letter_reports()
    }

    /// See `Pickup::take_dead_letter_reports`.
    #[must_use]
    pub fn take_dead_letter_reports(&mut self) -> tanda_model::DeadLetterReports {
        self.engine.pickup().take_dead_letter_reports()
    }

    /// See `Status::routing_steps`.
    #[must_use]
    pub fn routing_steps(&self) -> u64 {
        self.engine.status().routing_steps()
    }

    /// Runs one bounded pass of timers, sliced work, deliveries and log maintenance. Returns `true`
    /// if it should be called again at once. Call it after requests, after [`Self::on_flushed`] and
    /// at [`Self::next_deadline`]; then call [`Self::take_flush`].
    #[must_use]
    pub fn run(&mut self, now: Millis) -> bool {
        self.store.advance(now);
        self.store.watch_backup();
        if self.store.failed.is_some() {
            return false;
        }
        self.return_withheld();
        self.releaser().resume_early();
        let now = self.store.engine_now();
        let events = self.effects.iter().chain(self.held.iter().map(|it| it.1));
        let withheld = self.withheld.iter().map(|it| &it.batch);
        let unsent = events.filter_map(batch_of).chain(withheld);
        self.late.report_all(now, &mut self.engine, unsent);
        // Dead letters are stored in this pass.
        let more = self.with_room_for(0, |engine, journal, out| engine.run(now, journal, out));
        self.store.maintain_log(&mut self.engine);
        if self.held.is_empty() {
            self.sweep_segments();
        }
        self.watch_memory();
        (more || self.store.has_work()) && self.store.failed.is_none()
    }

    /// See [`Store::take_flush`]. Pass the job's outcome to [`Self::on_flushed`].
    #[must_use]
    pub fn take_flush(&mut self) -> Option<FlushJob<D>> {
        self.store.take_flush()
    }

    /// Applies the outcome of a flush and releases the effects that waited for it.
    pub fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        self.store.on_flushed(now, outcome);
        if self.store.failed.is_some() {
            return self.discard_waiting();
        }
        self.release_settled();
        self.store.note_start();
        self.sweep_segments();
        self.store.note_room();
        self.note_refusal();
    }

    /// Durable effects may need an unused segment, so all but paused ones must be released first.
    fn sweep_segments(&mut self) {
        let paused = self.effects.iter().take_while(|_| self.effects.is_paused());
        let events = self.held.iter().map(|(_, event)| event).chain(paused);
        let held = (events.filter_map(batch_of))
            .flat_map(logged_contents)
            .chain(self.held_scripts.contents());
        self.store
            .sweep_segments(&mut self.engine, held.map(|(at, _)| at));
    }

    /// Applies the outcome of [`Store::take_fetch`], and releases the deliveries that waited for
    /// it. Call [`Self::run`] afterwards.
    pub fn on_fetched(&mut self, now: Millis, outcome: FetchOutcome) {
        let store = &mut self.store;
        store.advance(now);
        let woken = store.fetcher.on_outcome(store.now, &mut store.log, outcome);
        if woken.has_engine {
            self.engine.conditions().on_fetched();
        }
        for claimant in woken.claimants {
            match claimant.conn {
                Some(conn) => self.releaser().resume(conn, claimant.queue),
                None => self.held_scripts.wake(claimant),
            }
        }
    }

    /// In a cluster, reports the newest entries that are committed and that this node has synced.
    /// Releases the effects that waited for them.
    pub fn on_committed(&mut self, now: Millis, commit: u64, synced: u64) {
        self.store.advance(now);
        if let Some(entries) = &mut self.store.entries {
            entries.on_committed(commit);
            entries.on_applied(synced);
        }
        // The last step of a handover waits for these deliveries, and does not call `run`.
        self.releaser().resume_early();
        self.release_settled();
    }

    /// While paused, outputs wait as if the log had stopped committing.
    pub fn pause_outputs(&mut self, now: Millis, is_paused: bool) {
        self.store.advance(now);
        self.effects.set_paused(is_paused, self.store.settled());
        self.release_settled();
    }

    fn release_settled(&mut self) {
        let settled = self.store.settled();
        self.tables.on_durable(settled);
        while let Some((conn, event)) = self.effects.pop(settled) {
            self.releaser().release_or_hold(conn, event);
        }
    }

    /// Whether any output waits for the log.
    #[must_use]
    pub fn has_waiting_outputs(&self) -> bool {
        self.effects.len() > 0
    }

    /// Whether every output so far has been released and drained.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.effects.len() == 0 && self.held.is_empty() && self.released.is_empty()
    }

    /// Returns the next background job. Run it on any thread and pass the outcome to
    /// [`Self::on_background`]. At most one job is in flight.
    #[must_use]
    pub fn take_background(&mut self) -> Option<BackgroundJob<D>> {
        self.store.take_background(&mut self.engine)
    }

    /// Applies the outcome of a background job.
    pub fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<D>) {
        self.store.on_background(now, &mut self.engine, outcome);
    }

    /// Appends all released events to `out`, in sending order. The deliveries, `Subscribed` and
    /// `SubscriptionEnded` events of a connection keep the engine's order, except for deliveries
    /// from different queues. Responses may overtake them.
    pub fn drain_released(&mut self, out: &mut Vec<(ConnId, Event)>) {
        if out.is_empty() {
            // Swapping reuses both allocations.
            core::mem::swap(out, &mut self.released);
        } else {
            out.append(&mut self.released);
        }
    }

    /// When [`Self::run`] must be called even if no request arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        if self.store.failed.is_some() {
            return None;
        }
        let withheld = self.withheld.front().map(|u| u.due_at);
        let offset_ms = self.store.engine_offset_ms.saturating_neg();
        let engine = self.engine.next_deadline();
        let engine = engine.map(|at| Millis(at.0.saturating_add_signed(offset_ms)));
        let deadlines = [
            engine,
            self.store.next_deadline(),
            self.memory_deadline(),
            withheld,
            self.early.next_time(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Approximate bytes waiting for the disk. Above its limit, the caller stops accepting requests
    /// until a flush completes.
    #[must_use]
    pub fn backlog_bytes(&self) -> usize {
        self.store.undurable_bytes() + self.effects.bytes()
    }

    /// The number of failed content reads.
    #[must_use]
    pub const fn read_errors(&self) -> u64 {
        self.counters.read_errors
    }

    /// The last read error.
    #[must_use]
    pub fn last_read_error(&self) -> Option<&str> {
        self.counters.last_read_error.as_deref()
    }

    /// The log error that stopped the node, if any. Nothing is confirmed until the node is
    /// reopened.
    #[must_use]
    pub fn failed(&self) -> Option<&str> {
        self.store.failed()
    }

    /// Checks the internal invariants, for tests and the simulator.
    ///
    /// # Panics
    /// If one is violated, which is a bug.
    pub fn assert_invariants(&self) {
        self.store.log.assert_invariants();
        self.effects.assert_invariants();
        if self.store.failed.is_none() {
            self.engine.assert_invariants();
        }
        assert!(self.outputs.is_empty(), "outputs outside of a call");
        assert!(self.undelivered.is_empty(), "returns outside of a call");
        let waits = self.effects.len() > 0;
        if self.store.fetcher.has_claims() {
            let is_holding = !self.held.is_empty() || !self.held_scripts.is_empty();
            assert!(
                waits || is_holding || self.failed().is_some(),
                "a claim has no claimant"
            );
        } else if self.early.next_time().is_none() {
            assert!(self.held.is_empty(), "outputs are held without a read");
        }
        assert!(
            !waits || self.effects.is_paused() || self.store.settled() < self.store.end(),
            "{} effects wait for a log that is durable up to its end",
            self.effects.len()
        );
    }

    /// Like [`Self::with_engine`], but the engine rejects new data unless the log has space for
    /// `bytes` more.
    fn with_room_for<R>(
        &mut self,
        bytes: usize,
        call: impl FnOnce(&mut Engine, &mut LogJournal<'_, D>, &mut Vec<Output>) -> R,
    ) -> R {
        if self.is_refusing() || self.store.log.has_room_for(bytes) {
            return self.with_engine(call);
        }
        self.engine.conditions().set_storage_full(true);
        let result = self.with_engine(call);
        self.note_refusal();
        result
    }

    /// Calls the engine, then releases or queues its outputs.
    pub(crate) fn with_engine<R>(
        &mut self,
        call: impl FnOnce(&mut Engine, &mut LogJournal<'_, D>, &mut Vec<Output>) -> R,
    ) -> R {
        let mut journal = self.store.journal();
        let result = call(&mut self.engine, &mut journal, &mut self.outputs);
        // An entry that commits after a decision proves that this node still led at that time.
        if let Some(entries) = &journal.entries
            && entries.unproposed().next().is_none()
            && self.outputs.iter().any(|it| needs_barrier(&it.event))
        {
            journal.append(&[]);
        }
        if self.store.failed.is_some() {
            self.discard_waiting();
            return result;
        }
        let (settled, end) = (self.store.settled(), self.store.end());
        self.tables.take_from(&mut self.engine, end, settled);
        let floors = Floors::after_step(&mut self.store, settled, end);
        let mut outputs = core::mem::take(&mut self.outputs);
        for mut output in outputs.drain(..) {
            output.after = floors.position_of(&output);
            if let Some(batch) = batch_of(&output.event).filter(|_| output.after > settled) {
                // The reads overlap the sync.
                self.store.claim_contents(output.conn, batch);
            }
            if let Some((conn, event)) = self.effects.offer(output, settled) {
                self.releaser().release_or_hold(conn, event);
            }
        }
        self.outputs = outputs;
        self.store.upkeep.note_end(self.store.now, end);
        result
    }

    pub(crate) const fn releaser(&mut self) -> Releaser<'_, D> {
        Releaser {
            engine: &mut self.engine,
            store: &mut self.store,
            held: &mut self.held,
            early: &mut self.early,
            released: &mut self.released,
            withheld: &mut self.withheld,
            counters: &mut self.counters,
        }
    }

    /// Fails all waiting requests after a log failure: the engine is ahead of the disk, and nothing
    /// more will become durable.
    #[cold]
    fn discard_waiting(&mut self) {
        for (conn, event) in core::mem::take(&mut self.held).iter() {
            self.released.extend(failed_answer(conn, event));
        }
        self.store.fetcher.drop_claims();
        self.effects.fail(&mut self.released);
        for output in self.outputs.drain(..) {
            self.released
                .extend(failed_answer(output.conn, &output.event));
        }
        self.withheld.clear();
        if !core::mem::replace(&mut self.notified_waiting, true) {
            let waiting = self.engine.waiting_replies();
            self.released.extend(waiting.map(|reply| {
                let token = reply.token;
                (reply.conn, Event::StorageFailed { token })
            }));
        }
    }
}
