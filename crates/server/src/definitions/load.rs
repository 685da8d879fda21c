//! Applies definitions entry by entry, in an order that never widens access.

use std::collections::BTreeMap;

use tanda_engine::{
    AdminCall, BindingSpec, DeclareQueue, ExchangeSpec, NewTopicPermissions, NewVhostPermissions,
    PermissionError, PutUserError, TopologyCode, TopologyError, VhostId, admin_call,
};

use super::{
    Broker, Definitions, Failed, InVhost, Item, ReadUser,
    policy::Policy,
    report::{Report, quote},
    target::Target,
};
use crate::admin_handle::AdminError;

const USER_FAILED: &str = "not granted, because the user's own entry failed";
const TOPIC_FAILED: &str = "not granted, because a topic permission that restricts it failed";
const TWIN_FAILED: &str = "not granted, because another entry for the same permissions failed";

/// Applies definitions to the running broker. Existing objects stay.
///
/// # Errors
/// When the broker does not answer; the entries applied until then stay.
pub(crate) async fn load(
    definitions: Definitions,
    mut broker: Broker<'_>,
) -> Result<Report, AdminError> {
    load_into(definitions, &mut broker).await
}

pub(super) async fn load_into(
    definitions: Definitions,
    target: &mut impl Target,
) -> Result<Report, AdminError> {
    let mut import = Import {
        target,
        vhosts: BTreeMap::new(),
        failed: definitions.failed,
        report: definitions.report,
    };
    import.vhosts(definitions.vhosts).await?;
    import.users(definitions.users).await?;
    // Restrictions come first, so that a grant is never in force without them.
    import.restrict(definitions.topic_permissions).await?;
    import.grant(definitions.permissions).await?;
    import.revoke_failed().await?;
    let exchange = |vhost, it| admin_call::DeclareExchange {
        spec: ExchangeSpec { vhost, ..it },
    };
    let queue = |vhost, it| admin_call::DeclareQueue {
        spec: DeclareQueue { vhost, ..it },
    };
    let binding = |vhost, it| admin_call::Bind {
        spec: BindingSpec { vhost, ..it },
    };
    import
        .declare("exchanges", definitions.exchanges, exchange)
        .await?;
    import.declare("queues", definitions.queues, queue).await?;
    import
        .declare("bindings", definitions.bindings, binding)
        .await?;
    import.report_policies(definitions.policies).await?;
    Ok(import.report)
}

/// An import in progress.
struct Import<'a, T> {
    target: &'a mut T,
    vhosts: BTreeMap<String, VhostId>,
    failed: Failed,
    report: Report,
}

impl<T: Target> Import<'_, T> {
    async fn vhosts(&mut self, items: Vec<Item<String>>) -> Result<(), AdminError> {
        for Item { label, value: name } in items {
            let outcome = self.change(admin_call::CreateVhost { name }).await?;
            self.record("vhosts", &label, outcome);
        }
        let all = self.target.ask(admin_call::ListVhosts {}).await?;
        self.vhosts = all.into_iter().map(|it| (it.name, it.id)).collect();
        Ok(())
    }

    async fn users(&mut self, items: Vec<Item<ReadUser>>) -> Result<(), AdminError> {
        for Item { label, value } in items {
            let user = self.target.prepare(value).await?;
            let name = user.name.clone();
            let outcome = self.change(admin_call::PutUser { new: user }).await?;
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

    async fn restrict(&mut self, items: Vec<Item<NewTopicPermissions>>) -> Result<(), AdminError> {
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

    async fn grant(&mut self, items: Vec<Item<NewVhostPermissions>>) -> Result<(), AdminError> {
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
    async fn revoke_failed(&mut self) -> Result<(), AdminError> {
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

    async fn declare<S, R, C: AdminCall<Reply = Result<R, TopologyError>>>(
        &mut self,
        list: &'static str,
        items: Vec<Item<InVhost<S>>>,
        request: fn(VhostId, S) -> C,
    ) -> Result<(), AdminError> {
        for Item { label, value } in items {
            let (vhost, spec) = value;
            let outcome = match self.vhosts.get(&vhost) {
                None => Err(PermissionError::VhostNotFound.into()),
                Some(id) => self.change(request(*id, spec)).await?,
            };
            self.record(list, &label, outcome);
        }
        Ok(())
    }

    async fn report_policies(&mut self, mut policies: Vec<Policy>) -> Result<(), AdminError> {
        policies.sort_by(|a, b| a.vhost.cmp(&b.vhost));
        for policies in policies.chunk_by(|a, b| a.vhost == b.vhost) {
            let (mut queues, mut exchanges) = (Vec::new(), Vec::new());
            if let Some(&vhost) = policies.first().and_then(|it| self.vhosts.get(&it.vhost)) {
                let found = self.target.ask(admin_call::ListQueuesOf { vhost }).await?;
                queues = found.unwrap_or_default();
                let found = self.target.ask(admin_call::ListExchanges { vhost }).await?;
                exchanges = found.unwrap_or_default();
            }
            for policy in policies {
                self.report
                    .skipped
                    .push(policy.describe(&queues, &exchanges));
                // Each policy is matched against every name, on a thread that also serves clients.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn change<R, E: Into<Refusal>>(
        &mut self,
        call: impl AdminCall<Reply = Result<R, E>>,
    ) -> Result<Outcome, AdminError> {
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

type Outcome = Result<(), Refusal>;

/// Why the engine refused an entry.
enum Refusal {
    /// The entry refers to an object that does not exist.
    Missing(String),
    Invalid(String),
}

impl From<TopologyError> for Refusal {
    fn from(error: TopologyError) -> Self {
        if error.code == TopologyCode::NotFound {
            Self::Missing(error.text)
        } else {
            Self::Invalid(error.text)
        }
    }
}

impl From<PutUserError> for Refusal {
    fn from(error: PutUserError) -> Self {
        Self::Invalid(match error {
            PutUserError::Invalid { problem } => problem,
            PutUserError::TooMany { max } => format!("limits.users_max ({max}) is reached"),
            PutUserError::Storage => "the broker is out of memory or storage".to_owned(),
        })
    }
}

impl From<PermissionError> for Refusal {
    fn from(error: PermissionError) -> Self {
        match error {
            PermissionError::UserNotFound => Self::Missing("there is no such user".to_owned()),
            PermissionError::VhostNotFound => {
                Self::Missing("there is no such virtual host".to_owned())
            }
            PermissionError::Invalid { problem } | PermissionError::TooMany { problem } => {
                Self::Invalid(problem)
            }
            PermissionError::Storage => {
                Self::Invalid("the broker is out of memory or storage".to_owned())
            }
        }
    }
}
