//! Policies and other parameters.

use crate::leader::context::Cx;
use crate::manage::policy::{ListPolicies, PolicyEntry, Reply, Request};
use crate::{Engine, ReplyTo};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let admin = engine.parameter_admin();
    let reply = match request {
        Request::SetPolicy(it) => {
            let entries = [PolicyEntry::new(it.kind, it.policy)];
            return engine.store_policies(cx, to, it.vhost, &entries, Reply::SetPolicy);
        }
        Request::SetPolicies(it) => {
            return engine.store_policies(cx, to, it.vhost, &it.entries, Reply::SetPolicies);
        }
        Request::ListPolicyEntries(it) => {
            Reply::ListPolicyEntries(engine.state.parameters.policies_of(it.vhost).collect())
        }
        Request::ClearPolicy(it) => {
            match engine.clear_policy(cx, to, it.vhost, it.kind, &it.name) {
                true => return,
                false => Reply::ClearPolicy(false),
            }
        }
        Request::ListPolicies(ListPolicies { vhost, kind }) => {
            let all = engine.state.parameters.policies();
            let selected = all.filter(|it| it.1.kind == kind && vhost.is_none_or(|id| id == it.0));
            Reply::ListPolicies(selected.map(|(id, it)| (id, it.policy)).collect())
        }
        Request::SetVhostMetadata(it) => {
            let decision = admin.set_metadata(it.vhost, &it.metadata);
            Reply::SetVhostMetadata(engine.try_execute(cx, decision).map(drop))
        }
        Request::ListVhostMetadata(_) => {
            let all = engine.vhost_admin().list().into_iter();
            let all = all.map(|vhost| {
                let metadata = engine.state.parameters.metadata(vhost.id);
                (vhost, metadata)
            });
            Reply::ListVhostMetadata(all.collect())
        }
        Request::SetParameter(it) => {
            let decision = admin.set(it.key, it.value);
            Reply::SetParameter(engine.try_execute(cx, decision))
        }
        Request::ClearParameter(it) if it.key.is_reserved() => Reply::ClearParameter(false),
        Request::ClearParameter(it) => {
            let decision = admin.clear(it.key);
            Reply::ClearParameter(engine.execute(cx, decision))
        }
        Request::ListParameters(it) => Reply::ListParameters(admin.list(it.vhost)),
    };
    engine.answer(cx, to, reply.into());
}
