//! Applies definitions in an order that neither widens access nor loses messages.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
};

use tanda_model::{
    ADMINISTRATOR, AdminCall, Destination, NewTopicPermissions, NewVhostPermissions,
    PermissionError, Resource, Subject, VhostId,
    admin::admin_call,
    manage::{
        policy::{ListVhostMetadata, PolicyEntry, SetVhostMetadata},
        quotas::ChangeQuota,
    },
};
use tanda_runtime::client::ClientError;

use super::{
    Broker, Definitions, FailedEntries, InVhost, Item, Queue, ReadUser, change,
    metadata::MetadataChange,
    policy::{
        import::{Origin, PolicyImport},
        scope::Scope,
        store,
    },
    refusal::{Outcome, Refusal},
    report::{Report, quote},
    routes::BrokenRoutes,
    schedule::{ScheduleEntry, import_note},
    storable::{Located, Storable},
    target::Target,
};
use crate::{
    collections::{self, CollectTree},
    listing,
};

const USER_FAILED: &str = "not granted, because the user's own entry failed";
const TOPIC_FAILED: &str = "not granted, because a topic permission that restricts it failed";
const TWIN_FAILED: &str = "not granted, because another entry for the same permissions failed";

/// Applies definitions to the running broker. Existing objects stay.
///
/// # Errors
/// When the broker does not answer; the entries applied until then stay.
pub(crate) fn load(
    definitions: Definitions,
    mut broker: Broker<'_>,
) -> Pin<Box<dyn Future<Output = Result<Report, ClientError>> + Send + '_>> {
    // An `async fn` would be compiled again in `server`.
    Box::pin(async move { load_into(definitions, &mut broker).await })
}

pub(super) async fn load_into(
    definitions: Definitions,
    target: &mut impl Target,
) -> Result<Report, ClientError> {
    let mut import = Import {
        target,
        vhosts: BTreeMap::new(),
        routes: BrokenRoutes::of(&definitions),
        failed: definitions.failed,
        report: definitions.report,
    };
    import.vhosts(definitions.vhosts).await?;
    import.users(definitions.users).await?;
    // Restrictions come first, so that a grant is never in force without them.
    let lowered = import
        .limits(definitions.limits, &definitions.queues)
        .await?;
    import.restrict(definitions.topic_permissions).await?;
    import.grant(definitions.permissions).await?;
    import.revoke_failed().await?;
    for Item { label, value } in definitions.global_parameters {
        let outcome = import.change(value).await?;
        import.record("global_parameters", &label, outcome);
    }
    // A tenant's lower limit must apply before a queue or policy raises the declared one.
    for (item, outcome) in import.store(definitions.overrides).await? {
        import.record(super::overrides::LIST, &item.label, outcome);
    }
    import
        .declare("exchanges", definitions.exchanges, |it| {
            Destination::Exchange(it.name)
        })
        .await?;
    import.queues(definitions.queues).await?;
    for Item { label, value } in lowered {
        if let failed @ Err(_) = import.change(value).await? {
            import.record("limits", &label, failed);
        }
    }
    import
        .declare("bindings", definitions.bindings, |it| {
            Destination::Exchange(it.source)
        })
        .await?;
    // A new limit dead-letters a backlog at once, so its route must exist by then.
    import
        .policies(definitions.policies, definitions.origin)
        .await?;
    // A schedule can be due at once, so its queue must have all its settings by then.
    import.schedules(definitions.schedules).await?;
    Ok(import.report)
}

/// An import in progress.
struct Import<'a, T> {
    target: &'a mut T,
    vhosts: BTreeMap<String, VhostId>,
    routes: BrokenRoutes,
    failed: FailedEntries,
    report: Report,
}

impl<T: Target> Import<'_, T> {
    async fn vhosts(
        &mut self,
        items: Vec<Item<InVhost<MetadataChange>>>,
    ) -> Result<(), ClientError> {
        let mut created = Vec::new();
        for item in items {
            let name = item.value.0.clone();
            match self.change(admin_call::CreateVhost { name }).await? {
                Ok(()) => created.push(item),
                failed => _ = self.record("vhosts", &item.label, failed),
            }
        }
        let mut current = BTreeMap::new();
        for (vhost, metadata) in self.target.ask(ListVhostMetadata {}).await? {
            self.vhosts.insert(vhost.name.clone(), vhost.id);
            current.insert(vhost.name, (vhost.id, metadata));
        }
        for Item { label, value } in created {
            let mut outcome = Ok(());
            if let Some((vhost, before)) = current.get_mut(&value.0) {
                let (vhost, metadata) = (*vhost, value.1.apply(before.clone()));
                if metadata != *before {
                    before.clone_from(&metadata);
                    outcome = self.change(SetVhostMetadata { vhost, metadata }).await?;
                }
            }
            self.record("vhosts", &label, outcome);
        }
        Ok(())
    }

    async fn users(&mut self, mut items: Vec<Item<ReadUser>>) -> Result<(), ClientError> {
        // The new administrators come first, because the last one cannot lose its tag. Sorting by
        // name keeps the order of one user's entries.
        let all = items.iter().map(|it| &it.value.new);
        let tagged = all.filter(|it| it.tags.iter().flatten().any(|tag| tag == ADMINISTRATOR));
        let names: BTreeSet<_> = tagged.map(|it| it.name.clone()).collect_tree();
        collections::sort_by_key(&mut items, |it| !names.contains(&it.value.new.name));
        for Item { label, value } in items {
            let user = self.target.prepare(value).await?;
            let name = user.name.clone();
            let outcome = match self.target.check_password(&user.password) {
                Ok(()) => self.change(admin_call::PutUser { new: user }).await?,
                Err(error) => Err(error.into()),
            };
            if !self.record("users", &label, outcome) {
                self.failed.users.insert(name);
            }
        }
        for name in &self.failed.users {
            if self.target.user(name).is_some() {
                let stale = format!("user {} would keep its old password and tags", quote(name));
                self.report.stale_access.push(stale);
            }
        }
        Ok(())
    }

    /// A virtual host can have more queues than its limit, and its export must still be importable.
    /// Such a limit is therefore raised to the document's queues, and returned to be set later.
    async fn limits(
        &mut self,
        items: Vec<Item<ChangeQuota>>,
        queues: &[Item<InVhost<Queue>>],
    ) -> Result<Vec<Item<ChangeQuota>>, ClientError> {
        let mut counts = BTreeMap::<_, i64>::new();
        for (vhost, _) in queues.iter().map(|it| &it.value) {
            *counts
                .entry(Subject::Vhost(vhost.as_str().into()))
                .or_default() += 1;
        }
        let mut later = Vec::new();
        for item in items {
            let mut raised = item.value.clone();
            let count = counts.get(&raised.subject).copied().unwrap_or(0);
            for (_, max) in raised
                .changes
                .iter_mut()
                .filter(|(resource, _)| *resource == Resource::Queues)
            {
                *max = max.map(|max| if max < 0 { max } else { max.max(count) });
            }
            let is_raised = raised.changes != item.value.changes;
            let outcome = self.change(raised).await?;
            if self.record("limits", &item.label, outcome) && is_raised {
                later.push(item);
            }
        }
        Ok(later)
    }

    async fn restrict(&mut self, items: Vec<Item<NewTopicPermissions>>) -> Result<(), ClientError> {
        for Item { label, value } in items {
            let scope = (Some(value.user.clone()), Some(value.vhost.clone()));
            let outcome = if self.failed.users.contains(&value.user) {
                Err(Refusal::Invalid(USER_FAILED.to_owned()))
            } else {
                let request = admin_call::SetTopicPermissions { new: value };
                self.change(request).await?
            };
            if !self.record("topic_permissions", &label, outcome) {
                self.failed.topics.insert(scope);
            }
        }
        // A virtual host that does not exist may be a misspelling of any other.
        let topics = std::mem::take(&mut self.failed.topics).into_iter();
        let known = |vhost: Option<String>| vhost.filter(|it| self.vhosts.contains_key(it));
        self.failed.topics = topics.map(|(user, vhost)| (user, known(vhost))).collect();
        Ok(())
    }

    async fn grant(&mut self, items: Vec<Item<NewVhostPermissions>>) -> Result<(), ClientError> {
        for Item { label, value } in items {
            let scope = (value.user.clone(), value.vhost.clone());
            let withheld = |reason: &str| Err(Refusal::Invalid(reason.to_owned()));
            let outcome = if self.failed.users.contains(&value.user) {
                withheld(USER_FAILED)
            } else if self.failed.has_topic(&value.user, &value.vhost) {
                withheld(TOPIC_FAILED)
            } else if self.failed.permissions.contains(&scope) {
                withheld(TWIN_FAILED)
            } else {
                let request = admin_call::SetPermissions { new: value };
                self.change(request).await?
            };
            if !self.record("permissions", &label, outcome) {
                self.failed.permissions.insert(scope);
            }
        }
        Ok(())
    }

    /// Clears a user's earlier permissions in each virtual host where a permission or a topic
    /// permission failed, since they may allow more than the document intends.
    async fn revoke_failed(&mut self) -> Result<(), ClientError> {
        let mut scopes = std::mem::take(&mut self.failed.permissions);
        let topics = self.failed.topics.iter().cloned();
        scopes.extend(topics.filter_map(|(user, vhost)| user.zip(vhost)));
        for (user, vhost) in scopes {
            let found = self.target.user(&user);
            if !found.is_some_and(|it| it.permissions.contains_key(&*vhost)) {
                continue;
            }
            let label = format!(
                "permissions of user {} in virtual host {}",
                quote(&user),
                quote(&vhost)
            );
            let request = admin_call::ClearPermissions { user, vhost };
            let reason = match self.change(request).await? {
                Ok(()) => "the user now has none there, because an entry for them failed".into(),
                Err(Refusal::Missing(_)) => continue,
                Err(Refusal::Invalid(reason)) => {
                    self.report
                        .stale_access
                        .add(&label, "they are still in force");
                    format!("they could not be cleared: {reason}")
                }
            };
            self.report.refused.add(&label, reason);
        }
        Ok(())
    }

    /// `broken_by` names the queue or exchange whose routes are incomplete if an entry fails.
    async fn declare<S: Storable>(
        &mut self,
        list: &'static str,
        items: Vec<Item<InVhost<S>>>,
        broken_by: fn(S) -> Destination,
    ) -> Result<(), ClientError> {
        for (Item { label, value }, outcome) in self.store(items).await? {
            if !self.record(list, &label, outcome) {
                self.routes.add((value.0, broken_by(value.1)));
            }
        }
        Ok(())
    }

    async fn queues(&mut self, mut items: Vec<Item<InVhost<Queue>>>) -> Result<(), ClientError> {
        collections::sort_by_key(&mut items, |it| it.value.1.is_automatic());
        self.declare("queues", items, |it| Destination::Queue(it.name))
            .await
    }

    async fn policies(
        &mut self,
        items: Vec<Item<InVhost<PolicyEntry>>>,
        origin: Origin,
    ) -> Result<(), ClientError> {
        let mut by_vhost = BTreeMap::<_, Vec<_>>::new();
        for Item { label, value } in items {
            let (vhost, mut value) = value;
            let Some(&id) = self.vhosts.get(&vhost) else {
                self.record(
                    "policies",
                    &label,
                    Err(PermissionError::VhostNotFound.into()),
                );
                continue;
            };
            let converted = store::convert_keys(self.target, id, &mut value).await?;
            if let Err(problem) = converted.and(store::check(self.target, id, &value).await?) {
                self.report.refused.add(&label, problem);
                let value = (Some(vhost), Scope::of(&value));
                self.failed.policies.push(Item { label, value });
            } else {
                by_vhost
                    .entry((vhost, id))
                    .or_default()
                    .push(Item { label, value });
            }
        }
        for ((vhost, id), items) in by_vhost {
            let stored = listing::policies(self.target, id).await?;
            let mut import = PolicyImport::new(items, &stored, origin, &mut self.report);
            for Item { label, value } in &self.failed.policies {
                if value.0.as_ref().is_none_or(|it| *it == vhost) {
                    import.withhold_for(label, &value.1);
                    tokio::task::coop::consume_budget().await;
                }
            }
            import.withhold_unrouted(&vhost, &self.routes);
            let changed = import.store(self.target, id).await?;
            self.report.policies.insert(vhost, changed);
        }
        Ok(())
    }

    async fn schedules(
        &mut self,
        items: Vec<Item<InVhost<ScheduleEntry>>>,
    ) -> Result<(), ClientError> {
        for (Item { label, value }, outcome) in self.store(items).await? {
            if self.record("tanda_schedules", &label, outcome)
                && let Some(warning) = value.1.request.spec.rule.downgrade_warning()
            {
                self.report.skipped.add(&label, import_note(&warning));
            }
        }
        Ok(())
    }

    /// Stores the entries of one list, and returns each with its outcome.
    async fn store<S: Storable>(
        &mut self,
        items: Vec<Item<InVhost<S>>>,
    ) -> Result<Vec<(Item<InVhost<S>>, Outcome)>, ClientError> {
        let locate = |item: Item<InVhost<S>>| Located {
            vhost: self.vhosts.get(&item.value.0).copied(),
            item,
        };
        let all: Vec<_> = items.into_iter().map(locate).collect();
        let outcomes = change::run_all(self.target, &all).await?;
        Ok(all.into_iter().map(|it| it.item).zip(outcomes).collect())
    }

    async fn change<R, E: Into<Refusal>>(
        &mut self,
        call: impl AdminCall<Reply = Result<R, E>>,
    ) -> Result<Outcome, ClientError> {
        Ok(self.target.ask(call).await?.map(drop).map_err(E::into))
    }

    /// Adds an entry to the report. False when it failed.
    fn record(&mut self, list: &'static str, label: &str, outcome: Outcome) -> bool {
        match outcome {
            Ok(()) => *self.report.imported.entry(list).or_default() += 1,
            Err(Refusal::Missing(reason)) if self.target.is_incomplete() => {
                let reason =
                    format!("it fails unless the data directory has what it needs: {reason}");
                self.report.skipped.add(label, reason);
            }
            Err(Refusal::Missing(reason) | Refusal::Invalid(reason)) => {
                self.report.refused.add(label, reason);
                return false;
            }
        }
        true
    }
}
