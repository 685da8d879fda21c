//! Policies and operator policies, at the paths of RabbitMQ's management API.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{Path, State},
    http::StatusCode,
};
use serde_json::{Map, Value};
use tanda_api::policy::Policy;
use tanda_engine::{
    PolicyKind,
    manage::policy::{ClearPolicy, ListPolicies, SetPolicy},
};

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, object, refused},
    problem::Problem,
    routes::Routes,
    users::{no_vhost, put_status},
    vhosts,
};
use crate::definitions::policy;

type Shared = State<Arc<ApiState>>;
type VhostAndName = Path<(String, String)>;

pub(super) fn routes(routes: &mut Routes) {
    for (base, kind) in [
        ("policies", PolicyKind::Regular),
        ("operator-policies", PolicyKind::Operator),
    ] {
        let list = move |State(state): Shared, auth, vhost: Option<Path<String>>| async move {
            Policies { state, auth, kind }.list(vhost).await.map(Json)
        };
        let show = move |State(state): Shared, auth, Path((vhost, name)): VhostAndName| async move {
            Policies { state, auth, kind }
                .find(vhost, &name)
                .await
                .map(Json)
        };
        let set = move |State(state): Shared,
                        auth,
                        Path((vhost, name)): VhostAndName,
                        body: Bytes| async move {
            let policies = Policies { state, auth, kind };
            policies.set(&vhost, name, object(&body)?).await
        };
        let clear = move |State(state): Shared, auth, Path((vhost, name)): VhostAndName| async move {
            Policies { state, auth, kind }.clear(&vhost, name).await
        };
        routes.get(&format!("/api/{base}"), "List policies", list);
        routes.get(&format!("/api/{base}/{{vhost}}"), "List policies", list);
        let path = format!("/api/{base}/{{vhost}}/{{name}}");
        routes.get(&path, "Show a policy", show);
        routes.put(&path, "Set a policy", set).body::<Policy>();
        routes.delete(&path, "Delete a policy", clear);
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
        let vhosts = vhosts::visible(state, &self.auth, vhost, "ListPolicies").await?;
        let mut all = Vec::new();
        for it in vhosts {
            let vhost = Some(it.id);
            let found = state.admin.ask(ListPolicies { vhost, kind }).await?;
            all.extend(
                found
                    .iter()
                    .map(|(_, one)| policy::to_json(Some(&it.name), one)),
            );
        }
        Ok(all)
    }

    pub(super) async fn find(&self, vhost: String, name: &str) -> Result<Policy, Problem> {
        let mut all = self.list(Some(Path(vhost))).await?.into_iter();
        all.find(|it| it.name == name)
            .ok_or_else(|| not_found(name))
    }

    pub(super) async fn set(
        &self,
        vhost: &str,
        name: String,
        body: Map<String, Value>,
    ) -> Result<StatusCode, Problem> {
        let (action, object) = self.authorize("Set", vhost, &name)?;
        let request = SetPolicy {
            vhost: vhosts::find(&self.state, vhost).await?.id,
            kind: self.kind,
            policy: policy::from_body(name, self.kind, body).map_err(bad)?,
        };
        let result = self.state.admin.ask(request).await?;
        let is_new = result.map_err(|error| refused(error, || no_vhost(vhost)))?;
        self.auth.audit_success(&action, &object);
        Ok(put_status(is_new))
    }

    pub(super) async fn clear(&self, vhost: &str, name: String) -> Result<StatusCode, Problem> {
        let (action, object) = self.authorize("Clear", vhost, &name)?;
        let request = ClearPolicy {
            vhost: vhosts::find(&self.state, vhost).await?.id,
            kind: self.kind,
            name: name.clone(),
        };
        if !self.state.admin.ask(request).await? {
            return Err(not_found(&name));
        }
        self.auth.audit_success(&action, &object);
        Ok(StatusCode::NO_CONTENT)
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
