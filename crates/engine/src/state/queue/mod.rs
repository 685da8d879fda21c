//! The replicated state of one queue: its configuration and its messages.

pub(crate) mod changes;
pub(crate) mod controls;
pub(crate) mod copies;
pub(crate) mod dedup;
pub(crate) mod entries;
pub(super) mod invariants;
pub(crate) mod job_batches;
pub(crate) mod keys;
pub(crate) mod ledger;
pub(crate) mod location;
pub(crate) mod mixed;
pub(super) mod moving;
pub(crate) mod own_settings;
pub(crate) mod reports;
pub(crate) mod schedules;
pub(crate) mod snapshot;
mod spilled;
mod timing;
pub(crate) mod tracker;
pub(crate) mod transient;
pub(crate) mod transit;
pub(crate) mod unclassified;
pub(crate) mod unready;

use std::sync::Arc;

use tanda_base::collections::{IncrementalMap, ShrinkIfSparse};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::NIL;
use tanda_model::manage::browse::Load;
use tanda_model::settings::{QueueDefinition, QueueSettings};
use tanda_model::{
    DeliveryDurability, EngineConfig, LeaseOwner, Ledger, Millis, PageSlot, ReplayError,
};

use self::controls::Controls;
use self::copies::Copies;
use self::dedup::Dedup;
use self::entries::{Column, Entries, Flags, Slot};
use self::job_batches::JobBatches;
use self::job_batches::table::JobBatchTable;
use self::keys::FairnessKeys;
use self::ledger::{LedgerChange, LedgerState};
use self::mixed::MixedPages;
use self::own_settings::OwnSettings;
use self::reports::table::ReportTable;
use self::schedules::{ScheduleChange, Schedules};
use self::snapshot::Generation;
use self::spilled::Spilled;
use self::timing::Timing;
use self::transient::TransientBodies;
use self::transit::Transit;
use self::unclassified::Unclassified;
use super::lazy::{Lazy, Seed, part};
use super::queues::UNNAMED;
use crate::record::clients::QueueClients;
use crate::record::control::{Control, ControlRecord};
use crate::record::job_batch::JobBatchNumber;
use crate::record::lease::LoggedLease;
use crate::record::lifetime::Lifetime;
use crate::record::queue::{Identity, Role};

/// A queue's average share of the tables by index, id and name, and the header of its name.
const CATALOG_BYTES: usize = 104;

part!(FairnessKeys, FairnessKeys::new);
part!(Dedup, Seed, |seed| Dedup::new(&seed.hasher()));
// No client chooses a slot, so this table needs no secret seed.
part!(IncrementalMap<Slot, Unclassified>, (), |()| IncrementalMap::new(Seed::default().hasher()));
part!(TransientBodies);
part!(Transit);
part!(MixedPages);
part!(Spilled, (), |()| Spilled::new());
part!(Column<Timing>, (), |()| Column::new());
part!(Column<[u8; 16]>, (), |()| Column::new());
part!(Column<Lifetime>, (), |()| Column::new());
part!(Column<u32>, (), |()| Column::new());

#[derive(Debug)]
pub(crate) struct QueueState {
    identity: Identity,
    own: Arc<OwnSettings>,
    /// Another queue had `own` first.
    pub(super) shares_settings: bool,
    /// A policy or a pending update makes the leader log the leases, and its snapshots keep them.
    pub(crate) is_committed_by_leader: bool,
    next_position: u64,
    clients: Option<Box<QueueClients>>,
    /// [`tanda_model::EngineConfig::is_replicated`]
    is_replicated: bool,
    pub(crate) controls: Option<Box<Controls>>,
    pub(crate) schedules: Option<Box<Schedules>>,
    pub(crate) job_batches: Option<Box<JobBatches>>,
    /// Covers the dead-letter queue too.
    pub(crate) reports: Option<Box<ReportTable>>,
    pub(crate) entries: Entries,
    pub(crate) keys: Lazy<FairnessKeys>,
    pub(crate) mixed: Lazy<MixedPages>,
    /// Covers the dead-letter queue too.
    pub(crate) dedup: Lazy<Dedup>,
    pub(crate) transit: Lazy<Transit>,
    pub(crate) transient: Lazy<TransientBodies>,
    timings: Lazy<Column<Timing>>,
    /// Hashes of ordering keys, as bytes: a `u128` would double the column by its alignment.
    groups: Lazy<Column<[u8; 16]>>,
    expiries: Lazy<Column<Lifetime>>,
    body_lens: Lazy<Column<u32>>,
    spilled: Lazy<Spilled>,
    /// A dead letter has an entry only while it is being redriven.
    unclassified: Lazy<IncrementalMap<Slot, Unclassified>>,
    /// The content bytes of all messages.
    bytes: u64,
    ledger: LedgerState,
    pub(in crate::state) generation: Generation,
    pub(crate) copies: Lazy<Copies>,
}

impl QueueState {
    pub(super) fn new(
        identity: Identity,
        own: Arc<OwnSettings>,
        next_position: u64,
        engine: &EngineConfig,
        generation: &Generation,
    ) -> Self {
        let seed = Seed::of(&engine.hasher());
        Self {
            identity,
            own,
            shares_settings: false,
            is_committed_by_leader: false,
            next_position,
            clients: None,
            is_replicated: engine.is_replicated,
            controls: None,
            schedules: None,
            job_batches: None,
            reports: None,
            entries: Entries::default(),
            keys: Lazy::new(seed),
            mixed: Lazy::default(),
            dedup: Lazy::new(seed),
            transit: Lazy::default(),
            transient: Lazy::default(),
            timings: Lazy::default(),
            groups: Lazy::default(),
            expiries: Lazy::default(),
            body_lens: Lazy::default(),
            spilled: Lazy::default(),
            unclassified: Lazy::default(),
            bytes: 0,
            ledger: LedgerState::default(),
            generation: generation.clone(),
            copies: Lazy::default(),
        }
    }

    pub(crate) const fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(crate) fn definition(&self) -> &QueueDefinition {
        &self.own.definition
    }

    /// The settings without policies.
    pub(crate) fn own_settings(&self) -> &QueueSettings {
        &self.own.resolved
    }

    pub(crate) fn clients(&self) -> QueueClients {
        self.clients.as_deref().cloned().unwrap_or_default()
    }

    pub(crate) fn placement(&self) -> QueuePlacement {
        self.clients
            .as_ref()
            .map_or_else(QueuePlacement::default, |it| it.home)
    }

    /// Whether lists show the queue. During a move, two groups may.
    pub(crate) fn is_listed(&self) -> bool {
        let placement = self.placement();
        placement.is_here() || placement.is_frozen() && placement != QueuePlacement::Copying
    }

    /// Call before a frozen queue is scheduled: clears the links of an earlier schedule.
    pub(crate) fn reset_for_schedule(&mut self) {
        if self.is_dead_letter() {
            // An image has these fields even if its message has no tries.
            self.unclassified.free_if(|_| true);
        }
        for slot in self
            .entries
            .live_slots(0, self.entries.slots())
            .collect::<Vec<_>>()
        {
            self.entries.set_location(slot, entries::Location::New);
            self.entries.set_group(slot, NIL);
            self.entries.set_next(slot, NIL);
        }
    }

    /// The control of a fairness key, or without one that of the queue.
    #[inline]
    pub(crate) fn control(&self, key: Option<&str>) -> Control {
        self.controls
            .as_ref()
            .map(|it| it.get(key))
            .unwrap_or_default()
    }

    pub(super) fn set_control(&mut self, record: ControlRecord) {
        if let Some(it) = self.copies.tracker_mut() {
            it.controls.insert(record.key.clone());
        }
        self.controls.get_or_insert_default().apply(record);
        self.controls
            .take_if(|it| it.pause.is_none() && it.keys.is_empty());
    }

    #[inline(never)]
    pub(super) fn change_schedule(&mut self, name: &str, change: ScheduleChange) {
        self.preserve_schedule(name);
        if let Some(tracker) = self.copies.tracker_mut()
            && !matches!(change, ScheduleChange::Refused(_))
        {
            tracker.schedules.insert(name.into());
        }
        let all = self.schedules.get_or_insert_default();
        all.apply(name, change, self.generation.is_odd());
        self.schedules.take_if(|it| it.len() == 0);
    }

    pub(crate) fn job_batches(&self) -> &JobBatchTable {
        static EMPTY: JobBatchTable = JobBatchTable::EMPTY;
        self.job_batches.as_ref().map_or(&EMPTY, |it| &it.table)
    }

    /// The job batch of a message.
    #[inline]
    pub(crate) fn job_batch_of(&self, slot: Slot) -> Option<JobBatchNumber> {
        self.job_batches.as_ref()?.members.get(slot).copied()
    }

    /// The fairness key of a message.
    #[inline]
    pub(crate) fn key_of(&self, slot: Slot) -> &str {
        &self.keys.at(self.entries.at(slot).lane).name
    }

    /// The weight by which a lane is served.
    #[inline]
    pub(crate) fn weight_of(&self, lane: u32) -> u32 {
        let key = self.keys.at(lane);
        self.control(Some(&key.name)).weight.unwrap_or(key.weight)
    }

    pub(super) fn control_records(&self) -> impl Iterator<Item = ControlRecord> {
        self.controls
            .iter()
            .flat_map(|it| it.records(self.identity.id))
    }

    pub(super) fn set_clients(&mut self, clients: Option<Box<QueueClients>>) {
        self.clients = clients;
    }

    /// Whether every change of a lease is logged under this configuration. A cluster logs them all,
    /// because the next leader needs them.
    #[inline]
    pub(crate) fn logs_leases(&self, settings: &QueueSettings) -> bool {
        settings.durability == DeliveryDurability::Committed || self.is_replicated
    }

    pub(crate) const fn next_position(&self) -> u64 {
        self.next_position
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) const fn is_dead_letter(&self) -> bool {
        matches!(self.identity.role, Role::DeadLetter { .. })
    }

    /// False until replay has read the queue's own record.
    pub(crate) fn is_named(&self) -> bool {
        !self.identity.name.starts_with(UNNAMED)
    }

    /// Whether the queue and its messages are gone after a restart.
    pub(crate) fn is_transient(&self) -> bool {
        !self.own.definition.durable
    }

    /// The number of messages, in memory and in pages.
    pub(crate) fn messages(&self) -> u64 {
        u64::from(self.entries.len()) + self.paged()
    }

    pub(crate) fn ledger(&self) -> &Ledger {
        self.ledger.current()
    }

    #[inline(always)]
    pub(super) fn count(&mut self, change: LedgerChange) {
        self.ledger.apply(change, &self.generation);
    }

    pub(super) fn replace_ledger(&mut self, recorded: &Ledger) {
        self.ledger
            .replace(recorded, self.messages(), &self.generation);
    }

    /// The ledger as it was when the running snapshot began.
    pub(super) fn take_preserved_ledger(&mut self) -> Option<Box<Ledger>> {
        self.ledger.take_preserved(&self.generation)
    }

    /// The number of messages in pages.
    pub(crate) fn paged(&self) -> u64 {
        self.keys.paged() + self.mixed.messages()
    }

    /// The slots of all pages in the page file.
    pub(crate) fn page_slots(&self) -> impl Iterator<Item = PageSlot> {
        let of_lanes = self.keys.pages().map(|(_, page)| page);
        of_lanes.chain(self.mixed.after(0)).map(|page| page.slot)
    }

    /// Whether a message is transient and in the log.
    #[inline]
    pub(crate) fn is_spilled(&self, slot: Slot) -> bool {
        self.spilled.slots.get(slot).is_some()
    }

    /// The transient messages that are in the log, with their content bytes.
    pub(crate) fn spilled(&self) -> Load {
        self.spilled.total
    }

    /// Whether a message is gone after a restart.
    pub(crate) fn is_transient_message(&self, slot: Slot) -> bool {
        self.entries.at(slot).flags.has(Flags::TRANSIENT) || self.is_spilled(slot)
    }

    /// The position by which records name a message; `None` if it is only in memory.
    pub(crate) fn logged_position(&self, slot: Slot) -> Option<u64> {
        let entry = self.entries.at(slot);
        (!entry.flags.has(Flags::TRANSIENT)).then_some(entry.position)
    }

    pub(crate) fn due(&self, slot: Slot) -> Option<Millis> {
        self.timings.get(slot)?.due()
    }

    pub(crate) fn logged_lease(&self, slot: Slot) -> Option<LoggedLease> {
        self.timings.get(slot)?.lease()
    }

    pub(crate) fn lease_owner(&self, slot: Slot) -> Option<LeaseOwner> {
        self.logged_lease(slot)?.owner
    }

    pub(crate) fn has_consumer_delay(&self, slot: Slot) -> bool {
        matches!(self.timings.get(slot), Some(Timing::ConsumerDelay(_)))
    }

    /// The hash of a message's ordering key.
    pub(crate) fn group(&self, slot: Slot) -> Option<u128> {
        self.groups.get(slot).copied().map(u128::from_ne_bytes)
    }

    /// The message's own expiry time, and the time from which the queue's TTL counts.
    pub(crate) fn own_expiry(&self, slot: Slot) -> Option<Lifetime> {
        self.expiries.get(slot).copied()
    }

    /// The length of a message's body, in a queue with a limit on bytes.
    pub(crate) fn body_len(&self, slot: Slot) -> Option<u32> {
        self.body_lens.get(slot).copied()
    }

    pub(crate) fn unclassified(&self, slot: Slot) -> Unclassified {
        self.unclassified.get(&slot).cloned().unwrap_or_default()
    }

    /// The slots of unclassified messages whose failed attempts are known.
    pub(crate) fn tried_slots(&self) -> impl Iterator<Item = Slot> {
        self.unclassified.iter().map(|(slot, _)| *slot)
    }

    /// Allocated memory that holds no message or key at the moment.
    pub(crate) fn spare_bytes(&self) -> usize {
        let used = self.entries.len() as usize * size_of::<entries::Entry>();
        self.entries.bytes().saturating_sub(used) + self.dedup.spare_bytes()
    }

    /// Approximate memory outside of the struct itself, with the bodies of transient messages.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.own.memory_bytes(self.shares_settings)
            + CATALOG_BYTES
            + self.ledger.memory_bytes()
            + self.job_batches.as_ref().map_or(0, |it| it.memory_bytes())
            + self.reports.as_ref().map_or(0, |it| it.memory_bytes())
            + self.schedules.as_deref().map_or(0, Schedules::memory_bytes)
            + self.controls.as_deref().map_or(0, Controls::memory_bytes)
            + self.copies.tracker_bytes()
            + self.identity.name.len()
            + self.entries.bytes()
            + (self.entries.unready.as_ref()).map_or(0, |it| it.memory_bytes())
            + self.keys.bytes_with(FairnessKeys::memory_bytes)
            + self.mixed.bytes_with(MixedPages::memory_bytes)
            + self.spilled.bytes_with(|it| it.slots.memory_bytes())
            + self.dedup.bytes_with(Dedup::memory_bytes)
            + self.transit.bytes_with(Transit::memory_bytes)
            + self.transient.bytes_with(TransientBodies::memory_bytes)
            + self.timings.bytes_with(Column::memory_bytes)
            + self.groups.bytes_with(Column::memory_bytes)
            + self.expiries.bytes_with(Column::memory_bytes)
            + self.body_lens.bytes_with(Column::memory_bytes)
            + self.unclassified.bytes_with(IncrementalMap::memory_bytes)
    }

    /// Whether the tables by slot keep a reserve from an earlier batch.
    #[inline]
    pub(crate) fn is_sparse(&self) -> bool {
        self.entries.is_sparse() || self.timings.is_sparse()
    }

    /// Frees the unused parts of a queue that has no messages.
    pub(crate) fn trim(&mut self) {
        if self.entries.len() == 0 {
            self.entries = Entries::default();
        }
        self.keys.free_if(|it| it.len() == 0);
        self.mixed.free_if(|it| it.messages() == 0);
        self.spilled.free_if(|it| it.total.messages == 0);
        self.dedup.free_if(Dedup::is_unused);
        self.job_batches.take_if(|it| it.is_unused());
        if let Some(it) = self.job_batches.as_mut().filter(|it| it.members.is_empty()) {
            it.members = Column::new();
        }
        self.transient.free_if(|it| it.len() == 0);
        self.timings.free_if(Column::is_empty);
        self.groups.free_if(Column::is_empty);
        self.expiries.free_if(Column::is_empty);
        self.body_lens.free_if(Column::is_empty);
        self.unclassified.free_if(IncrementalMap::is_empty);
        self.copies.free_if(Copies::is_unused);
    }

    pub(super) fn describe(&mut self, identity: Identity, own: Arc<OwnSettings>, next: u64) {
        self.identity = identity;
        self.own = own;
        self.next_position = self.next_position.max(next);
    }

    pub(super) fn end_replay(&mut self) -> Result<(), ReplayError> {
        if !self.is_named() {
            let (id, messages) = (self.identity.id, self.messages());
            let problem =
                format!("the log has {messages} messages of queue {id} but not the queue");
            return Err(ReplayError { problem });
        }
        let mut pairs = self.keys.pages().zip(self.keys.pages().skip(1));
        if let Some((_, (_, page))) = pairs.find(|(a, b)| a.0 == b.0 && a.1.last >= b.1.first) {
            let problem = format!("page {} overlaps another one of its lane", page.id);
            return Err(ReplayError { problem });
        }
        drop(pairs);
        if self.is_dead_letter() {
            // A crash interrupted a redrive.
            self.unclassified.free_if(|_| true);
        }
        Ok(())
    }
}

impl ShrinkIfSparse for QueueState {
    fn shrink_if_sparse(&mut self) {
        self.entries.shrink_if_sparse();
        self.timings.shrink_if_sparse();
        self.groups.shrink_if_sparse();
        self.expiries.shrink_if_sparse();
        self.body_lens.shrink_if_sparse();
        self.spilled.shrink_if_sparse();
        if let Some(it) = &mut self.job_batches {
            it.members.shrink_if_sparse();
        }
    }
}
