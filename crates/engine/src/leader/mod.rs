//! The leader: it decides on requests and timers, logs each decision, and applies it.
//!
//! Schedules, consumers, timers and everything else that only the leader needs is derived from the
//! replicated [`State`] in [`Engine::start`]. None of it is logged.

pub(crate) mod admin;
mod agenda;
pub(crate) mod atomic;
pub(crate) mod attach;
pub(crate) mod browse;
pub(crate) mod cleanup;
pub(crate) mod dead_letter;
pub(crate) mod delivery;
mod emptied;
pub(crate) mod groups;
pub(crate) mod inspect;
mod invariants;
pub(crate) mod kv;
pub(crate) mod manage;
pub(crate) mod monitor;
mod page_recovery;
pub(crate) mod pager;
pub(crate) mod paging;
mod paging_agenda;
pub(crate) mod policy;
pub(crate) mod pressure;
pub(crate) mod publish;
pub(crate) mod queue;
pub(crate) mod quota;
pub(crate) mod relocate;
pub(crate) mod routing;
pub(crate) mod script;
pub(crate) mod snapshot;
pub(crate) mod start;
pub(crate) mod throttle;
pub(crate) mod timers;
pub(crate) mod watch;

use self::admin::catalog::TakenVersions;
use self::agenda::Agenda;
use self::atomic::Atomic;
use self::attach::grace::Grace;
use self::cleanup::DeletedQueues;
use self::dead_letter::pending::DeadLettering;
use self::delivery::PassScratch;
use self::delivery::consumers::Consumers;
use self::monitor::Monitor;
use self::monitor::activity::Activity;
use self::paging::WRITES_MAX;
use self::policy::Policies;
use self::pressure::Pressure;
use self::publish::blocked::Blocked;
use self::publish::key_limits::KeyLimits;
use self::publish::message_ids::MessageIds;
use self::publish::store::StoreScratch;
use self::queue::Queue;
use self::quota::Quotas;
use self::routing::RouteScratch;
use self::script::Scripts;
use self::watch::Watches;
use crate::record::RecordWriter;
use crate::record::catalog::CatalogRecord;
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::Slot;
use crate::state::snapshot::SnapshotProgress;
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::throttle::registry::Throttles;
use crate::{
    ConnId, ConnRequest, DeliveryBatch, EngineConfig, Event, Journal, KvInput, Lsn, Millis, Output,
    QueueRequest, ReplyTo, Request, SubRequest, WatchRequest,
};
use tanda_model::ids::QueueIndex;

/// One shard of the broker, as its leader.
pub struct Engine {
    config: EngineConfig,
    state: State<Queue>,
    storage: Storage,

    // The rest is leader state.
    agenda: Agenda,
    consumers: Consumers,
    grace: Grace,
    groups: Box<groups::Groups>,
    blocked: Blocked,
    pressure: Pressure,
    watches: Watches,
    monitor: Monitor,
    throttles: Throttles,
    policies: Policies,
    quotas: Quotas,
    key_limits: KeyLimits,
    scripts: Scripts,
    dead_lettering: DeadLettering,
    deleted_queues: DeletedQueues,
    snapshot: Option<SnapshotProgress>,
    space: Space,
    ids: MessageIds,
    taken: TakenVersions,
    /// The log position after the newest record that changed a queue, an exchange or a binding.
    catalog_lsn: Lsn,
    /// Approximate memory of all queues, deleted ones included.
    queue_bytes: usize,
    /// The number of queue names generated so far.
    names_generated: u64,
    /// See [`Self::on_preparing`].
    is_preparing: bool,

    // Reusable buffers.
    record: Vec<u8>,
    store: StoreScratch,
    atomic: Atomic,
    routes: RouteScratch,
    pass: PassScratch,
}

/// What the node has reported about free disk space and memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    is_full: bool,
    /// Memory is the only reason for `is_full`.
    lacks_only_memory: bool,
    /// The cause that errors name.
    shortage: &'static str,
}

/// The context of one engine step.
pub(crate) struct Cx<'a> {
    pub(crate) now: Millis,
    pub(crate) journal: &'a mut dyn Journal,
    pub(crate) out: &'a mut Vec<Output>,
}

impl Cx<'_> {
    fn writer<'a>(&'a mut self, record: &'a mut Vec<u8>) -> RecordWriter<'a> {
        RecordWriter {
            now: self.now,
            journal: self.journal,
            record,
        }
    }

    pub(crate) fn emit(&mut self, conn: ConnId, after: Lsn, event: Event) {
        self.out.push(Output { conn, after, event });
    }
}

impl Engine {
    /// Takes one request. Answers go to `out`, each with the log position it waits for.
    pub fn handle(
        &mut self,
        now: Millis,
        journal: &mut dyn Journal,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        let cx = &mut Cx { now, journal, out };
        self.monitor.now = now;
        if self.config.has_groups && self.refuse_misdirected(cx, &request) {
            return;
        }
        match request {
            Request::Conn(conn, request) => match request {
                ConnRequest::Connect(limits) => self.consumers.connect(conn, limits, None),
                ConnRequest::Attach(attachment) => self.on_attach(cx, conn, &attachment),
                ConnRequest::Adopt(consumer) => self.restore_consumer(cx, conn, &consumer),
                ConnRequest::Detach => self.on_detach(cx, conn),
                ConnRequest::Disconnect => self.on_disconnect(cx, conn),
                ConnRequest::Drained(bytes) => self.on_drained(conn, bytes),
                ConnRequest::Pool(pool, change) => self.on_pool(conn, pool, change),
                ConnRequest::CancelWait(token) => self.on_cancel_wait(cx, ReplyTo { conn, token }),
                ConnRequest::GotUndelivered(batch) => self.on_got_undelivered(cx, conn, *batch),
            },
            Request::Queue(reply, request) => match request {
                QueueRequest::Publish(batch) => self.on_publish(cx, reply, &batch),
                QueueRequest::Settle(batch) => self.on_settle(cx, reply, &batch),
                QueueRequest::Get(spec) => self.on_get(cx, reply, &spec),
                QueueRequest::Transaction(publish, settle) => {
                    self.on_transaction(cx, reply, (&publish, &settle));
                }
            },
            Request::Sub(sub, request) => match request {
                SubRequest::Subscribe(spec) => self.on_subscribe(cx, sub, &spec),
                SubRequest::Grant(credit) => self.on_grant(sub, credit),
                SubRequest::Unsubscribe(held) => self.on_unsubscribe(cx, sub, held),
            },
            Request::Kv(reply, input) => match input {
                KvInput::Command(request) => self.on_kv(cx, reply, request),
                KvInput::Undelivered(vhost, answer) => {
                    self.on_kv_undelivered(cx, reply, vhost, *answer);
                }
            },
            Request::Watch(sub, request) => match request {
                WatchRequest::Start(spec) => self.on_watch(cx, sub, &spec),
                WatchRequest::Stop => self.watches.unwatch(&mut self.consumers, sub),
                WatchRequest::Drained(events) => self.watches.on_drained(sub, events),
            },
            Request::Admin { reply, request } => self.on_admin(cx, reply, request),
            Request::ScriptDone { job, outcome } => self.on_script_done(cx, *job, outcome),
        }
        self.routes.end_step();
        if !self.dead_lettering.is_costly {
            self.run_dead_letters(cx);
        }
        self.watches
            .end_orphaned(cx, &mut self.consumers, self.catalog_lsn);
        self.deliver_instant(cx);
        self.run_scripts(cx);
        self.apply_pending_policies(cx);
        self.write_clients(cx);
        self.run_paging(cx, WRITES_MAX);
        self.follow_pressure(cx);
    }

    /// Runs one bounded pass: due timers, slices of long operations, then deliveries. Returns true
    /// if more work is ready.
    #[must_use]
    pub fn run(&mut self, now: Millis, journal: &mut dyn Journal, out: &mut Vec<Output>) -> bool {
        let cx = &mut Cx { now, journal, out };
        self.monitor.now = now;
        self.routes.end_step();
        self.run_ack_timers(cx);
        self.run_timers(cx);
        self.run_grace(cx);
        self.run_kv(cx);
        self.run_throttles(cx);
        self.clean_up_deleted(cx);
        self.run_returns(cx);
        self.run_jobs(cx);
        self.run_policies(cx);
        self.run_dead_letters(cx);
        self.watches
            .end_orphaned(cx, &mut self.consumers, self.catalog_lsn);
        self.deliver_instant(cx);
        self.run_scripts(cx);
        self.run_waiters(now);
        self.deliver(cx);
        self.run_groups(cx);
        self.apply_pending_policies(cx);
        self.write_clients(cx);
        self.run_paging(cx, WRITES_MAX);
        self.follow_pressure(cx);
        self.agenda.has_work(now)
            || self.throttles.has_work(now)
            || self.state.keyspaces.has_work(now)
            || self.has_pending_dead_letters()
            || self.dead_lettering.is_costly
            || self.policies.has_work()
            || self.scripts.has_work()
            || !self.deleted_queues.is_empty()
    }

    /// When `run` must next be called if no request arrives.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Millis> {
        let kv = self.state.keyspaces.next_time();
        let (agenda, waiters) = (&self.agenda, self.consumers.budgets.waiters.next_deadline());
        let (throttles, grace) = (self.throttles.next_time(), self.grace.next_time());
        let times = [
            agenda.next_timer(),
            throttles,
            kv,
            waiters,
            grace,
            self.next_group_deadline(),
        ];
        times.into_iter().flatten().min()
    }

    /// Approximate memory used by queues and messages. Cheap.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        let config = self.state.catalog_bytes() + self.watches.memory_bytes();
        let records = self.record.capacity() + self.store.record.capacity();
        let scratch = records + self.atomic.memory_bytes();
        let throttles = self.throttles.memory_bytes() + self.policies.memory_bytes();
        let parts = self.queue_bytes + config + scratch + self.scripts.memory_bytes();
        (parts + throttles + self.routes.traffic.memory_bytes() + self.groups.memory_bytes()) as u64
    }

    /// Reverts a delivery that was never released because its subscription is ending or its content
    /// is unreadable. The messages are requeued without counting the attempt; credit and outbound
    /// budget are refunded. Call before handling the `Disconnect` or `Unsubscribe`.
    pub fn undelivered(
        &mut self,
        now: Millis,
        journal: &mut dyn Journal,
        conn: ConnId,
        batch: &DeliveryBatch,
    ) {
        let cx = &mut Cx {
            now,
            journal,
            out: &mut Vec::new(),
        };
        self.on_undelivered(cx, conn, batch);
    }

    /// Messages stored since startup, excluding moves between queues.
    #[must_use]
    pub const fn stored(&self) -> u64 {
        self.store.stored
    }

    /// Sets [`EngineConfig::cluster_version`].
    pub const fn set_cluster_version(&mut self, version: u16) {
        if self.config.cluster_version != version {
            self.throttles.migrate_from = Some(0);
        }
        self.config.cluster_version = version;
    }

    /// Sets [`EngineConfig::wall_offset`] from a measurement.
    pub const fn set_wall_offset(&mut self, measured: crate::WallOffset) {
        self.config.wall_offset = self.config.wall_offset.updated(measured);
    }

    /// While set, requests that need space are rejected with `Storage`; settlements still work.
    pub const fn set_storage_full(&mut self, full: bool) {
        self.space.is_full = full;
    }

    /// Marks memory as the only shortage, so that dead letters may still be moved.
    pub const fn set_lacks_only_memory(&mut self, only_memory: bool) {
        self.space.lacks_only_memory = only_memory;
    }

    /// Sets the cause reported in `Storage` errors, such as "the disk is full".
    pub const fn set_shortage(&mut self, cause: &'static str) {
        self.space.shortage = cause;
    }

    /// Frees the scratch buffers, which grow to the largest recent record.
    pub fn release_buffers(&mut self) {
        self.record = Vec::new();
        self.store.record = Vec::new();
        self.atomic.release_buffer();
    }

    /// Applies a decision about a message. The caller logs it, together with others of its kind.
    #[inline(always)]
    fn apply(&mut self, index: QueueIndex, change: MessageChange<'_>) -> Slot {
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments)
    }

    #[inline]
    fn change_lease(&mut self, index: QueueIndex, slot: Slot, change: LeaseChange) {
        self.apply(index, MessageChange::Lease(slot, change));
    }

    /// Logs and applies a change of the catalog. Returns the log position after its record.
    fn commit(&mut self, cx: &mut Cx<'_>, record: CatalogRecord) -> Lsn {
        let end = self.log(cx, &record);
        self.apply_catalog(record);
        end
    }

    fn log(&mut self, cx: &mut Cx<'_>, record: &CatalogRecord) -> Lsn {
        record.encode(&mut self.record, cx.now);
        self.append(cx)
    }

    fn apply_catalog(&mut self, record: CatalogRecord) {
        self.on_catalog_change(&record);
        self.state
            .apply(Change::Catalog(record), &mut self.storage.segments);
    }

    /// Appends the record under construction; returns the position after it.
    pub(crate) fn append(&self, cx: &mut Cx<'_>) -> Lsn {
        cx.journal.append(&self.record);
        cx.journal.end()
    }

    /// Call after changing a queue: sweeps it, arms its timer and schedules it for delivery.
    pub(crate) fn touch(&mut self, index: QueueIndex) {
        if self
            .state
            .queues
            .get(index)
            .is_some_and(|it| it.awaits_handover)
        {
            self.choose_active(index);
        }
        let queue = self.state.queues.at_mut(index);
        if !queue.placement().is_here() {
            return self.count_queue(index);
        }
        queue.sweep();
        if queue.awaits_empty && queue.messages() == 0 {
            self.policies.emptied.insert(queue.identity().id);
        }
        self.agenda.paging.note(index, queue);
        if queue.hooks.is_some() {
            self.list_for_scripts(index);
        }
        let queue = self.state.queues.at_mut(index);
        Activity::on_change(queue, self.monitor.now);
        if queue.messages() == 0 {
            self.agenda.emptied.on_empty(index, queue, self.monitor.now);
        }
        self.count_queue(index);
        self.agenda.schedule(index, self.state.queues.at_mut(index));
    }

    /// Updates the totals that include a queue.
    #[inline]
    fn count_queue(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        self.quotas.count_bytes(queue);
        self.consumers.budgets.leases.recount(queue);
        let memory = queue.memory_bytes();
        let before = core::mem::replace(&mut queue.memory_counted, memory);
        self.queue_bytes = self.queue_bytes.saturating_add(memory) - before;
        self.pressure.usage.recount(index, queue, before);
        queue.saves_memory = self.config.is_hot(memory, self.queue_bytes);
    }

    /// Checks internal consistency, for tests and the simulator.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        invariants::check(self);
    }
}
