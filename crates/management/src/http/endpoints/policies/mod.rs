//! Policies and operator policies, at the paths of RabbitMQ's management API.

mod authority;
pub(super) mod parameters;
mod targets;

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use serde_json::{Map, Value};
use tanda_api::event::{Event, EventKind};
use tanda_api::policy::{Policy, PolicyDryRun, PolicyStatus};
use tanda_model::{
    PolicyKind, VhostId, VhostInfo,
    manage::{
        policy::{ClearPolicy, PolicyEntry, SetPolicies},
        routing::SampleExchanges,
    },
};

use self::{authority::Authority, targets::Targets};
use crate::admin::Admin;
use crate::http::access;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::principal;
use crate::http::protocol::changes;
use crate::http::protocol::{
    EmptyAnswer, Json, Problem, bad, no_vhost, object, put_status, refused,
};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::dead_letter_target::TargetFilter;
use crate::http::views::queue_rows;
use crate::{
    definitions::policy::{self, preview::Proposal, reach, store},
    listing,
    settings::json::hide_scripts,
};

/// The virtual host and the policy's name.
type PolicyPath = Path<(String, String)>;

pub(super) fn routes(routes: &mut Routes) {
    for (base, kind) in [
        ("policies", PolicyKind::Regular),
        ("operator-policies", PolicyKind::Operator),
    ] {
        let of = move |State(state): Api, auth| Policies { state, auth, kind };
        let list = move |state, auth, vhost: Option<Path<String>>| async move {
            of(state, auth).list(vhost).await.map(Json)
        };
        let show = move |state, auth, Path((vhost, name)): PolicyPath| async move {
            of(state, auth).find(vhost, &name).await.map(Json)
        };
        let set = move |state, auth, path: PolicyPath, condition, body: BufferedBody| async move {
            let Path((vhost, name)) = path;
            of(state, auth)
                .set(&vhost, name, object(&body)?, condition)
                .await
        };
        let clear = move |state, auth, Path((vhost, name)): PolicyPath| async move {
            of(state, auth).clear(&vhost, name).await
        };
        let status = move |state, auth, Path((vhost, name)): PolicyPath| async move {
            of(state, auth).status(&vhost, &name).await.map(Json)
        };
        routes.get(&format!("/api/{base}"), "List policies", list);
        routes.get(&format!("/api/{base}/{{vhost}}"), "List policies", list);
        let path = format!("/api/{base}/{{vhost}}/{{name}}");
        routes.get(&path, "Show a policy", show);
        routes
            .put(&path, "Set a policy", set)
            .conditional()
            .body::<Policy>();
        routes.delete(&path, "Delete a policy", clear);
        let path = format!("/api/tanda/vhosts/{{vhost}}/{base}/{{name}}");
        routes.get(&path, "Show where a policy applies", status);
        let try_set = move |state, auth, path: PolicyPath, body: BufferedBody| async move {
            let Path((vhost, name)) = path;
            of(state, auth)
                .try_set(&vhost, name, object(&body)?)
                .await
                .map(Json)
        };
        let try_clear = move |state, auth, Path((vhost, name)): PolicyPath| async move {
            of(state, auth).try_clear(&vhost, name).await.map(Json)
        };
        routes
            .post(
                &format!("{path}/dry-run/set"),
                "Try setting a policy",
                try_set,
            )
            .body::<Policy>();
        routes.post(
            &format!("{path}/dry-run/clear"),
            "Try deleting a policy",
            try_clear,
        );
    }
}

/// The policies of one kind, as one client may use them.
pub(super) struct Policies {
    pub(super) state: Arc<ApiState>,
    pub(super) auth: AuthContext,
    pub(super) kind: PolicyKind,
}

impl Policies {
    /// The policies of one virtual host, or of all that the client may see.
    pub(super) async fn list(&self, vhost: Option<Path<String>>) -> Result<Vec<Policy>, Problem> {
        let (state, kind) = (&self.state, self.kind);
        let mut vhosts = access::visible_vhosts(state, &self.auth, vhost, "ListPolicies").await?;
        vhosts.retain(|it| self.can_read(&it.name));
        let stored = listing::policies_by_vhost(&state.client, &vhosts).await?;
        let mut all = Vec::new();
        for info in &vhosts {
            let found = stored.get(&info.id).into_iter().flatten();
            let found = found.filter(|one| one.kind == kind);
            all.extend(found.map(|one| self.visible(&info.name, one)));
        }
        Ok(all)
    }

    pub(super) async fn find(&self, vhost: String, name: &str) -> Result<Policy, Problem> {
        let mut all = self.list(Some(Path(vhost))).await?.into_iter();
        all.find(|it| it.name == name)
            .ok_or_else(|| not_found(name))
    }

    async fn status(&self, vhost: &str, name: &str) -> Result<PolicyStatus, Problem> {
        let (state, principal, kind) = (&self.state, &self.auth.principal, self.kind);
        self.auth.check(self.can_read(vhost), "GetPolicy", name)?;
        let info = vhosts::find(state, vhost).await?;
        let entry = self.stored(info.id, name).await?;
        let unused = entry.policy.keys_without_effect();
        let policy = self.visible(vhost, &entry);
        let keys = policy
            .definition
            .keys()
            .filter(|key| !unused.contains(&key.as_str()));
        let targets = Targets {
            kind,
            name: name.to_owned(),
            keys: keys.cloned().collect(),
        };
        let (mut all, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let vhost = Some(info.id);
            let slice = state.client.ask(SampleExchanges { vhost, from }).await?;
            all.extend(
                slice
                    .items
                    .into_iter()
                    .filter_map(|it| Some((it.info.name, it.policy?))),
            );
            next = slice.next;
        }
        all.retain(|(name, _)| principal.has_any_permission(vhost, name));
        let exchanges = targets.among(all.iter().map(|(name, it)| (name.as_str(), &**it, true)));
        let is_replicated = state.client.is_replicated();
        let queues = queue_rows::with_queues(state, principal, vec![info], move |rows| {
            let samples = rows.iter().map(|it| &it.sample);
            targets.among(samples.map(|it| (&*it.name, &it.policy, it.durable || is_replicated)))
        });
        Ok(PolicyStatus {
            policy,
            without_effect: unused.into_iter().map(str::to_owned).collect(),
            queues: queues.await?,
            exchanges,
        })
    }

    fn visible(&self, vhost: &str, entry: &PolicyEntry) -> Policy {
        let mut json = policy::to_json(Some(vhost), entry);
        if !self.auth.principal.can_monitor_vhost(vhost) {
            hide_scripts(&mut json.definition);
        }
        // A client that edits a policy sends all of it back.
        if !self.auth.principal.can_set_policies(Some(vhost)) {
            let filter = TargetFilter {
                viewer: &self.auth.principal,
                vhost,
                source: None,
            };
            filter.hide_in_tables(&mut [&mut json.definition]);
        }
        json
    }

    async fn stored(&self, vhost: VhostId, name: &str) -> Result<PolicyEntry, Problem> {
        let all = listing::policies(&mut self.state.client.clone(), vhost).await?;
        all.into_iter()
            .find(|it| it.id() == (self.kind, name))
            .ok_or_else(|| not_found(name))
    }

    /// An API key that may monitor knows all virtual hosts, but has access only to its own.
    fn can_read(&self, vhost: &str) -> bool {
        let principal = &self.auth.principal;
        if principal.key().is_some() && principal.can_monitor() {
            return principal.can_set_policies(Some(vhost));
        }
        principal.can_see_vhost(vhost)
    }

    pub(super) async fn set(
        &self,
        vhost: &str,
        name: String,
        body: Map<String, Value>,
        condition: Condition,
    ) -> EmptyAnswer {
        let (action, object) = self.authorize("Set", vhost, &name)?;
        let info = vhosts::find(&self.state, vhost).await?;
        let entry = self.read_entry(info.id, name, body).await?;
        self.check_entry(&action, &info, &entry).await?;
        let exists = async {
            let all = listing::policies(&mut self.state.client.clone(), info.id).await?;
            Ok(all.iter().any(|it| it.id() == entry.id()))
        };
        let _guard = condition
            .check(format!("the policy {:?}", entry.id().1), exists)
            .await?;
        let auth = self.changing(&info, entry.id().1, Some(&entry)).await;
        let request = SetPolicies {
            vhost: info.id,
            entries: vec![entry],
        };
        let result = self.state.client.ask(request).await?;
        let is_new = result.map_err(|error| refused(error, || no_vhost(vhost)))?;
        auth.audit_success(&action, &object);
        Ok(put_status(is_new))
    }

    pub(super) async fn clear(&self, vhost: &str, name: String) -> EmptyAnswer {
        let (action, object) = self.authorize("Clear", vhost, &name)?;
        let info = vhosts::find(&self.state, vhost).await?;
        self.authority(&action, &info).check(&name, None).await?;
        let auth = self.changing(&info, &name, None).await;
        let request = ClearPolicy {
            vhost: info.id,
            kind: self.kind,
            name: name.clone(),
        };
        if !self.state.client.ask(request).await? {
            return Err(not_found(&name));
        }
        auth.audit_success(&action, &object);
        Ok(StatusCode::NO_CONTENT)
    }

    /// The caller, with an event unless the policy stays as it is.
    async fn changing(
        &self,
        vhost: &VhostInfo,
        name: &str,
        after: Option<&PolicyEntry>,
    ) -> AuthContext {
        let before = self.stored(vhost.id, name).await.ok();
        let fields = |entry: Option<&PolicyEntry>| {
            let json = entry.map(|it| policy::to_json(None, it));
            json.map_or_else(Map::new, |it| {
                let mut fields = it.definition;
                fields.insert("pattern".to_owned(), it.pattern.into());
                fields.insert("apply-to".to_owned(), it.apply_to.into());
                fields.insert("priority".to_owned(), it.priority.into());
                fields
            })
        };
        let changes = changes::between(&fields(before.as_ref()), &fields(after));
        if changes.is_empty() {
            return self.auth.clone();
        }
        let verb = if after.is_some() { "set" } else { "cleared" };
        let kind = match self.kind {
            PolicyKind::Regular => "policy",
            PolicyKind::Operator => "operator policy",
        };
        self.auth.changing(Event {
            vhost: Some(vhost.name.clone()),
            changes,
            ..Event::new(EventKind::Policy, format!("{verb} {kind} {name:?}"))
        })
    }

    async fn try_set(
        &self,
        vhost: &str,
        name: String,
        body: Map<String, Value>,
    ) -> Result<PolicyDryRun, Problem> {
        let (action, _) = self.authorize("Check", vhost, &name)?;
        let vhost = vhosts::find(&self.state, vhost).await?;
        let entry = self.read_entry(vhost.id, name, body).await?;
        self.check_entry(&action, &vhost, &entry).await?;
        self.dry_run(&vhost, Proposal::Set(vec![entry])).await
    }

    async fn try_clear(&self, vhost: &str, name: String) -> Result<PolicyDryRun, Problem> {
        let (action, _) = self.authorize("Check", vhost, &name)?;
        let vhost = vhosts::find(&self.state, vhost).await?;
        self.stored(vhost.id, &name).await?;
        self.authority(&action, &vhost).check(&name, None).await?;
        self.dry_run(&vhost, Proposal::Clear(self.kind, name)).await
    }

    /// A script that repeats an unchanged policy must not move stored messages to another one.
    async fn read_entry(
        &self,
        vhost: VhostId,
        name: String,
        body: Map<String, Value>,
    ) -> Result<PolicyEntry, Problem> {
        let mut entry = policy::from_body(name, self.kind, body).map_err(bad)?;
        store::convert_keys(&mut self.state.client.clone(), vhost, &mut entry)
            .await?
            .map_err(bad)?;
        if self.state.behaviour.matches_policies_by_keys
            && !listing::policies(&mut self.state.client.clone(), vhost)
                .await?
                .contains(&entry)
        {
            reach::RabbitVersion::V4.keep_reach(&mut entry);
        }
        Ok(entry)
    }

    async fn dry_run(
        &self,
        vhost: &VhostInfo,
        proposal: Proposal,
    ) -> Result<PolicyDryRun, Problem> {
        const ROWS_MAX: usize = 100;
        let principal = &self.auth.principal;
        let is_visible = |name: &str| {
            principal::sees_all_queues(principal) || principal.has_any_permission(&vhost.name, name)
        };
        let effects = proposal
            .effects(&self.state.client, vhost, &is_visible)
            .await?;
        let mut effects = effects.map_err(|error| bad(error.text))?;
        effects.affected.retain(|it| is_visible(&it.name));
        effects.exchanges.retain(|it| is_visible(&it.name));
        let (losses, mut hidden): (Vec<_>, _) = effects
            .losses
            .into_iter()
            .partition(|it| is_visible(&it.queue));
        hidden.dedup_by(|a, b| a.queue == b.queue);
        Ok(PolicyDryRun {
            losses,
            hidden_queues: hidden.len() as u64,
            queue_count: effects.affected.len(),
            queues: effects.affected.into_iter().take(ROWS_MAX).collect(),
            exchange_count: effects.exchanges.len(),
            exchanges: effects.exchanges.into_iter().take(ROWS_MAX).collect(),
        })
    }

    async fn check_entry(
        &self,
        action: &str,
        vhost: &VhostInfo,
        entry: &PolicyEntry,
    ) -> Result<(), Problem> {
        self.authority(action, vhost)
            .check(&entry.policy.name, Some(entry))
            .await?;
        store::check(&mut self.state.client.clone(), vhost.id, entry)
            .await?
            .map_err(bad)
    }

    fn authority<'a>(&'a self, action: &'a str, vhost: &'a VhostInfo) -> Authority<'a> {
        Authority {
            state: &self.state,
            auth: &self.auth,
            action,
            vhost,
        }
    }

    /// Checks a write, and returns its action and object for the audit log.
    fn authorize(&self, verb: &str, vhost: &str, name: &str) -> Result<(String, String), Problem> {
        let principal = &self.auth.principal;
        let (noun, may) = match self.kind {
            PolicyKind::Regular => ("Policy", principal.can_set_policies(Some(vhost))),
            PolicyKind::Operator => ("OperatorPolicy", principal.is_superadmin()),
        };
        let (action, object) = (format!("{verb}{noun}"), format!("{name} in {vhost}"));
        self.auth.check(may, &action, &object)?;
        Ok((action, object))
    }
}

fn not_found(name: &str) -> Problem {
    Problem::not_found(format!("there is no policy named {name:?}"))
}
