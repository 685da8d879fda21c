//! Reports each limit of a quota with the current use.

use axum::extract::Path;
use tanda_api::quota::{LimitUse, Quota, SubjectKind};
use tanda_model::{
    ApiKeyId, Resource, Subject,
    manage::quotas::{ListQuotas, QuotaStatus},
};

use super::{
    Answer, Api, ApiState,
    auth::AuthContext,
    body::Json,
    keys::no_key,
    problem::Problem,
    routes::Routes,
    users::{no_user, no_vhost},
    vhosts,
};

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/quotas", "List quotas with their use", list);
    let path = "/api/tanda/quotas/{kind}/{name}";
    routes.get(path, "Show a quota with its use", show);
}

/// The quotas that have a limit and that the caller may see.
pub(super) async fn visible(state: &ApiState, auth: &AuthContext) -> Result<Vec<Quota>, Problem> {
    let all = state.client.ask(ListQuotas { subject: None }).await?;
    let visible = all
        .iter()
        .filter(|it| auth.principal.can_see_quota(&it.subject));
    Ok(visible.map(|it| describe(state, it)).collect())
}

/// The subject that a path names. A caller that may not see it gets 403 whether or not it exists.
pub(super) async fn find_subject(
    state: &ApiState,
    auth: &AuthContext,
    kind: &SubjectKind,
    name: &str,
) -> Result<Subject, Problem> {
    let subject = match kind {
        SubjectKind::Vhost => Subject::Vhost(name.into()),
        SubjectKind::User => Subject::User(name.into()),
        // No key has the id 0.
        SubjectKind::Key => Subject::Key(ApiKeyId::parse(name).unwrap_or(ApiKeyId(0))),
        SubjectKind::Other(kind) => {
            let text = format!("{kind:?} has no quotas; use vhost, user or key");
            return Err(Problem::not_found(text));
        }
    };
    auth.check(auth.principal.can_see_quota(&subject), "GetQuota", name)?;
    let newest = state.authenticator.newest();
    let exists = match &subject {
        Subject::Vhost(name) => vhosts::find(state, name).await.map(|_| true)?,
        Subject::User(name) => newest.users.find(name).is_some(),
        Subject::Key(id) => newest.keys.find(*id).is_some(),
    };
    if !exists {
        return Err(not_found(&subject));
    }
    Ok(subject)
}

pub(super) fn not_found(subject: &Subject) -> Problem {
    match subject {
        Subject::Vhost(name) => no_vhost(name),
        Subject::User(name) => no_user(name),
        Subject::Key(_) => no_key(),
    }
}

/// A subject's kind and name in paths and responses.
pub(super) fn identify(subject: &Subject) -> (SubjectKind, String) {
    match subject {
        Subject::Vhost(name) => (SubjectKind::Vhost, name.to_string()),
        Subject::User(name) => (SubjectKind::User, name.to_string()),
        Subject::Key(id) => (SubjectKind::Key, id.to_string()),
    }
}

async fn list(state: Api, auth: AuthContext) -> Answer<Vec<Quota>> {
    auth.require_management("ListQuotas")?;
    visible(&state, &auth).await.map(Json)
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path((kind, name)): Path<(String, String)>,
) -> Answer<Quota> {
    let kind = serde_json::from_value(kind.into()).unwrap_or_default();
    let subject = Some(find_subject(&state, &auth, &kind, &name).await?);
    let found = state.client.ask(ListQuotas { subject }).await?.pop();
    Ok(Json(describe(&state, &found.ok_or_else(Problem::stopped)?)))
}

fn describe(state: &ApiState, status: &QuotaStatus) -> Quota {
    let (ledger, now) = (state.node.quotas(), state.clock.now());
    let limit = |resource: Resource| {
        let usage = match resource {
            Resource::Queues => Some(status.queues),
            Resource::StoredBytes => Some(status.stored_bytes),
            Resource::Connections | Resource::Channels | Resource::PublishRate => {
                ledger.usage(&status.subject, resource, now)
            }
        };
        LimitUse {
            name: resource.name().to_owned(),
            limit: status.quota.max(resource),
            used: usage.map(|it| it.used),
            refusals: usage.map_or(0, |it| it.refusals),
        }
    };
    let (kind, name) = identify(&status.subject);
    let limits = Resource::ALL.map(limit).into();
    Quota { kind, name, limits }
}
