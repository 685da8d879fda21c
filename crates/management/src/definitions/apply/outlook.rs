//! The queues and policies that virtual hosts would have, and what follows from them.

use std::collections::{BTreeMap, BTreeSet};

use tanda_api::policy::Loss;
use tanda_engine::PolicyPreview;
use tanda_model::{
    PolicyKind, VhostId, VhostInfo,
    manage::policy::{PolicyEntry, ThrottleOverride},
    settings::{QueueDefinition, QueueSettings},
};
use tanda_runtime::client::{ClientError, LocalClient};

use super::{
    snapshot::Snapshot,
    throttles::{OverrideUnits, ThrottleWarnings},
};
use crate::{
    collections::CollectTree,
    definitions::{
        policy::preview::{OverridesChange, VhostChange},
        report::{Messages, quote},
    },
    settings::deduplication::DedupSettings,
};

/// By the name of the virtual host.
#[derive(Default)]
pub(super) struct Outlooks(pub(super) BTreeMap<String, Outlook>);

/// One virtual host before and after a plan.
pub(super) struct Outlook {
    name: String,
    /// `None` for a new virtual host.
    id: Option<VhostId>,
    queues_before: BTreeMap<String, QueueDefinition>,
    /// The queues of the document, with their automatic dead-letter queues.
    listed: BTreeMap<String, QueueDefinition>,
    policies_before: Vec<PolicyEntry>,
    policies_until_pruning: Vec<PolicyEntry>,
    pub(super) policies_after: Vec<PolicyEntry>,
    overrides: OverrideUnits,
    changed_overrides: OverridesChange,
    /// The final state, and then those that the virtual host passes on its way there.
    stages: Vec<VhostChange>,
}

impl Outlooks {
    pub(super) fn of(&mut self, snapshot: &Snapshot, vhost: &str) -> &mut Outlook {
        self.0.entry(vhost.to_owned()).or_insert_with(|| {
            let queues = snapshot.list(vhost, |it| &it.queues).iter();
            let policies = snapshot.list(vhost, |it| &it.policies);
            Outlook {
                name: vhost.to_owned(),
                id: snapshot.vhosts.get(vhost).map(|(id, _)| *id),
                queues_before: queues
                    .map(|(name, it)| (name.to_string(), it.clone()))
                    .collect_tree(),
                listed: BTreeMap::new(),
                policies_before: policies.to_vec(),
                policies_until_pruning: policies.to_vec(),
                policies_after: policies.to_vec(),
                overrides: OverrideUnits::of(snapshot.list(vhost, |it| &it.overrides)),
                changed_overrides: OverridesChange::default(),
                stages: Vec::new(),
            }
        })
    }
}

impl Outlook {
    pub(super) fn current(&self, queue: &str) -> Option<QueueDefinition> {
        self.queues_before.get(queue).cloned()
    }

    pub(super) fn is_listed(&self, queue: &str) -> bool {
        self.listed.contains_key(queue)
    }

    pub(super) fn set_queue(&mut self, name: &str, own: QueueDefinition) {
        if own.is_paired {
            self.listed
                .insert(format!("{name}.dlq"), own.of_dead_letter_queue());
        }
        self.listed.insert(name.to_owned(), own);
    }

    pub(super) fn set_policy(&mut self, entry: PolicyEntry) {
        for all in [&mut self.policies_until_pruning, &mut self.policies_after] {
            all.retain(|it| it.id() != entry.id());
            all.push(entry.clone());
        }
    }

    pub(super) fn prune_policy(&mut self, id: (PolicyKind, &str)) {
        self.policies_after.retain(|it| it.id() != id);
    }

    pub(super) fn set_override(&mut self, entry: &ThrottleOverride) {
        self.overrides.set(entry);
        self.changed_overrides.0.push(entry.clone());
    }

    pub(super) fn prune_override(&mut self, entry: &ThrottleOverride) {
        self.overrides.prune(entry);
        self.changed_overrides.0.push(ThrottleOverride {
            limits: Vec::new(),
            ..entry.clone()
        });
    }

    /// The final settings of every queue. This blocks.
    pub(super) fn settings(&self) -> Result<Vec<(&str, QueueSettings)>, String> {
        let mut policies = compile(&self.policies_after)?;
        let others = self
            .queues_before
            .iter()
            .filter(|(name, _)| !self.listed.contains_key(*name));
        let all = self.listed.iter().chain(others);
        Ok(all
            .map(|(name, own)| (name.as_str(), policies.settings(name, own)))
            .collect())
    }

    /// Prepares [`Self::losses`], and returns warnings. This blocks.
    pub(super) fn resolve(&mut self, is_replicated: bool) -> Result<Vec<String>, String> {
        let mut before = compile(&self.policies_before)?;
        let mut stages = vec![
            &self.policies_after,
            &self.policies_until_pruning,
            &self.policies_before,
        ];
        stages.dedup();
        for stage in stages {
            let mut policies = compile(stage)?;
            let mut affected = Vec::new();
            for (name, own) in &self.queues_before {
                let old = before.settings(name, own);
                let own = self.listed.get(name).unwrap_or(own);
                if policies.settings(name, own) != old {
                    affected.push((name.clone(), old, own.clone()));
                }
            }
            if !affected.is_empty() || self.stages.is_empty() {
                self.stages.push(VhostChange {
                    policies,
                    queues: self.listed.clone(),
                    affected,
                });
            }
        }
        let settings = self.settings()?;
        let throttles = ThrottleWarnings {
            vhost: &self.name,
            settings: &settings,
            listed: &self.listed,
            overrides: &self.overrides,
        };
        let mut warnings = throttles.all();
        warnings.extend(self.unused_dedup_keys(&settings, is_replicated));
        Ok(warnings)
    }

    /// Warnings for the queues that the document does not list. The dry run checks the others.
    fn unused_dedup_keys(&self, all: &[(&str, QueueSettings)], is_replicated: bool) -> Vec<String> {
        let mut warnings = Messages::default();
        for (name, it) in all.iter().filter(|(name, _)| !self.is_listed(name)) {
            if let Some(key) = &it.dedup_key
                && let Some(own) = self.queues_before.get(*name)
                && !own.is_dead_letter_queue
                && let Some(need) = (DedupSettings {
                    key,
                    is_durable: own.durable,
                    has_script: it.on_enqueue.is_some(),
                })
                .unmet_need(is_replicated)
            {
                let [queue, vhost] = [*name, &self.name].map(quote);
                warnings.push(format!(
                    "queue {queue} in virtual host {vhost} {}",
                    need.problem()
                ));
            }
        }
        warnings.lines()
    }

    pub(super) async fn losses(self, client: &LocalClient) -> Result<Vec<Loss>, ClientError> {
        let Some(id) = self.id else {
            return Ok(Vec::new());
        };
        let vhost = VhostInfo {
            id,
            name: self.name,
        };
        let mut all = Vec::new();
        let mut to_confirm = BTreeSet::new();
        for (index, stage) in self.stages.into_iter().enumerate() {
            for mut loss in stage.losses(client, &vhost).await? {
                let is_new = loss.needs_confirmation()
                    && to_confirm.insert((loss.queue.clone(), loss.key.clone()));
                if index == 0 {
                    all.push(loss);
                } else if is_new {
                    loss.description
                        .insert_str(0, "until the policies have changed, ");
                    all.push(loss);
                }
            }
        }
        let overrides = self.changed_overrides;
        all.extend(overrides.losses(client, &vhost, &|_| true).await?);
        Ok(all)
    }
}

fn compile(policies: &[PolicyEntry]) -> Result<PolicyPreview, String> {
    PolicyPreview::new(policies).map_err(|it| it.text)
}
