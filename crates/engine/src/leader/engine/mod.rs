//! Passes each request and timer to the handler that is responsible for it, and each handler's
//! result to the next one.

pub(crate) mod admin;
#[cfg(test)]
mod atomic_tests;
#[cfg(test)]
mod dead_letter_tests;
mod invariants;
mod snapshot;
mod start;
mod timers;

use tanda_model::ids::QueueIndex;

use crate::leader::agenda::Agenda;
use crate::leader::attach::grace::Grace;
use crate::leader::catalog::TakenVersions;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::consumers::turn::PassScratch;
use crate::leader::context::{Cx, Space};
use crate::leader::dead_letter::pending::DeadLettering;
use crate::leader::enqueue::blocked::Blocked;
use crate::leader::enqueue::key_limits::KeyLimits;
use crate::leader::enqueue::message_ids::MessageIds;
use crate::leader::enqueue::writer::StoreScratch;
use crate::leader::groups;
use crate::leader::metrics::Monitor;
use crate::leader::paging::WRITES_MAX;
use crate::leader::policy::Policies;
use crate::leader::pressure::Pressure;
use crate::leader::queue::Queue;
use crate::leader::queue::activity::Activity;
use crate::leader::quota::Quotas;
use crate::leader::routing::RouteScratch;
use crate::leader::script::Scripts;
use crate::leader::store::atomic::Atomic;
use crate::leader::watch::Watches;
use crate::record::catalog::CatalogRecord;
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::Slot;
use crate::state::snapshot::SnapshotProgress;
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::throttle::registry::Throttles;
use crate::{
    ConnId, ConnRequest, DeliveryBatch, EngineConfig, Journal, KvInput, Lsn, Millis, Output,
    QueueRequest, ReplyTo, Request, SubRequest, WatchRequest,
};

/// One shard of the broker, as its leader.
pub struct Engine {
    pub(crate) config: EngineConfig,
    pub(crate) state: State<Queue>,
    pub(crate) storage: Storage,

    // The rest is leader state.
    pub(crate) agenda: Agenda,
    pub(crate) consumers: Consumers,
    pub(crate) grace: Grace,
    pub(crate) groups: Box<groups::Groups>,
    pub(crate) blocked: Blocked,
    pub(crate) pressure: Pressure,
    pub(crate) watches: Watches,
    pub(crate) monitor: Monitor,
    pub(crate) throttles: Throttles,
    pub(crate) policies: Policies,
    pub(crate) quotas: Quotas,
    pub(crate) key_limits: KeyLimits,
    pub(crate) scripts: Scripts,
    pub(crate) dead_lettering: DeadLettering,
    pub(crate) deleted_queues: DeletedQueues,
    snapshot: Option<SnapshotProgress>,
    pub(crate) space: Space,
    pub(crate) ids: MessageIds,
    pub(crate) taken: TakenVersions,
    /// The log position after the newest record that changed a queue, an exchange or a binding.
    pub(crate) catalog_lsn: Lsn,
    /// Approximate memory of all queues, deleted ones included.
    pub(crate) queue_bytes: usize,
    /// The number of queue names generated so far.
    pub(crate) names_generated: u64,
    /// See [`Self::on_preparing`].
    pub(crate) is_preparing: bool,

    // Reusable buffers.
    pub(crate) record: Vec<u8>,
    pub(crate) store: StoreScratch,
    pub(crate) atomic: Atomic,
    pub(crate) routes: RouteScratch,
    pub(crate) pass: PassScratch,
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
    pub(crate) fn apply(&mut self, index: QueueIndex, change: MessageChange<'_>) -> Slot {
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments)
    }

    #[inline]
    pub(crate) fn change_lease(&mut self, index: QueueIndex, slot: Slot, change: LeaseChange) {
        self.apply(index, MessageChange::Lease(slot, change));
    }

    /// Logs and applies a change of the catalog. Returns the log position after its record.
    pub(crate) fn commit(&mut self, cx: &mut Cx<'_>, record: CatalogRecord) -> Lsn {
        let end = self.log(cx, &record);
        self.apply_catalog(record);
        end
    }

    pub(crate) fn log(&mut self, cx: &mut Cx<'_>, record: &CatalogRecord) -> Lsn {
        record.encode(&mut self.record, cx.now);
        self.append(cx)
    }

    pub(crate) fn apply_catalog(&mut self, record: CatalogRecord) {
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
