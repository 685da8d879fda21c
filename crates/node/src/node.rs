//! The node: one engine and its log.

use std::collections::{BTreeMap, VecDeque};

use tanda_engine::{
    ConnId, ConnRequest, DeliveryBatch, Engine, Event, Lsn, Millis, Output, PublishBatch,
    QueueEvent, ReplayError, Replica, Request, SubId, SubRequest,
};
use tanda_wal::{Disk, FlushJob, FlushOutcome, Log};

use crate::background::CopyWork;
use crate::backup::Backup;
use crate::buffers::Buffers;
use crate::delivery_journal::DeliveryJournal;
use crate::effects::{EffectQueue, failed_answer, is_ordered};
use crate::keys::PublishedTables;
use crate::log_journal::LogJournal;
use crate::memory::MemoryWatch;
use crate::pages::PageFile;
use crate::reclaim::{Rates, Reclaim};
use crate::reject::storage_failed;
use crate::returns::Unreadable;
use crate::shared_bodies::SharedBodies;
use crate::snapshot::Snapshots;
use crate::snapshot::reserve::SnapshotReserve;
use crate::stats::Counters;
use crate::upkeep::Upkeep;

/// One shard of the broker: an engine, its log and the effects that wait for the log.
///
/// The caller loops: [`Self::handle`] incoming requests, [`Self::run`] until it returns `false` or
/// its time slice ends, pass the job of [`Self::take_flush`] to the sync thread, send the events of
/// [`Self::drain_released`], then wait for a request, a flush outcome or [`Self::next_deadline`].
///
/// Time is monotonic: a `now` below the previous one is treated as the previous one.
pub struct Node<D: Disk> {
    pub(crate) engine: Engine,
    pub(crate) log: Log<D>,
    pub(crate) effects: EffectQueue,
    /// The engine's outputs of the current call; empty between calls.
    outputs: Vec<Output>,
    /// Released events that the caller has not drained yet.
    pub(crate) released: Vec<(ConnId, Event)>,
    /// Payloads being returned to the engine; empty between calls.
    pub(crate) undelivered: Vec<crate::effects::Undelivered>,
    /// Leased messages whose content could not be read, in order of `due_at`.
    pub(crate) unreadable: VecDeque<Unreadable>,
    pub(crate) shared_bodies: SharedBodies,
    pub(crate) buffers: Buffers,
    pub(crate) upkeep: Upkeep,
    pub(crate) counters: Counters,
    /// The newest time seen.
    pub(crate) now: Millis,
    clock_floor: Millis,
    /// The caller reported low disk space.
    pub(crate) is_disk_low: bool,
    failed: Option<String>,
    /// The requests waiting in the engine were notified of the node's failure.
    notified_waiting: bool,
    pub(crate) pages: PageFile<D>,
    pub(crate) delivery_journal: DeliveryJournal<D>,
    pub(crate) snapshots: Snapshots<D>,
    pub(crate) snapshot_reserve: SnapshotReserve<D>,
    pub(crate) reclaim: Reclaim<D>,
    pub(crate) tables: PublishedTables,
    /// Contents that are to be copied in the background.
    pub(crate) copy: Option<CopyWork<D>>,
    pub(crate) is_background_running: bool,
    pub(crate) backup: Backup,
    pub(crate) log_id: u128,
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
    pub(crate) memory: MemoryWatch,
}

/// The result of recovery.
pub(crate) struct Recovered<D: Disk> {
    pub(crate) replica: Replica,
    pub(crate) log: Log<D>,
    pub(crate) pages: PageFile<D>,
    pub(crate) delivery_journal: DeliveryJournal<D>,
    pub(crate) snapshots: Snapshots<D>,
    pub(crate) snapshot_reserve: SnapshotReserve<D>,
    pub(crate) log_id: u128,
    pub(crate) memory_limit: u64,
    pub(crate) rates: Rates,
}

impl<D: Disk> Node<D> {
    /// Ends recovery.
    pub(crate) fn start(recovered: Recovered<D>, now: Millis) -> Result<Self, ReplayError> {
        let Recovered {
            replica,
            mut log,
            mut pages,
            mut delivery_journal,
            snapshots,
            snapshot_reserve,
            log_id,
            memory_limit,
            rates,
        } = recovered;
        // Start after the newest recorded time, so that message IDs keep increasing and no message
        // appears to be enqueued in the future.
        let newest = replica.newest_time();
        let now = if newest > Millis(0) {
            now.max(newest.after_ms(1))
        } else {
            now
        };
        let upkeep = Upkeep::new(now, end_of(&log));
        let mut failed = None;
        let journal = &mut LogJournal {
            log: &mut log,
            refused: &mut failed,
            pages: &mut pages,
            delivery_journal: &mut delivery_journal,
        };
        let mut node = Self {
            engine: Engine::start(replica, now, journal)?,
            log,
            effects: EffectQueue::new(),
            outputs: Vec::new(),
            released: Vec::new(),
            undelivered: Vec::new(),
            unreadable: VecDeque::new(),
            shared_bodies: SharedBodies::default(),
            buffers: Buffers::default(),
            upkeep,
            counters: Counters::default(),
            now,
            clock_floor: now,
            is_disk_low: false,
            failed,
            notified_waiting: false,
            pages,
            delivery_journal,
            snapshots,
            snapshot_reserve,
            reclaim: Reclaim::new(now, rates),
            tables: PublishedTables::default(),
            copy: None,
            is_background_running: false,
            backup: Backup::None,
            log_id,
            slices: Vec::new(),
            unreferenced: Vec::new(),
            emptied: BTreeMap::new(),
            sweep_once_durable: Some(Lsn::ZERO),
            seen_start: Lsn::ZERO,
            memory: MemoryWatch::new(memory_limit),
        };
        node.publish_recovered_tables();
        // Does what follows every call of the engine.
        node.with_engine(|_, _, _| ());
        node.delivery_journal.keep_until(end_of(&node.log));
        node.note_room();
        Ok(node)
    }

    /// The time at which the engine started. The caller's clock must not start before it. It is
    /// ahead of the caller's time if the log was written under a clock that was ahead.
    #[must_use]
    pub const fn clock_floor(&self) -> Millis {
        self.clock_floor
    }

    /// Signals that requests come from startup, not from clients; see [`Engine::on_preparing`].
    pub const fn on_preparing(&mut self) {
        self.engine.on_preparing();
    }

    /// Clients can reach the node from now on: see [`Engine::on_serving`].
    pub fn on_serving(&mut self, now: Millis) {
        self.advance(now);
        self.engine.on_serving(self.now);
    }

    /// Handles one request. Its response is released once its records are durable.
    pub fn handle(&mut self, now: Millis, request: Request) {
        self.advance(now);
        if self.failed.is_some() {
            self.released.extend(storage_failed(&request));
            return;
        }
        if let Request::Conn(conn, ConnRequest::Disconnect) = &request {
            self.return_of_conn(*conn);
        } else if let Request::Sub(sub, SubRequest::Unsubscribe(_)) = &request {
            self.return_of_sub(*sub);
        }
        let now = self.now;
        self.with_room_for(request.weight_bytes(), |engine, journal, out| {
            engine.handle(now, journal, request, out);
        });
    }

    /// See [`Engine::items_within`].
    #[must_use]
    pub fn items_within(
        &mut self,
        batch: &PublishBatch,
        items: &[tanda_engine::PublishItem],
        steps_max: usize,
    ) -> usize {
        self.engine.items_within(batch, items, steps_max)
    }

    /// See [`Engine::has_dead_letter_reports`].
    #[must_use]
    pub fn has_dead_letter_reports(&self) -> bool {
        self.engine.has_dead_letter_reports()
    }

    /// See [`Engine::take_dead_letter_reports`].
    #[must_use]
    pub fn take_dead_letter_reports(&mut self) -> tanda_engine::DeadLetterReports {
        self.engine.take_dead_letter_reports()
    }

    /// See [`Engine::routing_steps`].
    #[must_use]
    pub const fn routing_steps(&self) -> u64 {
        self.engine.routing_steps()
    }

    /// Runs one bounded pass of timers, sliced work, deliveries and log maintenance. Returns `true`
    /// if it should be called again at once. Call it after requests, after [`Self::on_flushed`] and
    /// at [`Self::next_deadline`]; then call [`Self::take_flush`].
    #[must_use]
    pub fn run(&mut self, now: Millis) -> bool {
        self.advance(now);
        self.watch_backup();
        if self.failed.is_some() {
            return false;
        }
        self.return_unreadable();
        let now = self.now;
        // Dead letters are stored in this pass.
        let more = self.with_room_for(0, |engine, journal, out| engine.run(now, journal, out));
        self.maintain_log();
        let reclaim = self.reclaim_deadline().is_some_and(|at| at <= self.now);
        let more = more || reclaim || self.snapshots.wants_slice();
        more && self.failed.is_none()
    }

    /// Returns the next flush job, or `None` if there is nothing to write or the previous job has
    /// not returned through [`Self::on_flushed`].
    #[must_use]
    pub fn take_flush(&mut self) -> Option<FlushJob<D>> {
        // Each flush takes at least a block. If acks used up the reserve, the snapshot that frees
        // it could never finish, so they wait for the snapshot and then share a batch.
        let (proven, durable) = (self.log.proven(), self.durable());
        if self.log.is_nearly_exhausted() && self.snapshots.proceeds_without_log(proven, durable) {
            return None;
        }
        self.log.take_flush()
    }

    /// Applies the outcome of a flush and releases the effects that waited for it.
    pub fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        self.advance(now);
        if let Err(poisoned) = self.log.on_flushed(outcome) {
            self.failed.get_or_insert_with(|| poisoned.to_string());
            self.discard_waiting();
            return;
        }
        let durable = self.durable();
        self.tables.on_durable(durable);
        while let Some((conn, event)) = self.effects.pop(durable) {
            self.release(conn, event);
        }
        self.note_start();
        self.sweep_segments();
        self.note_room();
    }

    /// Appends all released events to `out`, in sending order. The deliveries, `Subscribed` and
    /// `SubscriptionEnded` events of a connection keep the engine's order; responses may overtake
    /// them.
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
        if self.failed.is_some() {
            return None;
        }
        let unreadable = self.unreadable.front().map(|u| u.due_at);
        [
            self.engine.next_deadline(),
            self.upkeep.next_deadline(),
            self.reclaim_deadline(),
            self.snapshot_deadline(),
            self.backup.next_deadline(),
            self.memory_deadline(),
            unreadable,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Approximate bytes waiting for the disk. Above its limit, the caller stops accepting requests
    /// until a flush completes.
    #[must_use]
    pub fn backlog_bytes(&self) -> usize {
        self.log.pending_bytes() + self.log.in_flight_bytes() + self.effects.bytes()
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
        self.failed.as_deref()
    }

    /// Checks the internal invariants, for tests and the simulator.
    ///
    /// # Panics
    /// If one is violated, which is a bug.
    pub fn assert_invariants(&self) {
        self.log.assert_invariants();
        self.effects.assert_invariants();
        if self.failed.is_none() {
            self.engine.assert_invariants();
        }
        assert!(self.outputs.is_empty(), "outputs outside of a call");
        assert!(self.undelivered.is_empty(), "returns outside of a call");
        let waits = self.effects.len() > 0;
        assert!(
            !waits || self.durable() < end_of(&self.log),
            "{} effects wait for a log that is durable up to its end",
            self.effects.len()
        );
    }

    pub(crate) fn advance(&mut self, now: Millis) {
        self.now = self.now.max(now);
    }

    /// Like [`Self::with_engine`], but the engine rejects new data unless the log has space for
    /// `bytes` more.
    fn with_room_for<R>(
        &mut self,
        bytes: usize,
        call: impl FnOnce(&mut Engine, &mut LogJournal<'_, D>, &mut Vec<Output>) -> R,
    ) -> R {
        if self.is_refusing() || self.log.has_room_for(bytes) {
            return self.with_engine(call);
        }
        self.engine.set_storage_full(true);
        let result = self.with_engine(call);
        self.note_refusal();
        result
    }

    /// Calls the engine, then releases or queues its outputs.
    pub(crate) fn with_engine<R>(
        &mut self,
        call: impl FnOnce(&mut Engine, &mut LogJournal<'_, D>, &mut Vec<Output>) -> R,
    ) -> R {
        let mut refused = None;
        let mut journal = LogJournal {
            log: &mut self.log,
            refused: &mut refused,
            pages: &mut self.pages,
            delivery_journal: &mut self.delivery_journal,
        };
        let result = call(&mut self.engine, &mut journal, &mut self.outputs);
        if let Some(reason) = refused {
            self.failed.get_or_insert(reason);
        }
        if self.failed.is_some() {
            self.discard_waiting();
            return result;
        }
        let durable = self.durable();
        let end = end_of(&self.log);
        self.tables.take_from(&mut self.engine, end, durable);
        let mut outputs = core::mem::take(&mut self.outputs);
        let unjournaled = self.delivery_journal.write(durable, end);
        for mut output in outputs.drain(..) {
            if is_ordered(&output.event) {
                output.after = output.after.max(unjournaled);
            }
            if let Some((conn, event)) = self.effects.offer(output, durable) {
                self.release(conn, event);
            }
        }
        self.outputs = outputs;
        self.upkeep.note_end(self.now, end_of(&self.log));
        result
    }

    /// Releases an event whose log position is durable.
    fn release(&mut self, conn: ConnId, mut event: Event) {
        if let Event::Queue(token, QueueEvent::Delivery(batch)) = &mut event {
            let sub = SubId {
                conn,
                token: *token,
            };
            self.fill(sub, batch);
            if batch.items.is_empty() {
                return;
            }
            self.note_released(batch);
        } else if let Event::Queue(token, QueueEvent::Got(result)) = &mut event
            && let Ok(got) = result
            && let Some(batch) = &mut got.batch
        {
            let sub = SubId {
                conn,
                token: *token,
            };
            self.fill(sub, batch);
            self.note_released(batch);
            if batch.items.is_empty() {
                got.batch = None;
            }
        }
        self.counters.released_events += 1;
        self.released.push((conn, event));
    }

    fn note_released(&mut self, batch: &mut DeliveryBatch) {
        if batch.throttled {
            self.engine.released(self.now, batch);
        }
        self.counters.released_messages += batch.items.len() as u64;
    }

    /// Fails all waiting requests after a log failure: the engine is ahead of the disk, and nothing
    /// more will become durable.
    #[cold]
    fn discard_waiting(&mut self) {
        self.effects.fail(&mut self.released);
        for output in self.outputs.drain(..) {
            self.released
                .extend(failed_answer(output.conn, &output.event));
        }
        self.unreadable.clear();
        if !core::mem::replace(&mut self.notified_waiting, true) {
            let waiting = self.engine.waiting_replies();
            self.released.extend(waiting.map(|reply| {
                let token = reply.token;
                (reply.conn, Event::StorageFailed { token })
            }));
        }
    }

    pub(crate) fn durable(&self) -> Lsn {
        self.log.durable()
    }
}

pub(crate) fn end_of<D: Disk>(log: &Log<D>) -> Lsn {
    log.end()
}
