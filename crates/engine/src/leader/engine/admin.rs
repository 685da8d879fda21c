//! Dispatches administrative requests and operations.

use tanda_model::manage::import::Request::{
    CheckImport, FindKnownJobs, FindMessages, ImportMessages, RestoreMessages,
};
use tanda_model::manage::{Request, throttles};
use tanda_model::{AdminReply, AdminRequest, ConfigRequest, Lsn, ReplyTo, VhostCounts};

use crate::Engine;
use crate::leader::admin::controls::ControlAdmin;
use crate::leader::admin::remove::OnlyIf;
use crate::leader::admin::vhost_deletion::VhostSlice;
use crate::leader::catalog::api_keys::ApiKeyAdmin;
use crate::leader::catalog::bindings::BindingAdmin;
use crate::leader::catalog::cluster::ClusterAdmin;
use crate::leader::catalog::exchanges::ExchangeAdmin;
use crate::leader::catalog::users::UserAdmin;
use crate::leader::catalog::vhosts::VhostAdmin;
use crate::leader::context::{Cx, reply_after};
use crate::leader::groups::catalog_sync::sharing;
use crate::leader::groups::moves::balance::Balancer;
use crate::leader::inspect::catalog::CatalogQueries;
use crate::leader::inspect::consumers::ConsumerQueries;
use crate::leader::inspect::listing::QueueWalk;
use crate::leader::inspect::operations::{Operation, Work};
use crate::leader::inspect::routes::RouteQueries;
use crate::leader::inspect::throttles::BucketWalk;
use crate::leader::inspect::work::WorkQueries;
use crate::leader::script::AfterCheck;
use crate::leader::throttle::namespace;

impl Engine {
    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    pub(super) fn on_admin(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: AdminRequest) {
        let (now, wall) = (cx.now, self.core.config().wall_offset.to_wall(cx.now));
        let reply = match request {
            AdminRequest::CreateQueue(spec) => {
                return creator!(self).on_create_queue(cx, to, *spec);
            }
            AdminRequest::UpdateQueue {
                vhost,
                name,
                changes,
            } => {
                return updater!(self).on_update_queue(cx, to, (vhost, name), &changes);
            }
            AdminRequest::CheckScripts {
                on_enqueue,
                on_failure,
            } => {
                return creator!(self).on_check_scripts(cx, to, None, (on_enqueue, on_failure));
            }
            AdminRequest::CheckVhostScripts {
                vhost,
                on_enqueue,
                on_failure,
            } => {
                let scripts = (on_enqueue, on_failure);
                return creator!(self).on_check_scripts(cx, to, Some(vhost), scripts);
            }
            AdminRequest::DeleteQueue { vhost, name } => {
                let found = remover!(self).check_delete(to.conn, (vhost, &name));
                AdminReply::Deleted(found.map(|index| _ = self.delete_queues(cx, [index])))
            }
            AdminRequest::PurgeQueue { vhost, name } => {
                return operation_starter!(self).purge(cx, to, (vhost, &name));
            }
            AdminRequest::Redrive {
                vhost,
                name,
                count,
                reclassify,
            } => {
                return operation_starter!(self).redrive_queue(
                    cx,
                    to,
                    (vhost, &name),
                    (count, reclassify),
                );
            }
            AdminRequest::Explain {
                vhost,
                name,
                message,
            } => {
                let operation = explainer!(self).explain(cx, to, (vhost, &name), message);
                return self.operations.extend(operation);
            }
            AdminRequest::ThrottleStats { name, top_buckets } => {
                let name = namespace::resolve(&self.core, &self.core.throttles, &name);
                let work = Work::Buckets(Box::new(BucketWalk::new(name, None, top_buckets)));
                return self.run_operation(cx, Some(Operation::global(to, work)));
            }
            AdminRequest::ThrottleBucket {
                name,
                shared,
                values,
            } => {
                let name = namespace::resolve(&self.core, &self.core.throttles, &name);
                let of = (name.as_str(), shared, values.as_slice());
                AdminReply::ThrottleBucket(self.inspector().throttle_bucket(now, of))
            }
            AdminRequest::QueueStats { vhost, name } => {
                let operation = operation_starter!(self).stats(cx, to, (vhost, &name));
                return self.run_operation(cx, operation);
            }
            AdminRequest::InspectQueue { vhost, name } => {
                AdminReply::Inspected(self.inspector().inspect((vhost, &name)))
            }
            AdminRequest::ListQueues(vhost) => {
                let work = Work::List(QueueWalk::new(vhost));
                return self.run_operation(cx, Some(Operation::global(to, work)));
            }
            AdminRequest::SetConfig { key, value } => {
                catalog!(self).on_config_request(cx, None, ConfigRequest::Set { key, value })
            }
            AdminRequest::GetConfig { key } => {
                catalog!(self).on_config_request(cx, None, ConfigRequest::Get { key })
            }
            AdminRequest::ListConfig { prefix } => {
                catalog!(self).on_config_request(cx, None, ConfigRequest::List { prefix })
            }
            AdminRequest::VhostConfig(vhost, request) => {
                catalog!(self).on_config_request(cx, Some(vhost), request)
            }
            AdminRequest::SetRebalancing(rebalancing) => {
                catalog!(self).change(cx, |it| ClusterAdmin(it).set_rebalancing(now, rebalancing));
                AdminReply::RebalancingSet
            }
            AdminRequest::ClusterStatus => {
                let queues = Balancer::new(&self.core, &self.directory, &mut self.moves)
                    .queues_by_group()
                    .queues;
                AdminReply::ClusterStatus(ClusterAdmin(&self.core).status(now, queues))
            }
            AdminRequest::ChangeCluster(_) => {
                AdminReply::ClusterChanged(Err(tanda_model::ClusterChangeError::NodeNotFound))
            }
            AdminRequest::CreateApiKey(new) => AdminReply::ApiKeyCreated(
                catalog!(self).try_change(cx, |it| ApiKeyAdmin(it).create(wall, &new, None)),
            ),
            AdminRequest::CreateBoundApiKey { new, vhost } => AdminReply::ApiKeyCreated(
                catalog!(self).try_change(cx, |it| ApiKeyAdmin(it).create(wall, &new, Some(vhost))),
            ),
            AdminRequest::Bootstrap { hash } => AdminReply::Bootstrapped(
                catalog!(self).try_change(cx, |it| ApiKeyAdmin(it).bootstrap(wall, hash)),
            ),
            AdminRequest::RevokeApiKey { id } => AdminReply::ApiKeyRevoked(
                catalog!(self).change(cx, |it| ApiKeyAdmin(it).revoke(wall, &id)),
            ),
            AdminRequest::ListApiKeys => AdminReply::ApiKeys(ApiKeyAdmin(&self.core).list()),
            AdminRequest::SetAcl { id, grants } => AdminReply::AclSet(
                catalog!(self).try_change(cx, |it| ApiKeyAdmin(it).set_acl(&id, grants)),
            ),
            AdminRequest::GetAcl { id } => AdminReply::Acl(ApiKeyAdmin(&self.core).acl(&id)),
            AdminRequest::User(request) => AdminReply::User(
                catalog!(self).change(cx, |it| UserAdmin(it).decide(wall, request)),
            ),
            AdminRequest::OpenVhost { name } => {
                AdminReply::Vhost(VhostAdmin(&self.core).open(&name))
            }
            AdminRequest::CreateVhost { name } => AdminReply::VhostChanged(
                catalog!(self).try_change(cx, |it| VhostAdmin(it).create(&name)),
            ),
            AdminRequest::DeleteVhost { name } => {
                let found = catalog!(self).check_delete_vhost(&name);
                if let Ok(id) = found {
                    if self
                        .vhost_deletions
                        .begin(cx, &mut self.core.change(), id, to)
                    {
                        return;
                    }
                    self.delete_in_vhost(cx, VhostSlice::Vhost(id, Vec::new()));
                }
                AdminReply::VhostDeleted(found)
            }
            AdminRequest::ListVhosts => AdminReply::Vhosts(VhostAdmin(&self.core).list()),
            AdminRequest::DeclareExchange(spec) => {
                AdminReply::ExchangeDeclared(catalog!(self).declare_exchange(cx, &spec))
            }
            AdminRequest::DeleteExchange {
                vhost,
                name,
                if_unused,
            } => {
                let decision =
                    ExchangeAdmin::new(&self.core, &self.watches).delete(vhost, &name, if_unused);
                AdminReply::ExchangeDeleted(catalog!(self).try_execute(cx, decision))
            }
            AdminRequest::Bind(spec) => return catalog!(self).on_bind(cx, to, &spec),
            AdminRequest::Unbind(spec) => AdminReply::Unbound(
                catalog!(self).try_change(cx, |it| BindingAdmin(it).unbind(to.conn, &spec)),
            ),
            AdminRequest::ListExchanges { vhost } => {
                AdminReply::Exchanges(ExchangeAdmin::new(&self.core, &self.watches).list(vhost))
            }
            AdminRequest::ListBindings { vhost } => {
                AdminReply::Bindings(BindingAdmin(&self.core).list(vhost))
            }
            AdminRequest::CountVhost { vhost } => AdminReply::VhostCounts(VhostCounts {
                keys: self.core.state().keyspaces.count(vhost) as u64,
                queues: self.core.queues().count_in(vhost) as u64,
            }),
            AdminRequest::ListChannels {
                vhost,
                exchange,
                answer_bytes_max,
            } => {
                let found = ExchangeAdmin::new(&self.core, &self.watches).list_channels(
                    vhost,
                    &exchange,
                    answer_bytes_max,
                );
                AdminReply::Channels(found)
            }
            AdminRequest::ListQueuesOf { vhost } => {
                let operation = operation_starter!(self).list_queues_of(cx, to, vhost);
                return self.run_operation(cx, operation);
            }
            AdminRequest::DeclareQueue(declare) => {
                return declarer!(self).on_declare_queue(cx, to, declare);
            }
            AdminRequest::RemoveQueue {
                vhost,
                name,
                if_unused,
                if_empty,
            } => {
                let only = OnlyIf::amqp(if_unused, if_empty);
                return self.on_remove_queue(cx, to, (vhost, &name), only);
            }
            AdminRequest::RemoveIdleQueue { vhost, name } => {
                return self.on_remove_queue(cx, to, (vhost, &name), OnlyIf::IDLE);
            }
            AdminRequest::Manage(request) => {
                return self.on_manage(cx, to, *request);
            }
            AdminRequest::Group(request) => {
                self.on_group_request(cx, to, *request);
                return self.run_local_steps(cx);
            }
            AdminRequest::RemoveOwnQueues => {
                self.closed
                    .close_owned(&mut self.core.change(), to.conn, Some(to));
                return self.delete_closed(cx);
            }
            AdminRequest::Purge { vhost, name } => {
                let operation = operation_starter!(self).purge_named(cx, to, (vhost, &name));
                return self.run_operation(cx, operation);
            }
        };
        self.answer(cx, to, reply);
    }

    fn on_manage(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        match request {
            Request::Browse(it) => operation_starter!(self).on_browse_request(cx, to, it),
            Request::Messages(it) => operation_starter!(self).on_message_request(cx, to, it),
            Request::Consumers(it) => ConsumerQueries::new(&self.core, &self.core.consumers)
                .on_consumer_request(cx, to, it),
            Request::Monitor(it) => metric_queries!(self).on_metrics_request(cx, to, it),
            Request::Catalog(q) => cx.answer(to, CatalogQueries(&self.core).on_request(&q).into()),
            Request::Work(it) => {
                let reply = WorkQueries::new(&self.core, cx.now).on_request(cx, &it);
                reply_after(cx, to, Lsn::ZERO, reply.into());
            }
            Request::Routing(it) => RouteQueries::new(&self.core, &mut self.routes, &self.watches)
                .on_route_request(cx, to, it),
            Request::Policy(it) => {
                let due = policy_admin!(self).on_policy_request(cx, to, it);
                if let Some((to, reply)) = due {
                    self.answer(cx, to, reply.into());
                }
            }
            Request::Quotas(it) => {
                let reply = catalog!(self).on_quota_request(cx, it);
                self.answer(cx, to, reply.into());
            }
            Request::Controls(it) => ControlAdmin(&mut self.core.change()).on_request(cx, to, it),
            Request::JobBatches(it) => job_batch_admin!(self).on_request(cx, to, it),
            Request::Reports(it) => {
                let operation = report_admin!(self).on_request(cx, to, it);
                self.run_operation(cx, operation);
            }
            Request::Schedules(it) => schedule_admin!(self).on_request(cx, to, it),
            Request::Import(CheckImport(it)) => message_importer!(self).on_check(cx, to, &it),
            Request::Import(ImportMessages(it)) => message_importer!(self).on_import(cx, to, &it),
            Request::Import(RestoreMessages(it)) => operation_starter!(self).restore(cx, to, it),
            Request::Import(FindMessages(it)) => operation_starter!(self).find(cx, to, it),
            Request::Import(FindKnownJobs(it)) => operation_starter!(self).find_known(cx, to, &it),
            Request::DefineQueue(it) => creator!(self).on_define_queue(cx, to, it),
            Request::ImportQueue(it) => declarer!(self).on_import_queue(cx, to, it),
            Request::ChangeSettings(it) => updater!(self).on_change_settings(cx, to, it),
            Request::Settings(it) => cx.answer(to, self.inspector().on_settings(&it).into()),
            Request::Throttles(it) => self.on_throttles(cx, to, it),
        }
    }

    fn on_throttles(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: throttles::Request) {
        use throttles::{Reply, Request};
        let reply = match request {
            Request::ListThrottles(it) => {
                let after = it.after.as_deref();
                Reply::ListThrottles(self.inspector().throttles_after(after, it.limit))
            }
            Request::ReadOverriddenBuckets(it) => self.inspector().overridden_buckets(cx.now, &it),
            Request::ShowThrottleVariant(it) => {
                let name = namespace::resolve(&self.core, &self.core.throttles, &it.name);
                let walk = BucketWalk::new(name, Some(it.variant), it.top_buckets);
                let work = Work::Buckets(Box::new(walk));
                return self.run_operation(cx, Some(Operation::global(to, work)));
            }
        };
        reply_after(cx, to, self.core.catalog_lsn(), reply.into());
    }

    /// Continues a request whose scripts are valid.
    pub(super) fn on_scripts_checked(&mut self, cx: &mut Cx<'_>, to: ReplyTo, then: AfterCheck) {
        match then {
            AfterCheck::Create(new) => creator!(self).finish(cx, to, *new),
            // Nothing would delete the queue of a connection that has ended.
            AfterCheck::Declare(it)
                if it.exclusive && self.core.consumers.conn(to.conn).is_none() => {}
            AfterCheck::Declare(it) => declarer!(self).finish(cx, to, &it),
            AfterCheck::Update(it) => {
                updater!(self).finish(cx, to, &it);
                updater!(self).continue_after(cx, &it);
            }
            AfterCheck::Nothing(_) => cx.answer(to, AdminReply::ScriptsChecked(Ok(()))),
        }
    }

    /// Replies, after the data groups have the change if they need a copy of it.
    pub(super) fn answer(&mut self, cx: &mut Cx<'_>, to: ReplyTo, reply: AdminReply) {
        if !sharing::is_shared_change(&reply) || self.directory.data_groups().next().is_none() {
            return cx.answer(to, reply);
        }
        let version = self.core.shared().version();
        self.sharing.confirmations.hold(cx.now, version, to, reply);
    }
}
