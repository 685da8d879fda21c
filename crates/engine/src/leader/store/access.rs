//! What the store lends to handlers. They may read the replicated state, but they borrow only one
//! queue or the keyspaces mutably.

use tanda_kv::Keyspaces;
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{DeadLetterReports, EngineConfig, Lsn, Millis, QueueId, VhostId};
use tanda_routing::Topology;

use super::QueueStore;
use super::atomic::Atomic;
use super::lease_budget::LeaseBudget;
use super::lookup::Lookup;
use super::route_changes::RouteChanges;
use super::shared_changes::SharedChanges;
use crate::leader::agenda::Agenda;
use crate::leader::context::Space;
use crate::leader::history::Histories;
use crate::leader::metrics::Metrics;
use crate::leader::paging::pager::Pager;
use crate::leader::policy::Policies;
use crate::leader::policy::lease::PolicyLease;
use crate::leader::pressure::Pressure;
use crate::leader::pressure::lasting::Lasting;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::overhead::Overheads;
use crate::leader::queue::incoming::Intake;
use crate::leader::quota::Quotas;
use crate::state::State;
use crate::state::api_keys::ApiKeys;
use crate::state::parameters::Parameters;
use crate::state::queues::Queues;
use crate::state::snapshot::SnapshotProgress;
use crate::state::users::Users;
use crate::storage::Storage;
use crate::throttle::registry::Throttles;

/// One queue, with the parts of the store that are used while it changes.
pub(crate) struct QueueParts<'a> {
    pub(crate) queue: &'a mut Queue,
    pub(crate) config: &'a EngineConfig,
    pub(crate) leases: &'a LeaseBudget,
    pub(crate) agenda: &'a mut Agenda,
    pub(crate) storage: &'a mut Storage,
    pub(crate) histories: &'a mut Histories,
}

/// The queues, with what sampling them needs.
pub(crate) struct Readable<'a> {
    pub(crate) queues: &'a Queues<Queue>,
    pub(crate) storage: &'a mut Storage,
    pub(crate) metrics: &'a Metrics,
    /// `None` if sizes include properties and headers.
    pub(crate) overheads: Option<&'a mut Overheads>,
}

/// What a key-value command needs.
pub(crate) struct KeyspaceParts<'a> {
    pub(crate) keyspaces: &'a mut Keyspaces,
    pub(crate) queues: &'a Queues<Queue>,
    pub(crate) topology: &'a Topology,
    pub(crate) config: &'a EngineConfig,
    pub(crate) record: &'a mut Vec<u8>,
}

/// Defines a method for each `name: type = expression`.
macro_rules! accessors {
    ($this:ident: $receiver:ty; $($name:ident: $type:ty = $value:expr,)*) => {$(
        #[inline(always)]
        pub(crate) const fn $name($this: $receiver) -> $type {
            $value
        }
    )*};
}

impl QueueStore {
    pub(crate) const fn lasting(&self, vhost: VhostId) -> Lasting<'_> {
        Lasting::new(&self.pressure, &self.state, &self.config, vhost)
    }

    accessors! { self: &Self;
        config: &EngineConfig = &self.config,
        state: &State<Queue> = &self.state,
        storage: &Storage = &self.storage,
        agenda: &Agenda = &self.agenda,
        metrics: &Metrics = &self.metrics,
        histories: &Histories = &self.histories,
        quotas: &Quotas = &self.quotas,
        pressure: &Pressure = &self.pressure,
        leases: &LeaseBudget = &self.leases,
        dead_letter_reports: &DeadLetterReports = &self.dead_letter_reports,
        shared: &SharedChanges = &self.shared,
        policy_lease: &PolicyLease = &self.policy_lease,
        record: &Vec<u8> = &self.record,
        atomic: &Atomic = &self.atomic,
        queues: &Queues<Queue> = &self.state.queues,
        topology: &Topology = &self.state.topology,
        users: &Users = &self.state.users,
        api_keys: &ApiKeys = &self.state.api_keys,
        parameters: &Parameters = &self.state.parameters,
        space: Space = self.space,
        queue_bytes: usize = self.queue_bytes,
        stored: u64 = self.stored,
        catalog_lsn: Lsn = self.catalog_lsn,
        route_changes: &RouteChanges = &self.route_changes,
    }

    accessors! { self: &mut Self;
        config_mut: &mut EngineConfig = &mut self.config,
        storage_mut: &mut Storage = &mut self.storage,
        agenda_mut: &mut Agenda = &mut self.agenda,
        metrics_mut: &mut Metrics = &mut self.metrics,
        quotas_mut: &mut Quotas = &mut self.quotas,
        pressure_mut: &mut Pressure = &mut self.pressure,
        space_mut: &mut Space = &mut self.space,
        dead_letter_reports_mut: &mut DeadLetterReports = &mut self.dead_letter_reports,
        shared_mut: &mut SharedChanges = &mut self.shared,
        policy_lease_mut: &mut PolicyLease = &mut self.policy_lease,
        route_changes_mut: &mut RouteChanges = &mut self.route_changes,
        record_mut: &mut Vec<u8> = &mut self.record,
        atomic_mut: &mut Atomic = &mut self.atomic,
    }

    #[inline(always)]
    pub(crate) fn queue(&self, index: QueueIndex) -> &Queue {
        self.state.queues.at(index)
    }

    #[inline(always)]
    pub(crate) fn queue_mut(&mut self, index: QueueIndex) -> &mut Queue {
        self.changed.insert(index);
        self.state.queues.at_mut(index)
    }

    /// Like [`Self::queue_mut`], for a queue that may have been deleted.
    pub(crate) fn try_queue_mut(&mut self, index: QueueIndex) -> Option<&mut Queue> {
        let queue = self.state.queues.get_mut(index)?;
        self.changed.insert(index);
        Some(queue)
    }

    #[inline(always)]
    pub(crate) fn queue_parts(&mut self, index: QueueIndex) -> QueueParts<'_> {
        self.changed.insert(index);
        QueueParts {
            queue: self.state.queues.at_mut(index),
            config: &self.config,
            leases: &self.leases,
            agenda: &mut self.agenda,
            storage: &mut self.storage,
            histories: &mut self.histories,
        }
    }

    /// What reading pages and contents needs.
    pub(crate) const fn queues_and_storage(&mut self) -> (&Queues<Queue>, &mut Storage) {
        (&self.state.queues, &mut self.storage)
    }

    pub(crate) fn readable(&mut self) -> Readable<'_> {
        let samples_bodies = self.config.samples_body_bytes;
        Readable {
            queues: &self.state.queues,
            storage: &mut self.storage,
            metrics: &self.metrics,
            overheads: samples_bodies.then_some(&mut self.overheads),
        }
    }

    pub(crate) const fn keyspace_parts(&mut self) -> KeyspaceParts<'_> {
        KeyspaceParts {
            keyspaces: &mut self.state.keyspaces,
            queues: &self.state.queues,
            topology: &self.state.topology,
            config: &self.config,
            record: &mut self.record,
        }
    }

    #[inline]
    pub(crate) fn index_of(&self, id: QueueId) -> Option<QueueIndex> {
        self.state.queues.index_of(id)
    }

    #[inline]
    pub(crate) fn find_in(&self, vhost: VhostId, name: &str) -> Option<QueueIndex> {
        self.state.queues.find_in(vhost, name)
    }

    #[inline]
    pub(crate) fn dead_letters_of(&self, index: QueueIndex) -> Option<QueueIndex> {
        self.state.queues.dead_letters_of(index)
    }

    pub(crate) fn placement(&self, index: QueueIndex) -> QueuePlacement {
        self.state.queues.at(index).placement()
    }

    pub(crate) const fn is_data_group(&self) -> bool {
        !self.config.group.is_meta()
    }

    /// See [`PolicyLease::is_missing`].
    #[inline]
    pub(crate) fn is_suspended(&self, now: Millis) -> bool {
        self.policy_lease.is_missing(&self.config, now)
    }

    /// See [`PolicyLease::take_request`].
    pub(crate) fn take_lease_request(&mut self, now: Millis) -> bool {
        self.policy_lease.take_request(&self.config, now)
    }

    /// See [`Policies::match_exchange`].
    pub(crate) fn match_exchange(&mut self, policies: &mut Policies, id: ExchangeId) -> usize {
        let alternate = |store: &Self| store.state.topology.at(id)?.alternate.clone();
        let before = alternate(self);
        let work = policies.match_exchange(&mut self.state.topology, id);
        if alternate(self) != before {
            self.route_changes.add_for_all();
        }
        work
    }

    pub(crate) fn begin_snapshot(&mut self, now: Millis, position: Lsn) -> SnapshotProgress {
        SnapshotProgress::begin(&mut self.state, now, position)
    }

    pub(crate) fn advance_snapshot(
        &mut self,
        snapshot: SnapshotProgress,
        throttles: &Throttles,
        budget: usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<SnapshotProgress> {
        snapshot.advance(&mut self.state, throttles, budget, out)
    }

    pub(crate) fn intake(&self, index: QueueIndex) -> Intake<'_> {
        Intake {
            queue: self.state.queues.at(index),
            config: &self.config,
        }
    }

    pub(crate) fn pager(&mut self, index: QueueIndex) -> Pager<'_> {
        self.changed.insert(index);
        let (state, storage) = (&mut self.state, &mut self.storage);
        Pager::new(&self.config, state, storage, &mut self.record, index)
    }

    pub(crate) fn lookup(&self) -> Lookup<'_> {
        Lookup::new(self)
    }
}
