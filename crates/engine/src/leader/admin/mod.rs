//! Dispatches administrative requests; creates, updates and deletes queues.

mod declare;
pub(crate) mod policies;
mod queues;
mod remove;
mod validate;

use std::sync::Arc;

use tanda_model::ids::QueueIndex;

use self::remove::OnlyIf;
use self::validate::{check_changes, check_declared_changes, check_spec};
use crate::leader::context::{Cx, reply_after};
use crate::leader::jobs::redrive::Redrive;
use crate::leader::jobs::{Job, Work};
use crate::leader::throttle::namespace;
use crate::record::catalog::CatalogRecord;
use crate::record::clients::QueueClients;
use crate::record::queue::{DEAD_LETTER_SUFFIX, QueueRecord};
use crate::{
    AdminReply, AdminRequest, BindingSpec, ConnId, CreateQueueError, DeleteQueueError,
    DeliveryDurability, Engine, Event, QueueChanges, QueueId, QueueSpec, Reclassify, RedriveError,
    ReplyTo, UpdateQueueError, VhostCounts, VhostId,
};

/// Maximum script size accepted while disk or memory is full.
const SCRIPT_BYTES_WHEN_FULL: usize = 16 * 1024;

impl Engine {
    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    pub(crate) fn on_admin(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: AdminRequest) {
        let reply = match request {
            AdminRequest::CreateQueue(spec) => return self.on_create_queue(cx, to, spec),
            AdminRequest::UpdateQueue {
                vhost,
                name,
                changes,
            } => return self.on_update_queue(cx, to, (vhost, name), changes),
            AdminRequest::CheckScripts {
                on_enqueue,
                on_failure,
            } => return self.on_check_scripts(cx, to, (on_enqueue, on_failure)),
            AdminRequest::DeleteQueue { vhost, name } => {
                AdminReply::Deleted(self.delete(cx, to.conn, (vhost, &name)))
            }
            AdminRequest::PurgeQueue { vhost, name } => {
                return self.purge(cx, to, (vhost, &name));
            }
            AdminRequest::Redrive {
                vhost,
                name,
                count,
                reclassify,
            } => return self.redrive_queue(cx, to, (vhost, &name), (count, reclassify)),
            AdminRequest::Explain {
                vhost,
                name,
                message,
            } => return self.explain(cx, to, (vhost, &name), message),
            AdminRequest::ThrottleStats { name, top_buckets } => {
                return self.throttle_stats(cx, to, (name, top_buckets));
            }
            AdminRequest::ThrottleBucket {
                name,
                shared,
                values,
            } => {
                let name = namespace::resolve(self, &name);
                let of = (name.as_str(), shared, values.as_slice());
                AdminReply::ThrottleBucket(self.inspector().throttle_bucket(cx.now, of))
            }
            AdminRequest::QueueStats { vhost, name } => {
                return self.stats(cx, to, (vhost, &name));
            }
            AdminRequest::InspectQueue { vhost, name } => {
                AdminReply::Inspected(self.inspector().inspect((vhost, &name)))
            }
            AdminRequest::ListQueues(vhost) => return self.list(cx, to, vhost),
            AdminRequest::SetConfig { key, value } => {
                AdminReply::ConfigSet(self.try_execute(cx, self.config_admin().set(key, value)))
            }
            AdminRequest::GetConfig { key } => {
                AdminReply::Config(self.state.settings.runtime().get(&key).cloned())
            }
            AdminRequest::ListConfig { prefix } => {
                AdminReply::ConfigList(self.config_admin().list(prefix))
            }
            AdminRequest::SetRebalancing(rebalancing) => {
                self.execute(
                    cx,
                    self.cluster_admin().set_rebalancing(cx.now, rebalancing),
                );
                AdminReply::RebalancingSet
            }
            AdminRequest::ClusterStatus => {
                AdminReply::ClusterStatus(self.cluster_admin().status(cx.now, self.census().queues))
            }
            AdminRequest::ChangeCluster(_) => {
                AdminReply::ClusterChanged(Err(crate::ClusterChangeError::NodeNotFound))
            }
            AdminRequest::CreateApiKey(new) => AdminReply::ApiKeyCreated(
                self.try_execute(
                    cx,
                    self.api_key_admin()
                        .create(self.config.wall_offset.to_wall(cx.now), &new),
                ),
            ),
            AdminRequest::Bootstrap { hash } => AdminReply::Bootstrapped(
                self.try_execute(
                    cx,
                    self.api_key_admin()
                        .bootstrap(self.config.wall_offset.to_wall(cx.now), hash),
                ),
            ),
            AdminRequest::RevokeApiKey { id } => {
                AdminReply::ApiKeyRevoked(self.try_execute(cx, self.api_key_admin().revoke(&id)))
            }
            AdminRequest::ListApiKeys => AdminReply::ApiKeys(self.api_key_admin().list()),
            AdminRequest::SetAcl { id, grants } => {
                AdminReply::AclSet(self.try_execute(cx, self.api_key_admin().set_acl(&id, grants)))
            }
            AdminRequest::GetAcl { id } => AdminReply::Acl(self.api_key_admin().acl(&id)),
            AdminRequest::User(request) => {
                AdminReply::User(self.execute(cx, self.user_admin().decide(request)))
            }
            AdminRequest::OpenVhost { name } => AdminReply::Vhost(self.vhost_admin().open(&name)),
            AdminRequest::CreateVhost { name } => {
                AdminReply::VhostChanged(self.try_execute(cx, self.vhost_admin().create(&name)))
            }
            AdminRequest::DeleteVhost { name } => {
                AdminReply::VhostDeleted(self.delete_vhost(cx, &name))
            }
            AdminRequest::ListVhosts => AdminReply::Vhosts(self.vhost_admin().list()),
            AdminRequest::DeclareExchange(spec) => AdminReply::ExchangeDeclared(
                self.try_execute(cx, self.exchange_admin().declare(&spec)),
            ),
            AdminRequest::DeleteExchange {
                vhost,
                name,
                if_unused,
            } => {
                let decision = self.exchange_admin().delete(vhost, &name, if_unused);
                AdminReply::ExchangeDeleted(self.try_execute(cx, decision))
            }
            AdminRequest::Bind(spec) => return self.on_bind(cx, to, &spec),
            AdminRequest::Unbind(spec) => AdminReply::Unbound(
                self.try_execute(cx, self.binding_admin().unbind(to.conn, &spec)),
            ),
            AdminRequest::ListExchanges { vhost } => {
                AdminReply::Exchanges(self.exchange_admin().list(vhost))
            }
            AdminRequest::ListBindings { vhost } => {
                AdminReply::Bindings(self.binding_admin().list(vhost))
            }
            AdminRequest::CountVhost { vhost } => AdminReply::VhostCounts(VhostCounts {
                keys: self.state.keyspaces.count(vhost) as u64,
                queues: self.state.queues.count_in(vhost) as u64,
            }),
            AdminRequest::ListChannels {
                vhost,
                exchange,
                answer_bytes_max,
            } => {
                let found = self
                    .exchange_admin()
                    .list_channels(vhost, &exchange, answer_bytes_max);
                AdminReply::Channels(found)
            }
            AdminRequest::ListQueuesOf { vhost } => return self.list_queues_of(cx, to, vhost),
            AdminRequest::DeclareQueue(declare) => {
                return self.on_declare_queue(cx, to, &declare);
            }
            AdminRequest::RemoveQueue {
                vhost,
                name,
                if_unused,
                if_empty,
            } => {
                let name = (vhost, name.as_str());
                let only = OnlyIf {
                    unused: if_unused,
                    empty: if_empty,
                };
                return self.on_remove_queue(cx, to, name, only);
            }
            AdminRequest::Manage(request) => {
                return crate::leader::engine::admin::handle(self, cx, to, *request);
            }
            AdminRequest::Group(request) => return self.on_group_request(cx, to, *request),
            AdminRequest::RemoveOwnQueues => return self.on_remove_own_queues(cx, to),
            AdminRequest::Purge { vhost, name } => {
                return self.purge_named(cx, to, (vhost, &name));
            }
        };
        self.answer(cx, to, reply);
    }

    /// A restart removes a transient queue's bindings, so their replies wait only for the exchange.
    fn on_bind(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: &BindingSpec) {
        let result = self.try_execute(cx, self.binding_admin().bind(to.conn, spec));
        let after = match result.is_ok() && self.binding_admin().is_to_transient_queue(spec) {
            true => self.catalog_lsn,
            false => cx.journal.end(),
        };
        reply_after(cx, to, after, AdminReply::Bound(result));
    }

    /// Sends an admin reply once everything logged so far is durable, and other groups have what
    /// they need of it.
    pub(crate) fn answer(&mut self, cx: &mut Cx<'_>, to: ReplyTo, reply: AdminReply) {
        if let Some(reply) = self.hold_reply(cx.now, to, reply) {
            self.answer_now(cx, to, reply);
        }
    }

    pub(crate) fn answer_now(&self, cx: &mut Cx<'_>, to: ReplyTo, reply: AdminReply) {
        let after = cx.journal.end();
        cx.emit(
            to.conn,
            after,
            Event::Admin {
                token: to.token,
                reply: Box::new(reply),
            },
        );
    }

    pub(crate) fn check_create(&mut self, spec: &QueueSpec) -> Result<(), CreateQueueError> {
        check_spec(spec, &self.config)?;
        let vhost = self.state.topology.vhost_name(spec.vhost);
        let vhost = vhost.ok_or(CreateQueueError::VhostNotFound)?;
        if self.space.is_full {
            return Err(CreateQueueError::Storage);
        }
        let dead_letters_name = format!("{}{DEAD_LETTER_SUFFIX}", spec.name);
        let exists = |name: &str| self.state.queues.find_in(spec.vhost, name).is_some();
        if exists(&spec.name) || exists(&dead_letters_name) {
            return Err(CreateQueueError::AlreadyExists);
        }
        let max = self.config.limits.queues_max;
        let (limit, queues) = (self.state.topology.shared_limit(max), &self.state.queues);
        if limit.check(queues.sources(), &spec.vhost, 1).is_err() {
            return Err(CreateQueueError::TooManyQueues { max });
        }
        let allowed = self
            .pressure
            .check_topology(&self.state.topology, spec.vhost);
        allowed.map_err(|problem| CreateQueueError::LowMemory { problem })?;
        let checked = self.quotas.check_new_queue(vhost, spec.creator.as_ref());
        checked.map_err(CreateQueueError::OverQuota)
    }

    pub(crate) fn create(
        &mut self,
        cx: &mut Cx<'_>,
        spec: &QueueSpec,
    ) -> Result<String, CreateQueueError> {
        self.check_create(spec)?;
        let id = self.state.queues.next_id();
        let record = QueueRecord {
            id,
            dead_letters: QueueId(id.0 + 1),
            vhost: spec.vhost,
            name: spec.name.clone(),
            next_position: 1,
            dead_letters_next_position: 1,
            config: spec.resolve(&self.config.defaults),
            creator: spec.creator.clone().map(Arc::new),
            clients: QueueClients {
                home: self.choose_home(),
                ..QueueClients::default()
            }
            .boxed(),
        };
        let index = self.put_queue(cx, record);
        self.set_scripts(index);
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        for index in both.into_iter().flatten() {
            self.touch(index);
        }
        Ok(id.to_string())
    }

    /// Creates or updates a queue, with its dead-letter queue if it has one.
    pub(crate) fn put_queue(&mut self, cx: &mut Cx<'_>, record: QueueRecord) -> QueueIndex {
        let index = self.write_queue(cx, record);
        self.match_queue(cx, index);
        index
    }

    /// Like [`Self::put_queue`], without applying policies.
    pub(crate) fn write_queue(&mut self, cx: &mut Cx<'_>, record: QueueRecord) -> QueueIndex {
        let id = record.id;
        let is_new = self.state.queues.index_of(id).is_none();
        let end = self.commit(cx, CatalogRecord::Queue(Box::new(record)));
        let index = self.state.queues.index_or_placeholder(id);
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        for index in both.into_iter().flatten().filter(|_| is_new) {
            let queue = self.state.queues.at_mut(index);
            self.monitor.on_created(queue);
            self.quotas.add_queue(queue, &self.state.topology);
            self.on_queue_added(index);
        }
        // No reply waits for the record of a queue that does not survive a restart.
        if !self.state.queues.at(index).is_transient() {
            self.catalog_lsn = end;
            for index in both.into_iter().flatten() {
                self.state.queues.at_mut(index).last_lsn = end;
            }
        }
        index
    }

    pub(crate) fn check_update(
        &self,
        (vhost, name): (VhostId, &str),
        changes: &QueueChanges,
    ) -> Result<QueueIndex, UpdateQueueError> {
        let found = self.state.queues.find_in(vhost, name);
        let index = found.ok_or(UpdateQueueError::NotFound)?;
        if self.state.queues.at(index).is_dead_letter() {
            return Err(UpdateQueueError::ReservedName);
        }
        check_changes(changes, &self.config)?;
        if self.state.queues.at(index).config().amqp.is_some() {
            check_declared_changes(changes)?;
        }
        self.state.queues.at(index).policy.check_changes(changes)?;
        // A new script may release parked messages, so small ones are accepted even when full.
        if self.space.is_full && changes.script_bytes() > SCRIPT_BYTES_WHEN_FULL {
            return Err(UpdateQueueError::Storage);
        }
        Ok(index)
    }

    pub(crate) fn update(
        &mut self,
        cx: &mut Cx<'_>,
        name: (VhostId, &str),
        changes: &QueueChanges,
    ) -> Result<(), UpdateQueueError> {
        let index = self.check_update(name, changes)?;
        let own = self.state.queues.at(index).state.config();
        let config = changes.apply(own, &self.config.defaults);
        let both = [Some(index), self.state.queues.dead_letters_of(index)];
        let was_fast = self.state.queues.at(index).is_fast();
        if was_fast && config.durability == DeliveryDurability::Committed {
            for index in both.into_iter().flatten() {
                self.write_leases_now_committed(cx, index);
            }
        }
        self.put_queue(
            cx,
            QueueRecord {
                config,
                ..self.state.queues.record(index)
            },
        );
        if changes.on_enqueue.is_some() || changes.on_failure.is_some() {
            self.set_scripts(index);
        }
        if changes.on_enqueue.is_some() {
            let queue = self.state.queues.at_mut(index);
            queue.parking.try_all_soon(queue.state.next_position());
        }
        for index in both.into_iter().flatten() {
            self.touch(index);
        }
        Ok(())
    }

    fn delete(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
    ) -> Result<(), DeleteQueueError> {
        let found = self.state.queues.find_in(vhost, name);
        let index = found.ok_or(DeleteQueueError::NotFound)?;
        if self.state.queues.at(index).is_dead_letter() {
            return Err(DeleteQueueError::ReservedName);
        }
        self.check_owner(index, conn)
            .map_err(|_locked| DeleteQueueError::Exclusive)?;
        self.delete_queue(cx, index);
        Ok(())
    }

    fn redrive_queue(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        (count, reclassify): (u64, Reclassify),
    ) {
        let error = match self.state.queues.find_in(vhost, name) {
            None => RedriveError::NotFound,
            Some(index) if !self.state.queues.at(index).is_dead_letter() => {
                RedriveError::NotDeadLetterQueue
            }
            Some(index) => {
                let queue = self.state.queues.at(index);
                let left = if count == 0 { u64::MAX } else { count };
                let limit = queue.next_position();
                let work = Work::Redrive(Redrive::new(limit, left, reclassify));
                self.agenda.jobs.push_back(Job {
                    reply,
                    queue: Some(queue.identity().id),
                    work,
                });
                return;
            }
        };
        self.answer(cx, reply, AdminReply::Redriven(Err(error)));
    }
}
