//! Finds, describes and changes quotas.

use tanda_api::quota::{LimitUse, Quota, SubjectKind};
use tanda_model::{
    ApiKeyId, Resource, Subject,
    manage::quotas::{ChangeQuota, ListQuotas, QuotaStatus},
};

use crate::definitions::limits::Changes;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, no_key, no_user, no_vhost, refused};
use crate::http::queries::vhosts;
use crate::http::state::ApiState;

/// Changes a quota and returns it as it was. Only an administrator may, so that users cannot
/// raise their own.
pub(crate) async fn change(
    state: &ApiState,
    auth: &AuthContext,
    subject: Subject,
    changes: Changes,
) -> Result<tanda_model::Quota, Problem> {
    auth.require_superadmin("ChangeLimits")?;
    let described = changes.iter().map(|(resource, value)| {
        let value = value.map_or_else(|| "none".to_owned(), |it| it.to_string());
        format!(" {}={value}", resource.name())
    });
    let object = format!("{subject}{}", described.collect::<String>());
    let missing = not_found(&subject);
    let result = state.client.ask(ChangeQuota { subject, changes }).await?;
    let before = result.map_err(|error| refused(error, || missing))?;
    auth.audit_success("ChangeLimits", &object);
    Ok(before)
}

/// The quotas that have a limit and that the caller may see.
pub(crate) async fn visible(state: &ApiState, auth: &AuthContext) -> Result<Vec<Quota>, Problem> {
    let all = state.client.ask(ListQuotas { subject: None }).await?;
    let visible = all
        .iter()
        .filter(|it| auth.principal.can_see_quota(&it.subject));
    Ok(visible.map(|it| describe(state, it)).collect())
}

/// The subject that a path names. A caller that may not see it gets 403 whether or not it exists.
pub(crate) async fn find_subject(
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

pub(crate) fn not_found(subject: &Subject) -> Problem {
    match subject {
        Subject::Vhost(name) => no_vhost(name),
        Subject::User(name) => no_user(name),
        Subject::Key(_) => no_key(),
    }
}

/// A subject's kind and name in paths and responses.
pub(crate) fn identify(subject: &Subject) -> (SubjectKind, String) {
    match subject {
        Subject::Vhost(name) => (SubjectKind::Vhost, name.to_string()),
        Subject::User(name) => (SubjectKind::User, name.to_string()),
        Subject::Key(id) => (SubjectKind::Key, id.to_string()),
    }
}

pub(crate) fn describe(state: &ApiState, status: &QuotaStatus) -> Quota {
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
