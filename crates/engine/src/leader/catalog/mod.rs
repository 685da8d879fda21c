//! Connects the catalog handlers to the engine.
//!
//! A handler borrows the state that it reads and returns a [`Decision`], which the engine commits.

mod api_keys;
mod bindings;
mod cluster;
pub(crate) mod exchanges;
mod parameters;
pub(crate) mod quotas;
mod runtime_config;
mod users;
mod vhosts;

use std::sync::Arc;

use tanda_model::ids::ExchangeId;
use tanda_routing::{Topology, TopologyRecord};

use self::api_keys::ApiKeyAdmin;
use self::bindings::BindingAdmin;
use self::cluster::ClusterAdmin;
use self::exchanges::ExchangeAdmin;
use self::parameters::ParameterAdmin;
use self::runtime_config::ConfigAdmin;
use self::users::UserAdmin;
use self::vhosts::VhostAdmin;
use crate::leader::context::Cx;
use crate::record::catalog::CatalogRecord;
use crate::typed::DataType;
use crate::{
    ApiKeyTable, Engine, Event, ExchangeKind, Millis, PublishError, QuotaTable, Rebalancing, SubId,
    TopologyCode, TopologyError, UserTable, VhostId, WatchEvent, WatchSpec,
};

/// The records that an accepted request commits, in order, and its reply.
#[must_use]
pub(crate) struct Decision<T = ()> {
    pub(super) records: Vec<CatalogRecord>,
    pub(super) reply: T,
}

impl<T> Decision<T> {
    pub(super) fn new<R: Into<CatalogRecord>>(
        records: impl IntoIterator<Item = R>,
        reply: T,
    ) -> Self {
        let records = records.into_iter().map(Into::into).collect();
        Self { records, reply }
    }

    /// Wraps a result in a reply; an error commits nothing.
    pub(super) fn flatten<U, E>(
        result: Result<Decision<U>, E>,
        wrap: fn(Result<U, E>) -> T,
    ) -> Self {
        match result {
            Ok(Decision { records, reply }) => Self::new(records, wrap(Ok(reply))),
            Err(error) => Self::unchanged(wrap(Err(error))),
        }
    }

    pub(super) const fn unchanged(reply: T) -> Self {
        Self {
            records: Vec::new(),
            reply,
        }
    }
}

/// The versions of the tables that the node took last; 0 before the first time.
#[derive(Debug, Default)]
pub(crate) struct TakenVersions {
    api_keys: u64,
    users: u64,
}

impl Engine {
    /// Returns the API key table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        let keys = &self.state.api_keys;
        let taken = core::mem::replace(&mut self.taken.api_keys, keys.version());
        (taken != keys.version()).then(|| Arc::new(keys.table().clone()))
    }

    /// Returns the user table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_users(&mut self) -> Option<Arc<UserTable>> {
        let users = &self.state.users;
        let taken = core::mem::replace(&mut self.taken.users, users.version());
        (taken != users.version()).then(|| Arc::new(users.table().clone()))
    }

    /// Returns the quotas if they changed since the last call. Use them only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_quotas(&mut self) -> Option<Arc<QuotaTable>> {
        self.quotas.take_table()
    }

    /// Whether rebalancing is neither disabled nor paused.
    #[must_use]
    pub fn is_rebalancing(&self, now: Millis) -> bool {
        self.cluster_admin().mode(now).0 == Rebalancing::Enabled
    }

    /// The virtual host with this name. Its creation may not be durable yet.
    #[must_use]
    pub fn find_vhost(&self, name: &str) -> Option<VhostId> {
        self.state.topology.find_vhost(name)
    }

    /// All virtual hosts, including changes that are not durable yet.
    pub fn vhosts(&self) -> impl ExactSizeIterator<Item = VhostId> {
        self.state.topology.vhosts().keys().copied()
    }

    /// Commits a decision's records and returns its reply.
    pub(crate) fn execute<T>(&mut self, cx: &mut Cx<'_>, decision: Decision<T>) -> T {
        for record in decision.records {
            let CatalogRecord::Topology(change) = &record else {
                self.commit(cx, record);
                continue;
            };
            if self.config.is_replicated || is_durable(change, &self.state.topology) {
                self.catalog_lsn = self.log(cx, &record);
            }
            if let TopologyRecord::ExchangesDeleted(ids) = change {
                for id in ids {
                    if let Some(it) = self.state.topology.at(*id).map(|it| &it.declaration) {
                        self.forget_object(cx, it.vhost, &it.name.clone(), DataType::Pubsub, id.0);
                    }
                }
            }
            let declared = match change {
                TopologyRecord::ExchangeDeclared(it) => Some(it.id),
                TopologyRecord::VhostCreated(..)
                | TopologyRecord::VhostDeleted(_)
                | TopologyRecord::Counters { .. }
                | TopologyRecord::ExchangesDeleted(_)
                | TopologyRecord::Bound { .. }
                | TopologyRecord::Unbound { .. } => None,
            };
            self.apply_catalog(record);
            if let Some(id) = declared {
                self.match_exchange(id);
            }
        }
        decision.reply
    }

    pub(crate) fn try_execute<T, E>(
        &mut self,
        cx: &mut Cx<'_>,
        decision: Result<Decision<T>, E>,
    ) -> Result<T, E> {
        Ok(self.execute(cx, decision?))
    }

    /// Deletes a virtual host with its queues.
    pub(crate) fn delete_vhost(
        &mut self,
        cx: &mut Cx<'_>,
        name: &str,
    ) -> Result<VhostId, TopologyError> {
        let id = self.vhost_admin().open(name)?;
        if id == VhostId::DEFAULT {
            let text = format!("the vhost {name} is always there");
            return Err(TopologyError::new(TopologyCode::NotAllowed, text));
        }
        let queues = self.state.queues.iter();
        let queues =
            queues.filter(|(_, queue)| queue.identity().vhost == id && !queue.is_dead_letter());
        for index in queues.map(|(index, _)| index).collect::<Vec<_>>() {
            self.delete_queue(cx, index);
        }
        let record = TopologyRecord::VhostDeleted(id).into();
        self.catalog_lsn = self.log(cx, &record);
        // Applying the record drops the keyspace, which holds the waits.
        self.fail_kv_waits(cx, id);
        self.policies.on_vhost_deleted(id);
        self.apply_catalog(record);
        Ok(id)
    }

    /// Starts a watch, replacing any with the same id.
    pub(crate) fn on_watch(&mut self, cx: &mut Cx<'_>, sub: SubId, spec: &WatchSpec) {
        self.watches.unwatch(&mut self.consumers, sub);
        let conn = self.consumers.conn(sub.conn);
        let result = self
            .watches
            .check(spec, conn, &self.state.topology, &self.config.limits)
            .and_then(|()| match spec.is_literal {
                true => self.find_topic(cx.now, spec.vhost, &spec.exchange),
                false => self.open_topic(cx, spec.vhost, &spec.exchange),
            })
            .map(|exchange| {
                self.watches
                    .add(&mut self.consumers, sub, exchange, spec, 0)
            });
        let event = Event::Watch(sub.token, WatchEvent::Started(result));
        cx.emit(sub.conn, self.catalog_lsn, event);
    }

    /// Resolves a name as the published dialect does, where keys and queues hide exchanges.
    fn find_topic(
        &self,
        now: Millis,
        vhost: VhostId,
        name: &str,
    ) -> Result<ExchangeId, TopologyError> {
        let state = &self.state;
        if state.keyspaces.contains(now, vhost, name) || state.queues.find_in(vhost, name).is_some()
        {
            let text = format!("the key {name:?} is not of type pubsub");
            return Err(TopologyError::new(TopologyCode::WrongType, text));
        }
        let exchange = state.topology.find(vhost, name);
        let topic = exchange.filter(|it| it.routes_as == ExchangeKind::Topic);
        topic.map(|it| it.id()).ok_or_else(|| {
            let text = format!("there is no key {name:?}; CREATE one of type pubsub");
            TopologyError::new(TopologyCode::NotFound, text)
        })
    }

    fn open_topic(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        name: &str,
    ) -> Result<ExchangeId, TopologyError> {
        self.try_execute(cx, self.exchange_admin().open_topic(vhost, name))
    }

    /// Ensures that a published message's topic exchange exists.
    ///
    /// # Errors
    /// If the exchange has another type or cannot be created.
    pub(crate) fn open_published_topic(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        name: &str,
    ) -> Result<(), PublishError> {
        let opened = self.open_topic(cx, vhost, name);
        opened.map(|_| ()).map_err(|error| match error.code {
            TopologyCode::WrongType => PublishError::ExchangeNotTopic,
            TopologyCode::AccessRefused => PublishError::Forbidden,
            TopologyCode::Storage => PublishError::Storage,
            TopologyCode::NotFound => PublishError::ExchangeNotFound,
            TopologyCode::ResourceLocked
            | TopologyCode::PreconditionFailed
            | TopologyCode::NotAllowed
            | TopologyCode::NotImplemented
            | TopologyCode::ResourceError
            | TopologyCode::Internal
            | TopologyCode::CommandInvalid => PublishError::TooManyExchanges,
        })
    }

    /// Updates the leader state that depends on the topology. Call before applying the record.
    pub(in crate::leader) fn on_catalog_change(&mut self, record: &CatalogRecord) {
        self.quotas.on_catalog_change(record, &self.state.topology);
        self.note_shared_change(record);
        match record {
            CatalogRecord::Queue(queue) if self.state.queues.index_of(queue.id).is_none() => {}
            CatalogRecord::QueueDeleted { exchanges, .. }
            | CatalogRecord::Topology(
                TopologyRecord::ExchangesDeleted(exchanges)
                | TopologyRecord::Unbound { exchanges, .. },
            ) => {
                self.watches.on_exchanges_deleted(exchanges.iter().copied());
                self.routes.traffic.on_exchanges_deleted(exchanges);
            }
            CatalogRecord::Topology(TopologyRecord::VhostDeleted(vhost)) => {
                let exchanges = self.state.topology.exchanges_in(*vhost);
                self.watches
                    .on_exchanges_deleted(exchanges.map(|it| it.declaration.id));
                let topology = &self.state.topology;
                self.routes.traffic.on_vhost_deleted(topology, *vhost);
            }
            CatalogRecord::Topology(_) | CatalogRecord::Parameter(_) => {}
            CatalogRecord::Queue(_)
            | CatalogRecord::Config { .. }
            | CatalogRecord::Shard { .. }
            | CatalogRecord::ApiKey(_)
            | CatalogRecord::Orphan(_)
            | CatalogRecord::User(_) => return,
        }
        self.dead_lettering.topology_version += 1;
    }

    pub(super) const fn api_key_admin(&self) -> ApiKeyAdmin<'_> {
        ApiKeyAdmin {
            keys: &self.state.api_keys,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(super) const fn user_admin(&self) -> UserAdmin<'_> {
        UserAdmin {
            users: &self.state.users,
            topology: &self.state.topology,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(crate) const fn vhost_admin(&self) -> VhostAdmin<'_> {
        VhostAdmin {
            topology: &self.state.topology,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(super) const fn exchange_admin(&self) -> ExchangeAdmin<'_> {
        ExchangeAdmin {
            topology: &self.state.topology,
            watches: &self.watches,
            pressure: &self.pressure,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(super) const fn binding_admin(&self) -> BindingAdmin<'_> {
        BindingAdmin {
            topology: &self.state.topology,
            queues: &self.state.queues,
            pressure: &self.pressure,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(crate) const fn parameter_admin(&self) -> ParameterAdmin<'_> {
        ParameterAdmin {
            parameters: &self.state.parameters,
            topology: &self.state.topology,
            space: self.space,
        }
    }

    pub(super) const fn config_admin(&self) -> ConfigAdmin<'_> {
        ConfigAdmin {
            settings: &self.state.settings,
            limits: &self.config.limits,
            space: self.space,
        }
    }

    pub(super) const fn cluster_admin(&self) -> ClusterAdmin<'_> {
        ClusterAdmin {
            settings: &self.state.settings,
            queues: &self.state.queues,
        }
    }
}

/// Whether a change must survive a restart. `topology` is the state before the change.
fn is_durable(change: &TopologyRecord, topology: &Topology) -> bool {
    let any_durable = |ids: &[ExchangeId]| {
        let mut exchanges = ids.iter().filter_map(|id| topology.at(*id));
        exchanges.any(|exchange| exchange.declaration.durable)
    };
    match change {
        TopologyRecord::VhostCreated(..)
        | TopologyRecord::VhostDeleted(_)
        | TopologyRecord::Counters { .. } => true,
        TopologyRecord::ExchangeDeclared(declaration) => declaration.durable,
        TopologyRecord::ExchangesDeleted(exchanges) => any_durable(exchanges),
        TopologyRecord::Bound { durable, .. } => *durable,
        TopologyRecord::Unbound {
            source,
            binding,
            exchanges,
        } => {
            let source = topology.at(*source);
            source.is_some_and(|source| source.is_durable(binding)) || any_durable(exchanges)
        }
    }
}
