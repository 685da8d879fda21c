//! A data group's side of the meta group's orders.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tanda_model::cluster::call::{CallKind, Return, ReturnKind};
use tanda_model::cluster::catalog::{CatalogChanges, Shared, SharedConfig, Survey};
use tanda_model::{ConfigChange, GroupId, GroupReply, ParameterKey, ReplyTo};
use tanda_routing::TopologyRecord;

use super::sharing::Sharing;
use crate::leader::context::Cx;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::policy::Policies;
use crate::leader::store::QueueStore;
use crate::leader::throttle::overrides::OverrideAdmin;
use crate::record::catalog::CatalogRecord;
use crate::record::parameter::ParameterRecord;
use crate::throttle::registry::Throttles;

/// Copies the meta group's settings, and reports this group's queues.
#[derive(derive_more::Constructor)]
pub(crate) struct Orders<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    policies: &'a mut Policies,
    sharing: &'a mut Sharing,
    calls: &'a mut Calls,
}

impl Orders<'_> {
    /// Logs a higher epoch. Returns the known one if this one is lower.
    pub(crate) fn raise_epoch(&mut self, cx: &mut Cx<'_>, epoch: u64) -> Option<u64> {
        let key = ParameterKey {
            vhost: None,
            component: "group".to_owned(),
            name: "epoch".to_owned(),
        };
        let stored = self.store.state().parameters.get(&key);
        let known = stored.and_then(|it| core::str::from_utf8(it).ok()?.parse().ok());
        if known < Some(epoch) {
            let value = Some(Bytes::from(epoch.to_string()));
            self.store.commit(cx, ParameterRecord { key, value }.into());
            // The new leader of the meta group may not know this group's present throttles.
            self.throttles.redeclare();
            self.sharing.reports.on_new_meta_leader();
        }
        known.filter(|known| *known > epoch)
    }

    pub(crate) fn survey(&mut self, with_queues: bool) -> ReturnKind {
        let queues = with_queues.then(|| {
            let sources = self
                .store
                .queues()
                .iter()
                .filter(|(_, queue)| !queue.is_dead_letter());
            let entries = sources.map(|(_, it)| (it.identity().id, it.placement().is_frozen()));
            let mut all: Vec<_> = entries.collect();
            all.sort_unstable();
            all
        });
        let survey = Survey {
            stored_bytes: self.store.quotas().stored_bytes(),
            queues,
            next_id: self.store.queues().next_id().0,
        };
        match self.store.quotas_mut().take_refusals() {
            refusals if refusals.is_empty() => ReturnKind::Surveyed(survey),
            refusals => ReturnKind::SurveyedWithRefusals(survey, refusals),
        }
    }

    /// Makes this group's copy of the catalog equal to the meta group's.
    pub(crate) fn adopt(&mut self, cx: &mut Cx<'_>, to: ReplyTo, shared: Shared) {
        let wanted: BTreeSet<_> = shared.parameters.iter().map(|(key, _)| key).collect();
        let own = self
            .store
            .state()
            .parameters
            .of_vhosts()
            .map(|(key, _)| key);
        let gone = own
            .filter(|key| !wanted.contains(key))
            .map(|key| (key.clone(), None));
        let mut parameters: Vec<_> = gone.collect();
        parameters.extend(
            shared
                .parameters
                .into_iter()
                .map(|(key, it)| (key, Some(it))),
        );
        let changes = CatalogChanges {
            vhosts: shared.vhosts,
            parameters,
            config: Vec::new(),
            limits: Some(shared.limits),
            throttles: Some(shared.throttles),
        };
        self.adopt_changes(cx, to, changes);
    }

    /// Applies the changes that this group's copy lacks.
    pub(crate) fn adopt_changes(&mut self, cx: &mut Cx<'_>, to: ReplyTo, all: CatalogChanges) {
        for (id, name) in all.vhosts {
            if self.store.topology().vhost_name(id).is_none() {
                self.store
                    .commit(cx, TopologyRecord::VhostCreated(id, name.into()).into());
            }
        }
        let mut changes = all.parameters;
        changes.retain(|(key, value)| self.store.state().parameters.get(key) != value.as_ref());
        let keys = changes.iter().map(|(key, _)| key.clone());
        let (overrides, others): (Vec<_>, Vec<_>) = keys.partition(ParameterKey::is_override);
        let vhosts: BTreeSet<_> = others.iter().filter_map(|key| key.vhost).collect();
        // The next leader must not start with a policy but without the one that overrides it.
        let mut step = self.store.atomic_mut().begin(cx);
        for (key, value) in changes {
            self.store
                .commit(&mut step.cx(), ParameterRecord { key, value }.into());
        }
        self.store.atomic_mut().end(step);
        for key in overrides {
            OverrideAdmin::new(self.store, self.throttles).follow(cx.now, &key);
        }
        for vhost in vhosts {
            self.policies.reload(vhost, &self.store.state().parameters);
            self.store.agenda_mut().policies.start_walk(vhost, None);
        }
        for change in all.config {
            self.adopt_entry(cx, change);
        }
        if let Some(limits) = all.limits {
            self.store.quotas_mut().set_byte_limits(&limits);
        }
        if let Some(throttles) = all.throttles {
            self.throttles.set_foreign(throttles);
        }
        self.sharing.unapplied.push(to);
    }

    /// Call after [`Self::adopt`], which creates the virtual hosts.
    pub(crate) fn adopt_config(&mut self, cx: &mut Cx<'_>, config: SharedConfig) {
        if config.is_complete {
            let wanted: BTreeSet<_> = config
                .changes
                .iter()
                .map(|it| (it.scope, &it.key))
                .collect();
            let own = self.store.state().runtime_config.keys(None);
            let gone: Vec<_> = own
                .filter(|(scope, key)| !wanted.contains(&(*scope, key)))
                .collect();
            for (scope, key) in gone {
                let value = None;
                self.adopt_entry(cx, ConfigChange { scope, key, value });
            }
        }
        for change in config.changes {
            self.adopt_entry(cx, change);
        }
    }

    fn adopt_entry(&mut self, cx: &mut Cx<'_>, change: ConfigChange) {
        let own = &self.store.state().runtime_config;
        if own.value(change.scope, &change.key) != change.value.as_ref() {
            self.store.commit(cx, CatalogRecord::Config(change));
        }
    }

    pub(crate) fn answer_applied(&mut self, cx: &mut Cx<'_>) {
        if !self.store.agenda().policies.is_walking() {
            for to in core::mem::take(&mut self.sharing.unapplied) {
                cx.answer(to, GroupReply::Return(Return(ReturnKind::Done)).into());
            }
        }
    }

    pub(crate) fn renew_lease(&mut self, cx: &mut Cx<'_>) {
        if self.store.take_lease_request(cx.now) {
            let call = CallKind::RenewLease {
                group: self.store.config().group,
                is_applying: !self.sharing.unapplied.is_empty(),
            };
            self.calls
                .call(cx, GroupId::META, call, CallPurpose::Lease(cx.now));
        }
    }

    /// The virtual hosts that the meta group no longer has.
    pub(crate) fn stale_vhosts(&self, shared: &Shared) -> Vec<Arc<str>> {
        let wanted: BTreeSet<_> = shared
            .vhosts
            .iter()
            .map(|(id, name)| (*id, name.as_str()))
            .collect();
        let own = self.store.topology().vhosts().iter();
        let stale = own.filter(|(id, name)| !wanted.contains(&(**id, name)));
        stale.map(|(_, name)| Arc::clone(name)).collect()
    }
}
