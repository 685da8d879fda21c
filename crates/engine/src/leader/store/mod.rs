//! The queues with their log, and what must follow every change of a queue: accounting and
//! scheduling.

pub(crate) mod access;
pub(crate) mod accounting;
pub(crate) mod atomic;
pub(crate) mod dedup_keys;
pub(crate) mod guard;
pub(crate) mod job_batches;
pub(crate) mod lane_weight;
pub(crate) mod lease_budget;
pub(crate) mod lease_log;
pub(crate) mod ledgers;
pub(crate) mod lookup;
pub(crate) mod messages;
pub(crate) mod recorder;
pub(crate) mod reports;
pub(crate) mod route_changes;
pub(crate) mod schedules;
pub(crate) mod shared_changes;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Counter;
use tanda_model::{ConfigScope, DeadLetterReports, EngineConfig, Lsn, MessageId, Millis, VhostId};

use self::accounting::Accounting;
use self::atomic::{Atomic, AtomicBudget, AtomicStep};
use self::guard::{ChangedQueues, QueueGuard};
use self::lease_budget::{LeaseBudget, limit_bytes};
use self::reports::ReportLog;
use self::route_changes::RouteChanges;
use self::shared_changes::SharedChanges;
use crate::leader::agenda::Agenda;
use crate::leader::context::{Cx, Space};
use crate::leader::history::Histories;
use crate::leader::inspect::activity::Activity;
use crate::leader::metrics::Metrics;
use crate::leader::paging::PagingPass;
use crate::leader::paging::pager::Pager;
use crate::leader::paging::reads::{PageReads, ReadWait};
use crate::leader::policy::lease::PolicyLease;
use crate::leader::pressure::Pressure;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::overhead::Overheads;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::tenants::TenantGate;
use crate::leader::quota::Quotas;
use crate::record::atomic::{absolute, is_relative};
use crate::record::catalog::CatalogRecord;
use crate::record::control::{Control, ControlRecord};
use crate::record::queue::QueueRecord;
use crate::record::relay::RelayRecord;
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::{NIL, Slot};
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::storage::fetches::Waiter;

/// Target size of a record, so that a large batch is split.
pub(crate) const RECORD_BYTES: usize = 1 << 20;

/// A redrive or removal at the lowest rate takes one step in a second.
const OPERATION_STEP_MS: u64 = 2_000;

/// The replicated state, and the counters and schedules that are derived from it. Every handler
/// changes queues through this type.
pub(crate) struct QueueStore {
    config: EngineConfig,
    state: State<Queue>,
    storage: Storage,
    agenda: Agenda,
    changed: ChangedQueues,

    // Accounting.
    metrics: Metrics,
    overheads: Overheads,
    histories: Histories,
    quotas: Quotas,
    pressure: Pressure,
    leases: LeaseBudget,
    space: Space,
    dead_letter_reports: DeadLetterReports,
    /// Approximate memory of all queues, deleted ones included.
    queue_bytes: usize,
    /// The number of messages logged so far.
    stored: u64,

    /// The log position after the newest record that changed a queue, an exchange or a binding.
    catalog_lsn: Lsn,
    route_changes: RouteChanges,
    shared: SharedChanges,
    policy_lease: PolicyLease,

    // Buffers for records.
    record: Vec<u8>,
    atomic: Atomic,
    positions: Vec<u64>,
}

impl QueueStore {
    pub(crate) fn new(
        cx: &Cx<'_>,
        config: EngineConfig,
        state: State<Queue>,
        storage: Storage,
    ) -> Self {
        Self {
            agenda: Agenda::new(&config),
            changed: ChangedQueues::default(),
            metrics: Metrics::new(cx.now, config.hasher()),
            histories: Histories::new(limit_bytes(&config), config.hasher()),
            quotas: Quotas::new(state.quotas()),
            pressure: Pressure::new(config.memory_limit_bytes),
            overheads: Overheads::default(),
            leases: LeaseBudget::new(limit_bytes(&config), config.unacked_message_bytes),
            space: Space {
                is_full: false,
                lacks_only_memory: false,
                shortage: "storage or memory is full",
            },
            dead_letter_reports: DeadLetterReports::default(),
            queue_bytes: 0,
            stored: 0,
            catalog_lsn: cx.journal.end(),
            route_changes: RouteChanges::default(),
            shared: SharedChanges::default(),
            policy_lease: PolicyLease::default(),
            record: Vec::new(),
            atomic: Atomic::default(),
            positions: Vec::new(),
            config,
            state,
            storage,
        }
    }

    /// Applies a decision about a message. The caller logs it, together with others of its kind.
    #[inline(always)]
    pub(crate) fn apply(&mut self, index: QueueIndex, change: MessageChange<'_>) -> Slot {
        self.changed.insert(index);
        self.state
            .apply(Change::Message(index, change), &mut self.storage.segments)
    }

    #[inline]
    pub(crate) fn change_lease(&mut self, index: QueueIndex, slot: Slot, change: LeaseChange) {
        if self.queue(index).reports.is_some() {
            ReportLog::new(self, index).on_lease(slot, change);
        }
        self.apply(index, MessageChange::Lease(slot, change));
    }

    /// The runtime configuration of a virtual host; `None` stands for `fila.vhost`.
    pub(crate) fn config_scope(&self, vhost: Option<VhostId>) -> ConfigScope {
        let fila = self.state.topology.find_vhost(&self.config.fila_vhost);
        vhost
            .filter(|_| vhost != fila)
            .map_or(ConfigScope::Default, ConfigScope::Vhost)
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

    /// Updates the counters that follow the catalog, before `record` is applied.
    fn on_catalog_change(&mut self, record: &CatalogRecord) {
        self.quotas.on_catalog_change(record, &self.state.topology);
        if self.config.has_groups && !self.is_data_group() {
            self.shared.on_catalog_change(record);
        }
        match record {
            CatalogRecord::Queue(queue) => {
                if self.state.queues.index_of(queue.id).is_none() {
                    self.route_changes.add(queue.id);
                }
            }
            CatalogRecord::Parameter(_) | CatalogRecord::QueueDeleted { .. } => {
                self.route_changes.on_other_change()
            }
            CatalogRecord::Topology(record) => self.route_changes.on_topology(record),
            CatalogRecord::Config(_)
            | CatalogRecord::Shard { .. }
            | CatalogRecord::ApiKey(_)
            | CatalogRecord::Control(_)
            | CatalogRecord::Orphan(_)
            | CatalogRecord::User(_) => {}
        }
    }

    /// Appends the record under construction; returns the position after it.
    pub(crate) fn append(&self, cx: &mut Cx<'_>) -> Lsn {
        cx.journal.append(&self.record);
        cx.journal.end()
    }

    /// Like `Reconfigurer::put_queue`, without applying policies.
    pub(crate) fn write_queue(&mut self, cx: &mut Cx<'_>, record: QueueRecord) -> QueueIndex {
        let id = record.id;
        let is_new = self.state.queues.index_of(id).is_none();
        let end = self.commit(cx, CatalogRecord::Queue(Box::new(record)));
        let index = self.state.queues.index_or_placeholder(id);
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        for index in both.into_iter().flatten() {
            self.changed.insert(index);
        }
        for index in both.into_iter().flatten().filter(|_| is_new) {
            let queue = self.state.queues.at_mut(index);
            self.metrics.on_created(queue);
            self.quotas.add_queue(queue, &self.state.topology);
        }
        // A single node loses a transient queue only together with the client's connection.
        if !self.state.queues.at(index).is_transient() || self.config.is_replicated {
            self.catalog_lsn = end;
            for index in both.into_iter().flatten() {
                self.state.queues.at_mut(index).last_lsn = end;
            }
        }
        index
    }

    /// See [`QueueGuard::nested`].
    #[inline(always)]
    pub(crate) fn changing(&mut self, index: QueueIndex) -> QueueGuard<'_, Self> {
        QueueGuard::nested(self, index)
    }

    /// Sweeps and counts a queue, arms its timer and schedules it. Only a guard calls this.
    fn do_bookkeeping(&mut self, index: QueueIndex) {
        let Some(queue) = self.state.queues.get_mut(index) else {
            return;
        };
        if queue.consumers.awaits_handover() && queue.leases.len() == 0 {
            self.agenda.handovers.insert(queue.identity().id);
        }
        if !queue.placement().is_here() {
            return Accounting::new(self).count_queue(index);
        }
        TenantGate(queue).on_change(self.metrics.now, &self.config);
        queue.sweep();
        queue.follow_work(self.metrics.now);
        let may_reorder = queue.awaits_empty && queue.messages() == 0;
        let wait = ReadWait::of(&self.storage.fetches, index, queue, self.metrics.now);
        self.agenda.paging.note(index, queue, &self.config, wait);
        self.agenda.list_for_scripts(index, queue);
        if queue.job_batches.is_some() {
            self.agenda.job_batches.on_change(queue, self.metrics.now);
        }
        if queue.reports.is_some() || self.agenda.reports.counts(queue) {
            (self.agenda.reports).on_change(queue, self.metrics.now, &self.config);
        }
        if may_reorder {
            self.note_emptied(index);
        }
        let queue = self.state.queues.at_mut(index);
        Activity::on_change(queue, self.metrics.now);
        self.agenda
            .emptied
            .on_change(index, queue, self.metrics.now);
        Accounting::new(self).count_queue(index);
        self.agenda
            .schedule(index, self.state.queues.at_mut(index), wait);
    }

    #[inline]
    pub(crate) fn read_wait(&self, index: QueueIndex) -> ReadWait {
        let (fetches, now) = (&self.storage.fetches, self.metrics.now);
        let queue = self.state.queues.get(index);
        queue.map_or(ReadWait::None, |it| ReadWait::of(fetches, index, it, now))
    }

    /// Whether the agenda has work that waits neither for a time nor for a read.
    pub(crate) fn has_work(&self, now: Millis) -> bool {
        let mut instant = self.agenda.instant.iter();
        self.agenda.has_work(now)
            || self.storage.fetches.has_work()
            || instant.any(|(index, _)| self.read_wait(*index) != ReadWait::All)
    }

    /// Logs and applies a pause or an override.
    pub(crate) fn set_control(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        key: Option<&str>,
        control: Control,
    ) {
        let resumes = self.queue(index).control(key).pause.is_some() && control.pause.is_none();
        let record = ControlRecord {
            queue: self.queue(index).identity().id,
            key: key.map(Box::from),
            control,
        };
        let end = self.commit(cx, CatalogRecord::Control(record));
        let (hasher, mut store) = (self.config.hasher(), self.changing(index));
        let queue = store.queue_mut(index);
        // No delivery may show a resume that a crash can undo.
        queue.wait_for(end);
        if resumes {
            Activity::on_resume(queue, cx.now, key);
        }
        TenantGate(queue).follow_changes(key, hasher);
    }

    /// Logs and applies a change of a queue's receipts or redrives.
    pub(crate) fn commit_relay(&mut self, cx: &mut Cx<'_>, index: QueueIndex, record: RelayRecord) {
        let id = self.queue(index).identity().id;
        record.encode(&mut self.record, id, cx.now);
        self.append(cx);
        self.apply(index, MessageChange::Relay(&record));
        Accounting::new(self).count_queue(index);
    }

    /// Resets the queue's `x-expires` timer.
    pub(crate) fn note_use(&mut self, index: QueueIndex, now: Millis) {
        self.changing(index).queue_mut(index).used_at = now;
    }

    /// Keeps a queue from expiring between the steps of a redrive or a removal.
    pub(crate) fn note_operation_step(&mut self, index: QueueIndex, now: Millis) {
        self.note_use_until(index, now.after_ms(OPERATION_STEP_MS));
    }

    /// Postpones `x-expires`. The timer fires early and is armed again.
    pub(crate) fn note_use_until(&mut self, index: QueueIndex, until: Millis) {
        // A dead-letter queue expires with its source.
        let queue = self.queue_mut(self.state.queues.source_of(index).unwrap_or(index));
        queue.used_at = queue.used_at.max(until);
    }

    /// Call when a queue's subscriptions, or its exclusive or active consumer, have changed.
    pub(crate) fn note_clients(&mut self, index: QueueIndex) {
        if self.config.is_replicated {
            let id = self.state.queues.at(index).identity().id;
            self.agenda.changed_clients.insert(id);
        }
    }

    /// Schedules a pending change of the ordering, if the queue's partner is empty too.
    fn note_emptied(&mut self, index: QueueIndex) {
        let source = self.state.queues.dedup_owner(index);
        if self
            .lookup()
            .with_dead_letters(source)
            .all(|it| self.queue(it).messages() == 0)
        {
            let id = self.queue(source).identity().id;
            self.agenda.policies.emptied.insert(id);
        }
    }

    #[inline]
    pub(crate) fn count(&mut self, index: QueueIndex, counter: Counter, count: usize) {
        let queue = self.state.queues.at_mut(index);
        self.metrics.count(queue, counter, count);
    }

    /// The id of the earlier message with this deduplication key.
    pub(crate) fn remembered(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        dedup: Option<u128>,
    ) -> Option<MessageId> {
        let (index, key) = self.state.queues.dedup_entry(index, dedup?);
        let queue = self.queue_mut(index);
        let window_ms = queue.settings().dedup_window_ms;
        queue.state.key_holder(key).or_else(|| {
            // More than a publish adds, so that expiry keeps up with any rate.
            (queue.state.dedup.allocated_mut()?).expire(window_ms, cx.now, 2);
            queue.dedup.find_unexpired(key, window_ms, cx.now)
        })
    }

    pub(crate) const fn atomic_budget(&self) -> AtomicBudget {
        AtomicBudget::new(&self.config)
    }

    /// Loads the pages that ordering groups wait for, and writes about `most` pages. The caller
    /// must have finished the open `Stored` record, because a page holds log addresses.
    #[inline]
    pub(crate) fn run_paging(&mut self, cx: &mut Cx<'_>, most: u32) {
        let mut pass = PagingPass::new(most, self.agenda.paging.take_earned(self.stored));
        while self.agenda.paging.has_work() {
            let (state, storage) = (&mut self.state, &mut self.storage);
            let pager = Pager::new(&self.config, state, storage, &mut self.record, NIL);
            let Some(index) = pass.next(cx, pager, &mut self.agenda.paging) else {
                break;
            };
            drop(self.changing(index));
        }
    }

    /// Loads the page with the next message of a lane. False if the queue must wait for it.
    pub(crate) fn load_page(&mut self, cx: &mut Cx<'_>, index: QueueIndex, lane: u32) -> bool {
        let reads = &mut PageReads::new(Waiter::Queue(index));
        self.pager(index).load_next(cx, lane, Subset::All, reads)
    }

    pub(crate) const fn begin_step(&mut self, now: Millis) {
        self.metrics.now = now;
    }

    pub(crate) fn advance_catalog_lsn(&mut self, end: Lsn) {
        self.catalog_lsn = self.catalog_lsn.max(end);
    }

    pub(crate) fn on_logged(&mut self, messages: u32) {
        self.stored += u64::from(messages);
    }

    /// The source of a dead-letter queue holds the deduplication keys of both.
    #[inline]
    pub(crate) fn on_dedup_keys_changed(&mut self, index: QueueIndex) {
        if let Some(source) = self.state.queues.source_of(index) {
            drop(self.changing(source));
        }
    }

    /// See [`Agenda::scan_later`].
    pub(crate) fn scan_later(&mut self, index: QueueIndex) {
        self.agenda.scan_later(self.state.queues.at_mut(index));
    }

    /// Call when a script's results have made messages ready.
    pub(crate) fn check_overflow_later(&mut self, index: QueueIndex) {
        let queue = self.queue(index);
        if queue.settings().always_checks_overflow && queue.limits().is_over(0, 0) {
            self.scan_later(index);
        }
    }

    /// Sets the log address of a content. In an atomic step, the address may be relative.
    #[inline(always)]
    pub(crate) fn locate(&mut self, index: QueueIndex, slot: Slot, at: Lsn) {
        let queue = &mut self.state.queues.at_mut(index).state;
        if is_relative(at) {
            queue.locate_relative(slot, at);
            self.atomic.note_placed(index, slot);
        } else {
            queue.locate(slot, at, &mut self.storage.segments);
        }
    }

    /// Logs an atomic step, and makes its queues wait for the record. Returns the outer context.
    pub(crate) fn commit_atomic<'a>(&mut self, step: AtomicStep<'a>) -> Cx<'a> {
        let (cx, base) = self.atomic.end(step);
        let end = cx.journal.end();
        for (index, slot) in self.atomic.placed.drain(..) {
            let queue = &mut self.state.queues.at_mut(index).state;
            let at = absolute(queue.entries.at(slot).at, base.unwrap_or(Lsn::ZERO));
            queue.locate(slot, at, &mut self.storage.segments);
        }
        let mut touched = core::mem::take(&mut self.atomic.touched);
        for index in touched.drain(..) {
            self.changing(index).queue_mut(index).wait_for(end);
        }
        self.atomic.touched = touched;
        // A step that wrote no record has nothing to wait for.
        for index in self.atomic.stored_in.iter().filter(|_| base.is_some()) {
            self.state.queues.at_mut(*index).wait_for(end);
        }
        cx
    }

    pub(crate) fn release_buffers(&mut self) {
        self.record = Vec::new();
        self.atomic.release_buffer();
    }
}
