//! Policies and other parameters.

use tanda_model::manage::policy::{
    ListPolicies, PolicyEntry, Reply, Request, SetThrottleOverride, ThrottleOverride,
};
use tanda_model::{PolicyKind, ReplyTo, ThrottleLimit, TopologyError, VhostId};

use super::tenant_pauses::TenantPauses;
use crate::leader::catalog::Catalog;
use crate::leader::catalog::parameters::ParameterAdmin;
use crate::leader::catalog::vhosts::VhostAdmin;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::policy::Policies;
use crate::leader::policy::set::PolicySet;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::routing::RouteScratch;
use crate::leader::throttle::overrides::OverrideAdmin;
use crate::leader::watch::Watches;

const UNITS_PER_STEP: usize = 64;

/// Stores policies and parameters.
#[derive(derive_more::Constructor)]
pub(crate) struct PolicyAdmin<'a> {
    core: &'a mut LeaderCore,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    policies: &'a mut Policies,
}

impl PolicyAdmin<'_> {
    /// Returns a reply that is due. That of a changed policy waits until the policy applies.
    #[must_use]
    pub(crate) fn on_policy_request(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        request: Request,
    ) -> Option<(ReplyTo, Reply)> {
        let reply = match request {
            Request::SetPolicy(it) => {
                let entries = [PolicyEntry::new(it.kind, it.policy)];
                return self.store_policies(cx, to, it.vhost, &entries, Reply::SetPolicy);
            }
            Request::SetPolicies(it) => {
                return self.store_policies(cx, to, it.vhost, &it.entries, Reply::SetPolicies);
            }
            Request::ListPolicyEntries(it) => Reply::ListPolicyEntries(
                self.core.state().parameters.policies_of(it.vhost).collect(),
            ),
            Request::ClearPolicy(it) => {
                match self.clear_policy(cx, to, it.vhost, it.kind, &it.name) {
                    true => return Reconfigurer::new(self.core, self.policies).walk_slice(cx),
                    false => Reply::ClearPolicy(false),
                }
            }
            Request::ListPolicies(ListPolicies { vhost, kind }) => {
                let all = self.core.state().parameters.policies();
                let selected =
                    all.filter(|it| it.1.kind == kind && vhost.is_none_or(|id| id == it.0));
                Reply::ListPolicies(selected.map(|(id, it)| (id, it.policy)).collect())
            }
            Request::SetVhostMetadata(it) => {
                let decision = ParameterAdmin(self.core).set_metadata(it.vhost, &it.metadata);
                Reply::SetVhostMetadata(self.catalog().try_execute(cx, decision).map(drop))
            }
            Request::ListVhostMetadata(_) => {
                let all = VhostAdmin(self.core).list().into_iter();
                let all = all.map(|vhost| {
                    let metadata = self.core.state().parameters.metadata(vhost.id);
                    (vhost, metadata)
                });
                Reply::ListVhostMetadata(all.collect())
            }
            Request::SetParameter(it) => {
                let decision = ParameterAdmin(self.core).set(it.key, it.value);
                Reply::SetParameter(self.catalog().try_execute(cx, decision))
            }
            Request::ClearParameter(it) if it.key.is_reserved() => Reply::ClearParameter(false),
            Request::ClearParameter(it) => {
                let decision = ParameterAdmin(self.core).clear(it.key);
                Reply::ClearParameter(self.catalog().execute(cx, decision))
            }
            Request::ListParameters(it) => {
                Reply::ListParameters(ParameterAdmin(self.core).list(it.vhost))
            }
            Request::PauseTenant(it) => match self.pauses().pause(cx, to, &it) {
                Ok(()) => return Reconfigurer::new(self.core, self.policies).walk_slice(cx),
                refused => Reply::PauseTenant(refused),
            },
            Request::ResumeTenant(it) => {
                self.pauses().resume(cx, to, it.vhost, &it.key);
                return Reconfigurer::new(self.core, self.policies).walk_slice(cx);
            }
            Request::ShowTenantPause(it) => {
                let pause = self.pauses().find(it.vhost, &it.key);
                Reply::ShowTenantPause(pause.map(|it| it.report(cx.now)))
            }
            Request::SetThrottleOverride(it) => {
                Reply::SetThrottleOverride(self.set_override(cx, it))
            }
            Request::ListThrottleOverrides(it) => {
                Reply::ListThrottleOverrides(self.overrides().list(&it))
            }
        };
        Some((to, reply))
    }

    fn set_override(
        &mut self,
        cx: &mut Cx<'_>,
        request: SetThrottleOverride,
    ) -> Result<Vec<ThrottleLimit>, TopologyError> {
        let (record, previous) = self.overrides().prepare(request.vhost, &request.entry)?;
        let key = record.key.clone();
        if self.core.parameters().get(&key) != record.value.as_ref() {
            self.core.commit(cx, record.into());
            self.overrides().follow(cx.now, &key);
        }
        Ok(previous)
    }

    /// Gives some overrides the unit of their throttle, so that a later change of the throttle
    /// cannot change their meaning.
    pub(crate) fn add_override_units(&mut self, cx: &mut Cx<'_>) {
        for (vhost, entry) in self.core.throttles.overrides.take_unchecked(UNITS_PER_STEP) {
            let Some(unit) = self.overrides().declared_unit(vhost, &entry.throttle) else {
                return;
            };
            let counts = Some(unit);
            let entry = ThrottleOverride { counts, ..entry };
            // A stored override passes the checks.
            drop(self.set_override(cx, SetThrottleOverride { vhost, entry }));
        }
    }

    const fn pauses(&mut self) -> TenantPauses<'_> {
        TenantPauses::new(self.core, self.policies)
    }

    fn overrides(&mut self) -> OverrideAdmin<'_> {
        OverrideAdmin::new(&self.core.store, &mut self.core.throttles)
    }

    /// Stores policies in one record and starts to apply them; the walk sends the reply. Returns a
    /// reply that is due.
    #[must_use]
    fn store_policies(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        entries: &[PolicyEntry],
        reply: fn(Result<bool, TopologyError>) -> Reply,
    ) -> Option<(ReplyTo, Reply)> {
        let empty = PolicySet::default();
        let set = self.policies.by_vhost.get(&vhost).unwrap_or(&empty);
        let version = self.core.config().cluster_version;
        let known = (entries.iter()).try_for_each(|it| it.policy.check_version(it.kind, version));
        let prepared = known.and_then(|()| set.prepare(entries));
        let admin = ParameterAdmin(self.core);
        let checked = prepared.and_then(|it| Ok((it, admin.set_policies(vhost, entries)?)));
        let (compiled, decision) = match checked {
            Ok(it) => it,
            Err(error) => return Some((to, reply(Err(error)))),
        };
        let mut step = self.core.atomic_mut().begin(cx);
        let is_new = self.catalog().execute(&mut step.cx(), decision);
        self.core.atomic_mut().end(step);
        for it in compiled {
            self.policies.change(vhost, |set| set.insert(it));
        }
        self.core
            .agenda_mut()
            .policies
            .start_walk(vhost, Some((to, reply(Ok(is_new)))));
        Reconfigurer::new(self.core, self.policies).walk_slice(cx)
    }

    /// Deletes a policy. If it existed, this returns true and the walk sends the reply.
    fn clear_policy(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        kind: PolicyKind,
        name: &str,
    ) -> bool {
        let existed = self
            .catalog()
            .change(cx, |it| ParameterAdmin(it).clear(kind.key(vhost, name)));
        if existed {
            self.policies.change(vhost, |set| set.remove(kind, name));
            let reply = Some((to, Reply::ClearPolicy(true)));
            self.core.agenda_mut().policies.start_walk(vhost, reply);
        }
        existed
    }

    fn catalog(&mut self) -> Catalog<'_> {
        Catalog::new(self.core, self.routes, self.watches, self.policies)
    }
}
