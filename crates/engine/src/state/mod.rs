//! Replicated state: what every node that applies the same records holds.
//!
//! [`State::apply`] is the only way to change it. The leader calls it for each decision as it
//! writes the record, and a [`Replica`](crate::Replica) calls it for each record that it reads.
//! A single node applies transient messages and the leases of fast queues without logging them.
//!
//! Other modules can also say where a message is stored ([`queue::location`]), link it into the
//! leader's lists ([`queue::entries`]), drop expired deduplication keys, and note an exchange's
//! policy.

pub(crate) mod api_keys;
pub(crate) mod lazy;
pub(crate) mod messages;
pub(crate) mod orphans;
pub(crate) mod parameters;
pub(crate) mod queue;
pub(crate) mod queues;
pub(crate) mod runtime_config;
pub(crate) mod settings;
pub(crate) mod snapshot;
pub(crate) mod timers;
pub(crate) mod users;

use std::sync::Arc;

use tanda_kv::Keyspaces;
use tanda_model::ids::QueueIndex;
use tanda_model::parameter::USER_QUOTA_COMPONENT;
use tanda_model::{
    ApiKeyId, EngineConfig, Lsn, ParameterKey, QueueId, QueueKey, QuotaTable, ReplayError, Subject,
    VhostInfo,
};
use tanda_routing::TopologyRecord;
use tanda_routing::{CatalogQueue, RouteTables, Topology};

use self::api_keys::ApiKeys;
use self::messages::MessageChange;
use self::orphans::Orphans;
use self::parameters::Parameters;
use self::queue::entries::{NIL, Slot};
use self::queues::{QueueRole, Queues};
use self::runtime_config::RuntimeConfig;
use self::settings::Settings;
use self::users::Users;
use crate::record::api_keys::ApiKeyRecord;
use crate::record::catalog::CatalogRecord;
use crate::record::users::UserRecord;
use crate::storage::segments::SegmentRefs;

/// The replicated state. `Q` is a queue together with what the node's role keeps for it.
#[derive(Debug)]
pub(crate) struct State<Q> {
    pub(crate) queues: Queues<Q>,
    pub(crate) settings: Settings,
    pub(crate) runtime_config: RuntimeConfig,
    pub(crate) parameters: Parameters,
    pub(crate) api_keys: ApiKeys,
    pub(crate) users: Users,
    pub(crate) topology: Topology,
    pub(crate) keyspaces: Keyspaces,
    pub(crate) orphans: Orphans,
}

/// A decoded record, or the part of one that concerns a single message.
#[derive(Debug)]
pub(crate) enum Change<'a> {
    Catalog(CatalogRecord),
    Message(QueueIndex, MessageChange<'a>),
}

impl<Q: QueueRole> RouteTables for State<Q> {
    fn topology(&self) -> &Topology {
        &self.topology
    }

    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex> {
        self.queues.index_of(id)
    }

    fn queue_of_data_group(&self, index: QueueIndex) -> Option<QueueId> {
        let queue = self.queues.get(index)?.state();
        (!queue.placement().is_here()).then(|| queue.identity().id)
    }

    fn find_queue(&self, key: &QueueKey) -> Option<CatalogQueue<'_>> {
        let index = match key {
            QueueKey::Name(vhost, name) => self.queues.find_in(*vhost, name),
            QueueKey::Id(id) => self.queues.index_of(*id),
        };
        let queue = self.queues.get(index?)?.state();
        let identity = queue.identity();
        Some(CatalogQueue {
            id: identity.id,
            vhost: identity.vhost,
            name: &identity.name,
            placement: queue.placement(),
            is_durable: !queue.is_transient(),
            is_dead_letter: queue.is_dead_letter(),
        })
    }
}

impl<Q: QueueRole> State<Q> {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        let hasher = config.hasher();
        Self {
            queues: Queues::new(config),
            settings: Settings::default(),
            runtime_config: RuntimeConfig::default(),
            parameters: Parameters::default(),
            api_keys: ApiKeys::new(&hasher),
            users: Users::new(),
            topology: Topology::new(&hasher),
            keyspaces: Keyspaces::new(&hasher),
            orphans: Orphans::default(),
        }
    }

    /// Applies a change. Returns the slot of a message that it adds, the lane of a page that it
    /// adds, or [`NIL`].
    // Callers name the variant, so inlining removes the dispatch from the per-message paths.
    #[inline(always)]
    pub(crate) fn apply(&mut self, change: Change<'_>, segments: &mut SegmentRefs) -> Slot {
        match change {
            Change::Catalog(record) => {
                self.apply_catalog(record);
                NIL
            }
            Change::Message(index, change) => change.apply(&mut self.queues, index, segments),
        }
    }

    fn apply_catalog(&mut self, record: CatalogRecord) {
        match record {
            CatalogRecord::Queue(record) => self.queues.put(&record),
            CatalogRecord::QueueDeleted {
                id,
                dead_letters,
                exchanges,
            } => {
                for id in [id, dead_letters] {
                    self.topology.remove_queue(id);
                    self.queues.delete(id);
                }
                self.topology.remove_exchanges(&exchanges);
            }
            CatalogRecord::ApiKey(record) => {
                if let ApiKeyRecord::Revoked(id) = record {
                    self.parameters.remove(&ParameterKey::of_key_quota(id));
                }
                self.api_keys.apply(record);
            }
            CatalogRecord::User(record) => {
                if let UserRecord::Deleted(name) = &record {
                    self.parameters.remove(&ParameterKey::of_user_quota(name));
                }
                self.users.apply(record);
            }
            CatalogRecord::Topology(record) => {
                if let TopologyRecord::VhostDeleted(vhost) = record {
                    self.keyspaces.apply_vhost_deleted(vhost);
                    self.runtime_config.retain_vhosts(|it| it != vhost);
                }
                if let Some(deleted_vhost) = self.topology.apply(record) {
                    self.users.forget_vhost(&deleted_vhost);
                    self.forget_parameters(|state, key| !state.has_vhost_of(key));
                }
            }
            CatalogRecord::Parameter(record) => self.parameters.apply(record),
            CatalogRecord::Control(record) => {
                if let Some(index) = self.queues.index_of(record.queue) {
                    self.queues.at_mut(index).state_mut().set_control(record);
                }
            }
            CatalogRecord::Orphan(record) => self.orphans.apply(record),
            CatalogRecord::Config(change) => self.runtime_config.apply(change),
            CatalogRecord::Shard {
                next_queue_id,
                rebalancing,
                pause_ends_at,
            } => {
                self.queues.reserve_ids_below(next_queue_id);
                self.settings.set_rebalancing(rebalancing, pause_ends_at);
            }
        }
    }

    /// The parameter that holds a subject's quota; `None` if the subject does not exist.
    pub(crate) fn quota_key(&self, subject: &Subject) -> Option<ParameterKey> {
        Some(match subject {
            Subject::Vhost(name) => ParameterKey::of_vhost_quota(self.topology.find_vhost(name)?),
            Subject::User(name) => {
                ParameterKey::of_user_quota(&self.users.table().find(name)?.name)
            }
            Subject::Key(id) => ParameterKey::of_key_quota(self.api_keys.table().find(*id)?.id),
        })
    }

    pub(crate) fn quotas(&self) -> QuotaTable {
        let all = self.parameters.quotas();
        all.filter_map(|(key, quota)| Some((self.subject_of(key)?, quota)))
            .collect()
    }

    /// The inverse of [`Self::quota_key`].
    fn subject_of(&self, key: &ParameterKey) -> Option<Subject> {
        let subject = match key.vhost {
            Some(vhost) => Subject::Vhost(Arc::clone(self.topology.vhost_name(vhost)?)),
            None if key.component == USER_QUOTA_COMPONENT => {
                Subject::User(key.name.as_str().into())
            }
            None => Subject::Key(ApiKeyId::parse(&key.name)?),
        };
        (self.quota_key(&subject)? == *key).then_some(subject)
    }

    fn has_vhost_of(&self, key: &ParameterKey) -> bool {
        (key.vhost).is_none_or(|vhost| self.topology.vhost_name(vhost).is_some())
    }

    /// Whether a parameter's virtual host, user or API key is gone.
    fn is_orphaned(&self, key: &ParameterKey) -> bool {
        !self.has_vhost_of(key) || key.is_quota() && self.subject_of(key).is_none()
    }

    /// The API keys whose virtual host is gone. A backup or a salvaged log can have some.
    fn orphaned_keys(&self) -> Vec<ApiKeyId> {
        let is_gone = |it: &VhostInfo| self.topology.find_vhost(&it.name) != Some(it.id);
        self.api_keys.bound_to(is_gone).collect()
    }

    fn forget_parameters(&mut self, is_lost: fn(&Self, &ParameterKey) -> bool) {
        let lost = self.parameters.keys().filter(|key| is_lost(self, key));
        for key in lost.cloned().collect::<Vec<_>>() {
            self.parameters.remove(&key);
        }
    }

    /// Checks the state that replay produced, and repairs references to records that a salvaged
    /// log has lost. `end` is the end of the log.
    pub(crate) fn end_replay(&mut self, end: Lsn) -> Result<(), ReplayError> {
        for (_, queue) in self.queues.iter_mut() {
            let queue = queue.state_mut();
            queue.end_replay()?;
            self.topology.name_lost_vhost(queue.identity().vhost);
        }
        for vhost in self.keyspaces.vhosts() {
            self.topology.name_lost_vhost(vhost);
        }
        self.topology
            .forget_lost(|id, vhost| self.queues.can_be_bound(id, vhost));
        for id in self.orphaned_keys() {
            self.api_keys.apply(ApiKeyRecord::Revoked(id));
        }
        self.runtime_config
            .retain_vhosts(|it| self.topology.vhost_name(it).is_some());
        self.forget_parameters(Self::is_orphaned);
        self.keyspaces.start(end)
    }

    /// Changes the role, dropping what the old one kept for each queue.
    pub(crate) fn into_role<R: QueueRole>(self) -> State<R> {
        State {
            queues: self.queues.into_role(),
            settings: self.settings,
            runtime_config: self.runtime_config,
            parameters: self.parameters,
            api_keys: self.api_keys,
            users: self.users,
            topology: self.topology,
            keyspaces: self.keyspaces,
            orphans: self.orphans,
        }
    }

    /// Approximate memory of everything but the queues.
    pub(crate) fn catalog_bytes(&self) -> usize {
        self.runtime_config.memory_bytes()
            + self.parameters.memory_bytes()
            + self.api_keys.memory_bytes()
            + self.users.memory_bytes()
            + self.topology.memory_bytes()
            + self.keyspaces.memory_bytes()
            + self.orphans.memory_bytes()
    }

    pub(crate) fn assert_invariants(&self) {
        self.api_keys.assert_invariants();
        assert_eq!(self.orphaned_keys(), [], "keys outlive their virtual host");
        self.runtime_config
            .assert_invariants(|it| self.topology.vhost_name(it).is_some());
        self.users.assert_invariants();
        self.parameters.assert_invariants();
        let orphan = self.parameters.keys().find(|key| self.is_orphaned(key));
        assert_eq!(orphan, None, "a parameter outlives its owner");
        self.keyspaces.assert_invariants();
        self.topology
            .assert_invariants(|id, vhost| self.queues.can_be_bound(id, vhost));
        for (_, queue) in self.queues.iter() {
            queue::invariants::assert_all(queue.state());
        }
    }
}
