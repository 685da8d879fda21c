//! What a node can read between steps.

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::manage::monitor::BrokerReadings;
use tanda_model::manage::routing::ExchangeCounts;
use tanda_model::{
    AttachedConsumer, ConnId, GroupId, LeaseMode, Meter, Millis, PageSlot, QueueKey, Rebalancing,
    RemainingGraces, Restriction, SubId, VhostId,
};

use crate::leader::attach::graces::graces_of_queues;
use crate::leader::attach::timers::Grace;
use crate::leader::catalog::cluster::ClusterAdmin;
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::enqueue::Inbound;
use crate::leader::pressure::vhost_bytes;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::{PageErrors, SegmentUse};

/// Read-only counters and lookups.
#[derive(Clone, Copy)]
pub struct Status<'a> {
    pub(crate) store: &'a QueueStore,
    pub(crate) consumers: &'a Consumers,
    pub(crate) inbound: &'a Inbound,
    pub(crate) routes: &'a RouteScratch,
    pub(crate) grace: &'a Grace,
    pub(crate) deleted_queues: &'a DeletedQueues,
}

impl<'a> Status<'a> {
    /// Whether a data group lacks its policy lease. The engine then runs no timer, and the node
    /// must hold back every request but those that bring policies or a lease.
    #[must_use]
    pub fn is_suspended(&self, now: Millis) -> bool {
        self.store.is_suspended(now)
    }

    /// Messages stored since startup, excluding moves between queues.
    #[must_use]
    pub const fn stored(self) -> u64 {
        self.store.stored()
    }

    /// The large contents that connections are sending, each counted once. They are not part of
    /// `Engine::memory_bytes`.
    #[must_use]
    pub const fn outbound_bytes(self) -> u64 {
        self.consumers.budgets.outbound.shared_bytes()
    }

    /// The part of `Engine::memory_bytes` that belongs to virtual hosts.
    #[must_use]
    pub fn vhost_memory_bytes(self) -> u64 {
        vhost_bytes(self.store.state(), self.store.queue_bytes()) as u64
    }

    /// The users of memory that are restricted now.
    pub fn restrictions(self) -> impl Iterator<Item = &'a Restriction> {
        self.store
            .pressure()
            .restricted
            .values()
            .map(|it| &it.restriction)
    }

    /// A number that changes whenever a restriction begins or ends.
    #[must_use]
    pub const fn restriction_changes(self) -> u64 {
        self.store.pressure().changes
    }

    /// Whether a limit blocks the connection's publishes.
    #[must_use]
    pub fn is_blocked(self, conn: ConnId) -> bool {
        self.inbound.blocked.has(conn)
    }

    /// The counters of this engine since its start.
    #[must_use]
    pub fn readings(self) -> BrokerReadings {
        self.store.metrics().read()
    }

    /// The departures, refusals and duplicates since this engine's start.
    #[must_use]
    pub const fn ledger_totals(&self) -> &tanda_model::Ledger {
        &self.store.metrics().totals
    }

    /// The sum of the counters of all exchanges since startup, deleted ones included.
    #[must_use]
    pub fn exchange_totals(self) -> ExchangeCounts {
        self.routes.traffic.meters(None).map(Meter::total)
    }

    /// Total routing work since startup, in steps of about one hash lookup, covering binding
    /// searches and copies to queues and watches. Subtract two readings to measure an operation.
    #[must_use]
    pub const fn routing_steps(self) -> u64 {
        self.routes.steps
    }

    /// Number of keys in a virtual host, including expired ones not yet removed.
    #[must_use]
    pub fn key_count(self, vhost: VhostId) -> u64 {
        self.store.state().keyspaces.count(vhost) as u64
    }

    /// The virtual host with this name. Its creation may not be durable yet.
    #[must_use]
    pub fn find_vhost(self, name: &str) -> Option<VhostId> {
        self.store.topology().find_vhost(name)
    }

    /// All virtual hosts, including changes that are not durable yet.
    pub fn vhosts(self) -> impl ExactSizeIterator<Item = VhostId> {
        self.store.topology().vhosts().keys().copied()
    }

    /// Whether rebalancing is neither disabled nor paused.
    #[must_use]
    pub fn is_rebalancing(self, now: Millis) -> bool {
        ClusterAdmin(self.store).mode(now).0 == Rebalancing::Enabled
    }

    /// In the meta group, the group that serves a queue; `None` while it is created or moved.
    #[must_use]
    pub fn group_of(self, key: &QueueKey) -> Option<GroupId> {
        let home = self.store.placement(self.store.lookup().find_by_key(key)?);
        matches!(home, QueuePlacement::Here { .. } | QueuePlacement::In(_))
            .then(|| home.group(GroupId::META))
    }

    /// The ID of a queue.
    #[must_use]
    pub fn find_queue(self, vhost: VhostId, name: &str) -> Option<tanda_model::QueueId> {
        Some(
            self.store
                .queue(self.store.find_in(vhost, name)?)
                .identity()
                .id,
        )
    }

    /// Whether an engine would send this consumer to another group.
    #[must_use]
    pub fn redirects(self, it: &AttachedConsumer) -> bool {
        self.store.lookup().would_redirect(it)
    }

    /// All graces of an engine.
    pub fn remaining_graces(self, now: Millis) -> RemainingGraces {
        RemainingGraces {
            owners: self.grace.remaining_of_owners(now),
            ..graces_of_queues(self.store.queues().iter().map(|it| it.1), now)
        }
    }

    /// Whether a subscription exists, and its consumer does not acknowledge.
    #[must_use]
    pub fn is_no_ack(self, sub: SubId) -> bool {
        let consumer = self
            .consumers
            .find(sub)
            .and_then(|it| self.consumers.at(it));
        consumer.is_some_and(|it| it.options.lease == LeaseMode::NoAck)
    }

    /// Whether `Pickup::take_dead_letter_reports` would return any reports.
    #[must_use]
    pub fn has_dead_letter_reports(self) -> bool {
        !self.store.dead_letter_reports().is_empty()
    }

    /// The receipts that all queues keep for letters of other queues. This visits every queue.
    #[must_use]
    pub fn receipts(self) -> usize {
        self.store
            .queues()
            .iter()
            .map(|(_, queue)| queue.transit.receipt_count())
            .sum()
    }

    /// Failed page reads since startup.
    #[must_use]
    pub const fn page_errors(self) -> PageErrors {
        self.store.storage().page_errors
    }

    /// The slots of all pages that the engine needs, unordered.
    pub fn page_slots(self) -> impl Iterator<Item = PageSlot> {
        let queues = self.store.queues().iter().map(|(_, queue)| queue);
        let queues = queues.chain(self.deleted_queues.queues());
        queues.flat_map(|queue| queue.page_slots())
    }

    /// The segments referenced by queued messages, in order, with their usage.
    pub fn segments(self) -> impl Iterator<Item = (u64, SegmentUse)> {
        self.store.storage().segments.iter()
    }

    /// The usage of one segment; zero if it is unknown.
    #[must_use]
    pub fn segment_use(self, segment: u64) -> SegmentUse {
        self.store.storage().segments.needed_of(segment)
    }
}
