//! A replica: the replicated state, built only by applying the records of a log.
//!
//! A salvaged log can lack records. Replay therefore skips positions that it does not know, and
//! keeps messages whose queue is described later. A queue still unnamed at the end is damage.

pub(crate) mod describe;
pub(crate) mod digest;
pub(crate) mod expand;
mod follow;
pub(crate) mod indexed_queue;
pub(crate) mod key_repair;
pub(crate) mod merge;
pub(crate) mod messages;
mod needed_pages;
pub(crate) mod page_planner;
pub(crate) mod pages;
mod reports;
pub(crate) mod salvage;

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::ids::QueueIndex;
use tanda_model::{EngineConfig, Lsn, MessageId, Millis, PageSlot, QueueId, ReplayError};

use self::follow::Following;
use self::indexed_queue::IndexedQueue;
use self::messages::{Address, MessageReplay};
use self::pages::{PageOrigin, PageReplay};
use crate::record::atomic::records_in;
use crate::record::catalog::CatalogRecord;
use crate::record::lease::LoggedLease;
use crate::record::queue::Identity;
use crate::record::reader::{Header, Reader};
use crate::record::{DEAD_LETTER_MARKER_MAX, Kind};
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::Slot;
use crate::state::queue::location::ReleaseCursor;
use crate::state::snapshot::SnapshotProgress;
use crate::state::{Change, State};
use crate::storage::Storage;
use crate::throttle::replay::ThrottleReplay;
use crate::{PageStore, SegmentUse, page_bytes};

/// Reads the page in a slot; returns false if it is unreadable.
pub type ReadPage<'a> = dyn FnMut(PageSlot, &mut Vec<u8>) -> bool + 'a;

/// An engine that decides nothing. [`Engine::start`](crate::Engine::start) makes it the leader.
#[derive(Debug)]
pub struct Replica {
    pub(crate) config: EngineConfig,
    pub(crate) state: State<IndexedQueue>,
    pub(crate) storage: Storage,
    pub(crate) throttles: ThrottleReplay,
    /// Pages that the snapshot names and that have been loaded or deleted since.
    pub(crate) freed: Vec<PageSlot>,
    /// Positions that only the delivery journal knows were delivered.
    pub(crate) journaled: BTreeMap<QueueIndex, Vec<u64>>,
    /// Deduplication keys whose message was removed from a queue that had no name yet, and so
    /// no known source queue.
    orphaned_keys: Vec<(QueueId, MessageId, Millis)>,
    newest_time: Millis,
    /// The [order](crate::Journal::order) of the next record, if it differs from its address.
    order: Option<Lsn>,
    counts: ReplayCounts,
    following: Following,
}

/// What a replica has applied since it was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayCounts {
    /// Messages added.
    pub stored: u64,
    /// Changes to messages that the replica's queues lack. Only a salvaged log should leave any.
    pub unknown_positions: u64,
}

impl Replica {
    /// An empty replica.
    #[must_use]
    pub fn new(config: EngineConfig) -> Self {
        Self {
            state: State::new(&config),
            storage: Storage::new(&config),
            throttles: ThrottleReplay::new(&config.hasher()),
            freed: Vec::new(),
            journaled: BTreeMap::new(),
            orphaned_keys: Vec::new(),
            newest_time: Millis(0),
            order: None,
            counts: ReplayCounts::default(),
            following: Following::default(),
            config,
        }
    }

    /// Sets the [order](crate::Journal::order) of the records that follow.
    pub const fn set_order(&mut self, order: Lsn) {
        self.order = Some(order);
    }

    /// Sets [`EngineConfig::cluster_version`].
    pub const fn set_cluster_version(&mut self, version: u16) {
        self.config.cluster_version = version;
    }

    /// Sets [`EngineConfig::start_ms`].
    pub const fn set_start_ms(&mut self, start_ms: u64) {
        self.config.start_ms = start_ms;
    }

    /// What the replica has applied.
    #[must_use]
    pub const fn counts(&self) -> ReplayCounts {
        self.counts
    }

    /// The newest time in any record. The leader's clock must not start before it.
    #[must_use]
    pub fn newest_time(&self) -> Millis {
        self.newest_time.max(self.throttles.newest_time)
    }

    /// Approximate memory of everything but the queues.
    #[must_use]
    pub fn catalog_bytes(&self) -> u64 {
        self.state.catalog_bytes() as u64
    }

    /// The log segments that hold messages, in order, with how much of each is needed.
    pub fn segments(&self) -> impl Iterator<Item = (u64, SegmentUse)> {
        self.storage.segments.iter()
    }

    /// The slots of the page file that must not be overwritten: all that the snapshot names.
    /// [`Engine::start`](crate::Engine::start) frees those that are no longer needed.
    #[must_use]
    pub fn pages_in_use(&self) -> BTreeSet<PageSlot> {
        let queues = self.state.queues.iter();
        let slots = queues.flat_map(|(_, queue)| queue.state.page_slots());
        slots.chain(self.freed.iter().copied()).collect()
    }

    /// The pages that the log describes and this replica could not write.
    pub(crate) fn skipped_pages(&self) -> Vec<(QueueId, u64)> {
        let queues = self.state.queues.iter();
        let skipped = queues.flat_map(|(_, queue)| {
            let pages = queue.pages.iter();
            let skipped = pages.filter(|(_, origin)| **origin == PageOrigin::Skipped);
            skipped.map(|(id, _)| (queue.state.identity().id, *id))
        });
        skipped.collect()
    }

    /// A snapshot of the state, taken in one step. `position` is the end of the replayed log.
    pub fn snapshot(&mut self, position: Lsn) -> Vec<Vec<u8>> {
        let mut records = Vec::new();
        let now = self.newest_time();
        let mut progress = Some(SnapshotProgress::begin(&mut self.state, now, position));
        while let Some(it) = progress {
            let throttles = self.throttles.for_snapshot(position);
            progress = it.advance(&mut self.state, throttles, 1 << 20, &mut records);
        }
        records
    }

    /// Applies the next record of a log without pages. `at` is the address of its first byte.
    ///
    /// # Errors
    /// The record is invalid or needs a page. Do not serve from this state.
    pub fn replay(&mut self, at: Lsn, record: &[u8]) -> Result<(), ReplayError> {
        self.replay_with_pages(at, record, &mut |_: PageSlot, _: &mut Vec<u8>| false)
    }

    /// Like [`Self::replay`], with a page file.
    ///
    /// # Errors
    /// The record is invalid, or its page cannot be read. Do not serve from this state.
    pub fn replay_with_pages(
        &mut self,
        at: Lsn,
        record: &[u8],
        store: &mut dyn PageStore,
    ) -> Result<(), ReplayError> {
        self.replay_at(
            Address {
                record: at,
                atomic: None,
            },
            record,
            store,
        )
    }

    /// Applies a record of the [delivery journal](crate::Journal::journal_deliveries), after the
    /// whole log. Messages that are gone, or known to have been delivered, stay as they are.
    ///
    /// # Errors
    /// The record is not one of deliveries. Do not serve from this state.
    pub fn replay_delivery_journal(&mut self, record: &[u8]) -> Result<(), ReplayError> {
        let mut reader = Reader::new(record);
        let header = Header::decode(&mut reader)?;
        if header.kind != Kind::Leased {
            return Err(reader.problem(&format!("{:?} is not a record of deliveries", header.kind)));
        }
        let (_, positions) = (LoggedLease::decode(&mut reader)?, reader.positions()?);
        self.newest_time = self.newest_time.max(header.time);
        let Some(index) = self.state.queues.index_of(header.queue) else {
            return Ok(());
        };
        for position in positions {
            let queue = self.state.queues.at(index);
            let slot = queue.slot_at(position);
            let is_dead = |slot| {
                queue
                    .state
                    .due(slot)
                    .is_some_and(|due| due <= DEAD_LETTER_MARKER_MAX)
            };
            let is_new =
                |slot: &Slot| queue.state.entries.at(*slot).deliveries == 0 && !is_dead(*slot);
            if let Some(slot) = slot.filter(is_new) {
                let lease = LoggedLease::until(Millis::NEVER);
                let change = MessageChange::Lease(slot, LeaseChange::Leased(lease));
                self.messages().apply(index, change);
                self.journaled.entry(index).or_default().push(position);
            }
        }
        Ok(())
    }

    fn replay_at(
        &mut self,
        at: Address,
        record: &[u8],
        store: &mut dyn PageStore,
    ) -> Result<(), ReplayError> {
        use LeaseChange::{ConsumerDelay, Extended, Failed, Leased, Postponed, Requeued, Returned};

        let reader = &mut Reader::new(record);
        let header = Header::decode(reader)?;
        self.newest_time = self.newest_time.max(header.time);
        let queue = header.queue;
        match header.kind {
            Kind::Queue
            | Kind::QueueDeleted
            | Kind::Config
            | Kind::VhostConfig
            | Kind::Shard
            | Kind::ApiKey
            | Kind::BoundApiKey
            | Kind::Acl
            | Kind::User
            | Kind::Permission
            | Kind::Vhost
            | Kind::Exchange
            | Kind::Parameter
            | Kind::Control
            | Kind::Orphan
            | Kind::OrphansRemoved
            | Kind::Binding => self.replay_catalog(header, reader),
            Kind::Keys => self.state.keyspaces.apply(reader),
            Kind::Throttle => {
                let order = self.order.unwrap_or(at.record);
                self.throttles.apply(order, header, reader)
            }
            Kind::Stored => self.messages().stored(at, queue, reader),
            Kind::Leased => {
                let lease = LoggedLease::decode(reader)?;
                self.messages().leases(queue, reader, |_| Ok(Leased(lease)))
            }
            Kind::Extended => self.messages().leases(queue, reader, timed(Extended)),
            Kind::Failed => self.messages().leases(queue, reader, timed(Failed)),
            Kind::Postponed => self.messages().leases(queue, reader, timed(Postponed)),
            Kind::ConsumerDelay => self.messages().leases(queue, reader, timed(ConsumerDelay)),
            Kind::Requeued => self.messages().leases(queue, reader, |_| Ok(Requeued)),
            Kind::Returned => self.messages().leases(queue, reader, |_| Ok(Returned)),
            Kind::Removed => self.replay_removed(header, reader),
            Kind::Ledger => self.messages().ledger(queue, reader),
            Kind::Moved => self.messages().moved(header, reader),
            Kind::Classified => self.messages().classified(at, queue, reader),
            Kind::Image => self.messages().images(at, queue, reader),
            Kind::Remembered => self.messages().remembered(queue, reader),
            Kind::Schedule => self.messages().schedule(queue, reader),
            Kind::ScheduleFired => self.messages().schedules_fired(queue, reader),
            Kind::JobBatch => self.messages().job_batch(queue, reader),
            Kind::Report => self.messages().report(at, header, reader),
            Kind::Relay => self.messages().relay(queue, reader),
            Kind::Pages => self.pages(queue, store).lane_pages(reader),
            Kind::MixedPages => self.pages(queue, store).mixed_pages(reader),
            Kind::Weights => self.pages(queue, store).weights(reader),
            Kind::PageWritten => self.pages(queue, store).written(reader),
            Kind::PageLoaded => {
                let freed = self.pages(queue, store).loaded(reader.u64()?)?;
                self.freed.extend(freed);
                Ok(())
            }
            // The node reads this record; it changes no state.
            Kind::Snapshot => reader.u64().map(|_| ()),
            Kind::Atomic if at.atomic.is_some() => Err(ReplayError {
                problem: "an atomic record within another".to_owned(),
            }),
            Kind::Atomic => records_in(record).try_for_each(|next| {
                let (offset, next) = next?;
                self.replay_at(at.nested(offset), next, store)
            }),
        }
    }

    fn replay_removed(
        &mut self,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let orphans = self.messages().removed(header, reader)?;
        self.orphaned_keys.extend(
            orphans
                .into_iter()
                .map(|id| (header.queue, id, header.time)),
        );
        Ok(())
    }

    /// Rejects a record that contradicts the state.
    fn check(&self, record: &CatalogRecord, reader: &Reader<'_>) -> Result<(), ReplayError> {
        let CatalogRecord::Queue(record) = record else {
            return Ok(());
        };
        for identity in [Some(record.identity()), record.partner()]
            .into_iter()
            .flatten()
        {
            if record.id == record.dead_letters || self.state.queues.conflicts_with(&identity) {
                let Identity { id, name, .. } = identity;
                return Err(reader.problem(&format!(
                    "queue {id}, {name}, conflicts with an existing queue"
                )));
            }
        }
        Ok(())
    }

    fn replay_catalog(
        &mut self,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let record = CatalogRecord::decode(header, reader)?;
        self.check(&record, reader)?;
        self.following.on_catalog_change(&record);
        self.apply_catalog(record);
        Ok(())
    }

    fn apply_catalog(&mut self, record: CatalogRecord) {
        let segments = &mut self.storage.segments;
        self.state.apply(Change::Catalog(record), segments);
        for (index, mut queue) in self.state.queues.take_deleted() {
            let mut cursor = ReleaseCursor::default();
            while !queue
                .state
                .release(&mut cursor, segments, |page| self.freed.push(page))
            {}
            // A snapshot omits the messages of a queue that is deleted while it is taken.
            self.counts.unknown_positions -= queue.unknown_positions;
            self.journaled.remove(&index);
            self.state.queues.free_index(index);
        }
    }

    const fn messages(&mut self) -> MessageReplay<'_> {
        MessageReplay {
            state: &mut self.state,
            storage: &mut self.storage,
            newest_time: &mut self.newest_time,
            counts: &mut self.counts,
        }
    }

    const fn pages<'a>(
        &'a mut self,
        queue: QueueId,
        store: &'a mut dyn PageStore,
    ) -> PageReplay<'a> {
        PageReplay {
            page_bytes_max: page_bytes(self.config.page_messages),
            messages: self.messages(),
            store,
            queue,
        }
    }

    /// Completes the state once the log, which ends at `end`, has been replayed.
    pub(crate) fn end_replay(&mut self, end: Lsn) -> Result<(), ReplayError> {
        for (queue, id, time) in core::mem::take(&mut self.orphaned_keys) {
            if let Some(index) = self.state.queues.index_of(queue) {
                self.messages()
                    .apply(index, MessageChange::KeyReleased(id, time));
            }
        }
        self.state.end_replay(end)
    }
}

/// Reads a change that has a time for each message.
fn timed(
    change: fn(Millis) -> LeaseChange,
) -> impl Fn(&mut Reader<'_>) -> Result<LeaseChange, ReplayError> {
    move |reader| reader.millis().map(change)
}
