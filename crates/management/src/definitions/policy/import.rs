//! Imports the policies of one virtual host together.
//!
//! Every object ends with the policy that it had or the one that the document gives it. A refusal
//! therefore extends to each policy that could break this rule.

use std::collections::BTreeMap;

use tanda_model::{
    PolicyKind, VhostId,
    manage::policy::{PolicyEntry, SCOPE_PARAMETERS_MAX, SetPolicies},
};
use tanda_runtime::client::ClientError;

use super::{
    reach::RabbitVersion,
    scope::{LIMIT_KEYS, Scope},
};
use crate::{
    admin::Admin,
    collections,
    definitions::{
        Item,
        report::{Report, quote},
        routes::BrokenRoutes,
    },
};

/// Where a document comes from.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::definitions) struct Origin {
    pub(in crate::definitions) rabbit: Option<RabbitVersion>,
    /// The document names neither a product nor a version.
    pub(in crate::definitions) is_unnamed: bool,
    /// The document is `load_definitions`, which every start imports again.
    pub(in crate::definitions) is_startup: bool,
}

impl Origin {
    /// Whether an earlier start may have stored `entry` as `old`, also with another value of the
    /// option `compatibility`.
    fn may_have_stored(self, entry: &PolicyEntry, old: &PolicyEntry) -> bool {
        let mut as_in_rabbitmq = entry.clone();
        RabbitVersion::V4.keep_reach(&mut as_in_rabbitmq);
        self.is_startup && (old == entry || self.is_unnamed && *old == as_in_rabbitmq)
    }
}

/// The changes to the policies of one virtual host.
pub(in crate::definitions) struct PolicyImport<'a> {
    /// By kind and rank.
    changes: Vec<Change>,
    stored: BTreeMap<(PolicyKind, String), Scope>,
    report: &'a mut Report,
}

struct Change {
    label: String,
    entry: PolicyEntry,
    scope: Scope,
    /// The scope of the stored policy, if the change gives it another.
    former: Option<Scope>,
    /// Says how the policy keeps the reach that it has in RabbitMQ.
    note: Option<String>,
}

impl<'a> PolicyImport<'a> {
    pub(in crate::definitions) fn new(
        items: Vec<Item<PolicyEntry>>,
        stored: &[PolicyEntry],
        origin: Origin,
        report: &'a mut Report,
    ) -> Self {
        let key = |it: &PolicyEntry| (it.kind, it.policy.name.clone());
        let mut newest = BTreeMap::new();
        for item in items {
            if let Some(earlier) = newest.insert(key(&item.value), item) {
                report
                    .skipped
                    .add(&earlier.label, "a later entry has the same name");
            }
        }
        let mut changes = Vec::new();
        for Item {
            label,
            value: mut entry,
        } in newest.into_values()
        {
            let old = stored.iter().find(|it| it.id() == entry.id());
            // With another reach, a restart could put stored messages under another policy.
            let keeps_stored = old.is_some_and(|it| origin.may_have_stored(&entry, it));
            let mut note = origin.rabbit.and_then(|it| it.keep_reach(&mut entry));
            if keeps_stored && note.is_some() && old != Some(&entry) {
                note = Some(STORED_REACH.to_owned());
            }
            let scope = Scope::of(&entry);
            let former = old.map(Scope::of).filter(|it| !it.is_same(&scope));
            let change = Change {
                label,
                entry,
                scope,
                former,
                note,
            };
            if keeps_stored || old == Some(&change.entry) {
                change.count_in(report);
            } else {
                changes.push(change);
            }
        }
        collections::sort_by(&mut changes, |a, b| {
            (a.scope.kind, a.scope.rank()).cmp(&(b.scope.kind, b.scope.rank()))
        });
        let count = changes.len();
        if count > SCOPE_PARAMETERS_MAX {
            let reason = format!(
                "a virtual host may have {SCOPE_PARAMETERS_MAX} policies, not {count}; use fewer"
            );
            changes
                .drain(..)
                .for_each(|it| report.refused.add(&it.label, &reason));
        }
        let stored = stored.iter().map(|it| (key(it), Scope::of(it))).collect();
        Self {
            changes,
            stored,
            report,
        }
    }

    /// Refuses the changes that depend on a refused policy, directly or through each other.
    pub(in crate::definitions) fn withhold_for(&mut self, label: &str, refused: &Scope) {
        let mut withheld = self.take_dependents(label, refused);
        while let Some(next) = withheld.pop() {
            withheld.extend(self.take_dependents(&next.label, &next.scope));
        }
    }

    /// Refuses the limits that would dead-letter messages to a route with a refused entry.
    pub(in crate::definitions) fn withhold_unrouted(&mut self, vhost: &str, routes: &BrokenRoutes) {
        let entries = self.changes.iter().map(|it| &it.entry);
        let affected = entries.filter(|it| routes.affects(vhost, &it.policy.definition));
        let policies: Vec<_> = affected.map(Scope::of).collect();
        let queues = routes.affected_queues(vhost);
        let withheld = self.take(|it| {
            if !it.has_limit() {
                return None;
            }
            let combines = |other: &&Scope| match other.kind == it.scope.kind {
                true => other.name == it.scope.name,
                false => other.may_overlap(&it.scope),
            };
            let owner = match policies.iter().find(combines) {
                Some(policy) => format!("policy {}", quote(&policy.name)),
                None => format!(
                    "queue {}",
                    quote(queues.iter().find(|name| it.scope.names().contains(name))?)
                ),
            };
            Some(format!(
                "an entry on the dead-letter route of {owner} was refused"
            ))
        });
        for it in withheld {
            self.withhold_for(&it.label, &it.scope);
        }
    }

    /// Stores the remaining changes, and returns those that the broker accepted.
    pub(in crate::definitions) async fn store(
        self,
        client: &mut impl Admin,
        vhost: VhostId,
    ) -> Result<Vec<PolicyEntry>, ClientError> {
        if self.changes.is_empty() {
            return Ok(Vec::new());
        }
        let entries = self.changes.iter().map(|it| it.entry.clone()).collect();
        let result = client.ask(SetPolicies { vhost, entries }).await?;
        let mut accepted = Vec::new();
        for it in self.changes {
            if let Err(error) = &result {
                self.report.refused.add(&it.label, &error.text);
            } else {
                it.count_in(self.report);
                accepted.push(it.entry);
            }
        }
        Ok(accepted)
    }

    fn take_dependents(&mut self, label: &str, refused: &Scope) -> Vec<Change> {
        // The stored version of the refused policy stays in force. One check against it suffices.
        let kept = self.stored.remove(&(refused.kind, refused.name.clone()));
        self.take(|it| {
            let overlaps = |scope: &Scope| scope.may_overlap(refused);
            let overlaps_kept =
                |scope: &Scope| kept.as_ref().is_some_and(|it| it.may_overlap(scope));
            let relation = if it.scope.kind != refused.kind {
                (refused.sets_outcome && it.has_limit() && overlaps(&it.scope))
                    .then_some("its limits would apply without")?
            } else if it.scope.name == refused.name || refused.may_displace(&it.scope) {
                "it could take the place of"
            } else {
                it.former
                    .as_ref()
                    .filter(|it| overlaps(it) || overlaps_kept(it))?;
                "its former queues and exchanges could depend on"
            };
            Some(format!("{relation} the refused entry {label}"))
        })
    }

    /// Removes and reports the changes for which `reason` returns a text.
    fn take(&mut self, reason: impl Fn(&Change) -> Option<String>) -> Vec<Change> {
        let refuse = |it: &mut Change| {
            let reason = reason(it).map(|text| format!("not applied, because {text}"));
            reason
                .inspect(|text| self.report.refused.add(&it.label, text))
                .is_some()
        };
        self.changes.extract_if(.., refuse).collect()
    }
}

impl Change {
    fn has_limit(&self) -> bool {
        self.entry.policy.has_any(&LIMIT_KEYS)
    }

    fn count_in(&self, report: &mut Report) {
        let list = match self.entry.kind {
            PolicyKind::Regular => "policies",
            PolicyKind::Operator => "operator_policies",
        };
        *report.imported.entry(list).or_default() += 1;
        if let Some(note) = &self.note {
            report.skipped.add(&self.label, note);
        }
    }
}

const STORED_REACH: &str = "the stored policy still matches other queue types than in RabbitMQ; \
                            `tanda definitions import` changes that";
