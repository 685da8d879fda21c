//! Everything that is declared, other than queues: virtual hosts, exchanges, bindings, users, API
//! keys, parameters and quotas.
//!
//! Each `*Admin` type only reads the store, and returns a [`Decision`].

pub(crate) mod api_keys;
pub(crate) mod bindings;
pub(crate) mod cluster;
pub(crate) mod exchanges;
pub(crate) mod parameters;
mod runtime_config;
pub(crate) mod users;
pub(crate) mod vhosts;
pub(crate) mod watches;

use tanda_model::ids::ExchangeId;
use tanda_model::manage::quotas::{ChangeQuota, Reply, Request};
use tanda_model::typed::DataType;
use tanda_model::{
    AdminReply, Administrators, BindingSpec, ConfigRequest, ExchangeSpec, Feature, Millis,
    PublishError, Quota, ReplyTo, TopologyCode, TopologyError, VhostId,
};
use tanda_routing::{Topology, TopologyRecord};

use self::api_keys::ApiKeyAdmin;
use self::bindings::BindingAdmin;
use self::exchanges::ExchangeAdmin;
use self::parameters::ParameterAdmin;
use self::runtime_config::ConfigAdmin;
use self::vhosts::VhostAdmin;
use crate::leader::context::{Cx, reply_after};
use crate::leader::kv::Kv;
use crate::leader::policy::Policies;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;
use crate::record::catalog::CatalogRecord;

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

/// Logs and applies the decisions of the `*Admin` types in this module.
#[derive(derive_more::Constructor)]
pub(crate) struct Catalog<'a> {
    store: &'a mut QueueStore,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    policies: &'a mut Policies,
}

impl Catalog<'_> {
    /// Logs and applies the decision of `decide`.
    pub(crate) fn change<T>(
        &mut self,
        cx: &mut Cx<'_>,
        decide: impl FnOnce(&QueueStore) -> Decision<T>,
    ) -> T {
        self.execute(cx, decide(self.store))
    }

    /// Logs and applies the decision of `decide`, unless that fails.
    pub(crate) fn try_change<T, E>(
        &mut self,
        cx: &mut Cx<'_>,
        decide: impl FnOnce(&QueueStore) -> Result<Decision<T>, E>,
    ) -> Result<T, E> {
        self.try_execute(cx, decide(self.store))
    }

    /// Commits a decision's records and returns its reply.
    pub(crate) fn execute<T>(&mut self, cx: &mut Cx<'_>, decision: Decision<T>) -> T {
        for record in decision.records {
            let CatalogRecord::Topology(change) = &record else {
                self.store.commit(cx, record);
                continue;
            };
            if self.store.config().is_replicated || is_durable(change, self.store.topology()) {
                let end = self.store.log(cx, &record);
                self.store.advance_catalog_lsn(end);
            }
            if let TopologyRecord::ExchangesDeleted(ids) = change {
                for id in ids {
                    if let Some(it) = self.store.topology().at(*id).map(|it| &it.declaration) {
                        let (vhost, name) = (it.vhost, it.name.clone());
                        Kv::new(self.store, self.routes, self.watches).forget_object(
                            cx,
                            vhost,
                            &name,
                            DataType::Pubsub,
                            id.0,
                        );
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
            self.apply_topology(record);
            if let Some(id) = declared {
                self.store.match_exchange(self.policies, id);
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

    pub(crate) fn declare_exchange(
        &mut self,
        cx: &mut Cx<'_>,
        spec: &ExchangeSpec,
    ) -> Result<(), TopologyError> {
        if !spec.passive {
            self.evict_topics_for(cx, spec.vhost, &spec.name);
        }
        let decision = ExchangeAdmin::new(self.store, self.watches).declare(spec);
        self.try_execute(cx, decision)
    }

    /// Call before an exchange may be created.
    fn evict_topics_for(&mut self, cx: &mut Cx<'_>, vhost: VhostId, name: &str) {
        if self.store.topology().find(vhost, name).is_none() {
            let unused = self.watches.select_evictions(cx.now, self.store, vhost);
            self.delete_exchanges(cx, unused);
        }
    }

    fn open_topic(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        name: &str,
    ) -> Result<ExchangeId, TopologyError> {
        self.evict_topics_for(cx, vhost, name);
        let decision = ExchangeAdmin::new(self.store, self.watches).open_topic(vhost, name);
        self.try_execute(cx, decision)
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

    /// `None` stands for `fila.vhost`.
    pub(crate) fn on_config_request(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: Option<VhostId>,
        request: ConfigRequest,
    ) -> AdminReply {
        let decision = ConfigAdmin::new(self.store, self.store.config_scope(vhost)).decide(request);
        self.execute(cx, decision)
    }

    /// Applies a record that may delete exchanges, whose watches and counters end with them.
    pub(crate) fn apply_topology(&mut self, record: CatalogRecord) {
        if let CatalogRecord::QueueDeleted { exchanges, .. }
        | CatalogRecord::Topology(
            TopologyRecord::ExchangesDeleted(exchanges) | TopologyRecord::Unbound { exchanges, .. },
        ) = &record
        {
            self.watches.on_exchanges_deleted(exchanges.iter().copied());
            self.routes.traffic.on_exchanges_deleted(exchanges);
        } else if let CatalogRecord::Topology(TopologyRecord::VhostDeleted(vhost)) = record {
            let topology = self.store.topology();
            let exchanges = topology.exchanges_in(vhost).map(|it| it.declaration.id);
            self.watches.on_exchanges_deleted(exchanges);
            self.routes.traffic.on_vhost_deleted(topology, vhost);
        }
        self.store.apply_catalog(record);
    }

    pub(crate) fn check_delete_vhost(&self, name: &str) -> Result<VhostId, TopologyError> {
        let id = VhostAdmin(self.store).open(name)?;
        if id == VhostId::DEFAULT {
            let text = format!("the vhost {name} is always there");
            return Err(TopologyError::new(TopologyCode::NotAllowed, text));
        }
        Ok(id)
    }

    pub(crate) fn delete_exchanges(&mut self, cx: &mut Cx<'_>, ids: Vec<ExchangeId>) {
        let record = (!ids.is_empty()).then_some(TopologyRecord::ExchangesDeleted(ids));
        self.execute(cx, Decision::new(record, ()));
    }

    pub(crate) fn delete_empty_vhost(&mut self, cx: &mut Cx<'_>, id: VhostId) {
        self.change(cx, |it| ApiKeyAdmin(it).revoke_bound(id));
        let record = TopologyRecord::VhostDeleted(id).into();
        let end = self.store.log(cx, &record);
        self.store.advance_catalog_lsn(end);
        // Applying the record drops the keyspace, which holds the waits.
        Kv::new(self.store, self.routes, self.watches).fail_kv_waits(cx, id);
        self.policies.on_vhost_deleted(id);
        self.apply_topology(record);
    }

    /// A restart removes a transient queue's bindings, so their replies wait only for the exchange.
    pub(crate) fn on_bind(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: &BindingSpec) {
        let result = self.try_execute(cx, BindingAdmin(self.store).bind(to.conn, spec));
        let after = match result.is_ok() && BindingAdmin(self.store).is_to_transient_queue(spec) {
            true => self.store.catalog_lsn(),
            false => cx.journal.end(),
        };
        reply_after(cx, to, after, AdminReply::Bound(result));
    }

    pub(crate) fn on_quota_request(&mut self, cx: &mut Cx<'_>, request: Request) -> Reply {
        match request {
            Request::ChangeQuota(it) => Reply::ChangeQuota(self.change_quota(cx, &it)),
            Request::ListQuotas(it) => {
                Reply::ListQuotas(self.store.quotas().list(it.subject.as_ref()))
            }
        }
    }

    fn change_quota(
        &mut self,
        cx: &mut Cx<'_>,
        ChangeQuota { subject, changes }: &ChangeQuota,
    ) -> Result<Quota, TopologyError> {
        let key = self.store.state().quota_key(subject);
        let key =
            key.ok_or_else(|| TopologyError::new(TopologyCode::NotFound, format!("no {subject}")))?;
        let before = self.store.quotas().table().get(subject);
        let before = before.cloned().unwrap_or_default();
        let mut quota = before.clone();
        for (resource, value) in changes {
            match value {
                Some(value) => quota.0.insert(*resource, *value),
                None => quota.0.remove(resource),
            };
        }
        if quota != before {
            let decision = ParameterAdmin(self.store).set_quota(key, &quota);
            self.execute(cx, decision);
            self.store.quotas_mut().set(subject, quota);
        }
        Ok(before)
    }
}

/// The logins of which one must remain; `None` while a node could not read the refusal.
fn administrators(store: &QueueStore, wall_now: Millis) -> Option<Administrators<'_>> {
    let is_checked = store.config().supports(Feature::LastAdministrator);
    is_checked.then(|| Administrators {
        users: store.users().table(),
        keys: store.api_keys().table(),
        now: wall_now,
    })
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
