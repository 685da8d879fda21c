//! User permission endpoints, at the paths of RabbitMQ's management API. Documented in
//! `docs/reference/management-api.md`.

use std::sync::Arc;

use axum::{
    extract::{Extension, Path},
    http::StatusCode,
};
use tanda_api::{
    Field,
    user::{Permission, PutPermission, PutTopicPermission, TopicPermission},
};
use tanda_model::{
    NewTopicPermissions, NewVhostPermissions, TopicPermissions, User, VhostPermissions,
    admin::admin_call,
};
use tanda_runtime::credentials::{Pattern, PatternOf};

use crate::http::access::{
    permissions::change,
    users::{find, users},
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{Answer, EmptyAnswer, Json, Problem, bad, object, put_status, text};
use crate::http::queries::vhosts;
use crate::http::route_table::{Route, Routes, dialect::Dialect};
use crate::http::state::{Api, ApiState};
use crate::listing::{permissions_json, topics_json};

pub(super) fn routes(routes: &mut Routes) {
    routes.group(Route::error_object, |routes| {
        let summary = "List permissions";
        let path = "/api/permissions";
        routes.get(path, summary, permissions);
        let path = "/api/users/{name}/permissions";
        routes.get(path, summary, permissions_of_user);
        let path = "/api/vhosts/{vhost}/permissions";
        routes.get(path, summary, permissions_of_vhost);
        let path = "/api/permissions/{vhost}/{user}";
        routes.get(path, "Show permissions", permission);
        routes
            .put(path, "Set permissions", set_permission)
            .conditional()
            .body::<PutPermission>();
        routes.delete(path, "Clear permissions", clear_permission);

        let summary = "List topic permissions";
        let path = "/api/topic-permissions";
        routes.get(path, summary, topics);
        let path = "/api/users/{name}/topic-permissions";
        routes.get(path, summary, topics_of_user);
        let path = "/api/topic-permissions/{vhost}/{user}";
        routes.get(path, summary, topics_of_both);
        routes
            .put(path, "Set a topic permission", set_topic)
            .body::<PutTopicPermission>();
        routes.delete(path, "Clear topic permissions", clear_topics);
        let path = "/api/topic-permissions/{vhost}/{user}/{exchange}";
        routes.delete(path, "Clear a topic permission", clear_topic);
    });
    let path = "/api/vhosts/{vhost}/topic-permissions";
    routes.get(path, "List topic permissions", topics_of_vhost);
}

async fn permissions(state: Api, auth: AuthContext) -> Answer<Vec<Permission>> {
    let users = users(&state, &auth)?;
    let all = users.iter().flat_map(|user| permissions_json(user));
    Ok(Json(all.collect()))
}

async fn permissions_of_user(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<Vec<Permission>> {
    let user = find(&state, &auth, &name)?;
    Ok(Json(permissions_json(&user).collect()))
}

async fn permissions_of_vhost(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    Path(vhost): Path<String>,
) -> Answer<Vec<Permission>> {
    let users = users(&state, &auth)?;
    if dialect == Dialect::RabbitMq {
        vhosts::find(&state, &vhost).await?;
    }
    let all = users.iter().flat_map(|user| permissions_json(user));
    let here = all.filter(|it| it.vhost == vhost);
    Ok(Json(here.collect()))
}

async fn permission(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
) -> Answer<Permission> {
    let user = find(&state, &auth, &name)?;
    let found = permissions_json(&user).find(|it| it.vhost == vhost);
    found.map(Json).ok_or_else(|| no_permissions(&name, &vhost))
}

fn no_permissions(name: &str, vhost: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "permission_not_found",
        format!("user {name:?} has no permissions in virtual host {vhost:?}"),
        "GET /api/permissions lists the permissions",
    )
}

async fn set_permission(
    state: Api,
    auth: AuthContext,
    Path((vhost, user)): Path<(String, String)>,
    condition: Condition,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("SetPermissions")?;
    let body: PutPermission = object(&body)?;
    let new = NewVhostPermissions {
        permissions: VhostPermissions {
            configure: pattern(&body.configure, "configure", PatternOf::Names)?,
            write: pattern(&body.write, "write", PatternOf::Names)?,
            read: pattern(&body.read, "read", PatternOf::Names)?,
        },
        user: user.clone(),
        vhost: vhost.clone(),
    };
    let exists = || find(&state, &auth, &user).map(|it| it.permissions.contains_key(&*vhost));
    let object = format!("the access of {user:?} to the virtual host {vhost:?}");
    let _guard = condition.check(object, async { exists() }).await?;
    let is_new = !exists()?;
    change(&state, admin_call::SetPermissions { new }, &user, &vhost).await?;
    auth.audit_success("SetPermissions", &format!("{user} in {vhost}"));
    Ok(put_status(is_new))
}

fn pattern(field: &Field<String>, key: &str, of: PatternOf) -> Result<Arc<str>, Problem> {
    let text = text(field, key)?;
    Pattern::check(text, of).map_err(|problem| bad(format!("{key}: {problem}")))?;
    Ok(text.into())
}

async fn clear_permission(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    Path((vhost, user)): Path<(String, String)>,
) -> EmptyAnswer {
    auth.require_superadmin("ClearPermissions")?;
    if dialect == Dialect::RabbitMq
        && !find(&state, &auth, &user)?
            .permissions
            .contains_key(&*vhost)
    {
        return Err(no_permissions(&user, &vhost));
    }
    let request = admin_call::ClearPermissions {
        user: user.clone(),
        vhost: vhost.clone(),
    };
    change(&state, request, &user, &vhost).await?;
    auth.audit_success("ClearPermissions", &format!("{user} in {vhost}"));
    Ok(StatusCode::NO_CONTENT)
}

async fn topics(state: Api, auth: AuthContext) -> Answer<Vec<TopicPermission>> {
    let users = users(&state, &auth)?;
    Ok(Json(
        users.iter().flat_map(|user| topics_json(user)).collect(),
    ))
}

async fn topics_of_user(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<Vec<TopicPermission>> {
    let user = find(&state, &auth, &name)?;
    Ok(Json(topics_json(&user).collect()))
}

async fn topics_of_vhost(
    state: Api,
    auth: AuthContext,
    Path(vhost): Path<String>,
) -> Answer<Vec<TopicPermission>> {
    let users = users(&state, &auth)?;
    vhosts::find(&state, &vhost).await?;
    let all = users.iter().flat_map(|user| topics_json(user));
    Ok(Json(all.filter(|it| it.vhost == vhost).collect()))
}

async fn topics_of_both(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
) -> Answer<Vec<TopicPermission>> {
    let user = find(&state, &auth, &name)?;
    topics_in(&user, &vhost).map(Json)
}

/// Fails if there are none: Terraform's provider reads the first entry of any list.
fn topics_in(user: &User, vhost: &str) -> Result<Vec<TopicPermission>, Problem> {
    let found: Vec<_> = topics_json(user).filter(|it| it.vhost == vhost).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let name = &user.name;
    Err(Problem::new(
        StatusCode::NOT_FOUND,
        "permission_not_found",
        format!("user {name:?} has no topic permissions in virtual host {vhost:?}"),
        "GET /api/topic-permissions lists the topic permissions",
    ))
}

async fn set_topic(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    Path((vhost, user)): Path<(String, String)>,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("SetTopicPermissions")?;
    let body: PutTopicPermission = object(&body)?;
    let new = NewTopicPermissions {
        exchange: text(&body.exchange, "exchange")?.to_owned(),
        permissions: TopicPermissions {
            write: pattern(&body.write, "write", PatternOf::Topics)?,
            read: pattern(&body.read, "read", PatternOf::Topics)?,
        },
        user: user.clone(),
        vhost: vhost.clone(),
    };
    let scope = (vhost.as_str().into(), new.exchange.as_str().into());
    let before = find(&state, &auth, &user)?;
    let is_new = match dialect {
        Dialect::Tanda => !before.topics.contains_key(&scope),
        Dialect::RabbitMq => topics_in(&before, &vhost).is_err(),
    };
    let request = admin_call::SetTopicPermissions { new };
    change(&state, request, &user, &vhost).await?;
    auth.audit_success("SetTopicPermissions", &format!("{user} in {vhost}"));
    Ok(put_status(is_new))
}

async fn clear_topics(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    Path((vhost, user)): Path<(String, String)>,
) -> EmptyAnswer {
    if dialect == Dialect::RabbitMq {
        topics_in(&*find(&state, &auth, &user)?, &vhost)?;
    }
    clear(&state, &auth, user, vhost, None).await
}

async fn clear_topic(
    state: Api,
    auth: AuthContext,
    Path((vhost, user, exchange)): Path<(String, String, String)>,
) -> EmptyAnswer {
    clear(&state, &auth, user, vhost, Some(exchange)).await
}

async fn clear(
    state: &ApiState,
    auth: &AuthContext,
    user: String,
    vhost: String,
    exchange: Option<String>,
) -> EmptyAnswer {
    auth.require_superadmin("ClearTopicPermissions")?;
    let request = admin_call::ClearTopicPermissions {
        user: user.clone(),
        vhost: vhost.clone(),
        exchange,
    };
    change(state, request, &user, &vhost).await?;
    auth.audit_success("ClearTopicPermissions", &format!("{user} in {vhost}"));
    Ok(StatusCode::NO_CONTENT)
}
