//! The limits of virtual hosts and users. Tanda enforces none, so it lists none and sets none.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use serde_json::Value;

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad},
    problem::Problem,
    routes::Routes,
    users::no_user,
    vhosts,
};

type Limits = Result<Json<Vec<Value>>, Problem>;
type OwnerAndLimit = Path<(String, String)>;

pub(super) fn routes(routes: &mut Routes) {
    let summary = "List virtual host limits";
    routes.get("/api/vhost-limits", summary, of_vhost);
    routes.get("/api/vhost-limits/{vhost}", summary, of_vhost);
    let path = "/api/vhost-limits/{vhost}/{name}";
    routes.put(path, "Refuse a virtual host limit", set);
    routes.delete(path, "Clear a virtual host limit", clear_of_vhost);
    routes.get("/api/user-limits", "List user limits", of_user);
    routes.get("/api/user-limits/{user}", "List user limits", of_user);
    let path = "/api/user-limits/{user}/{name}";
    routes.put(path, "Refuse a user limit", set);
    routes.delete(path, "Clear a user limit", clear_of_user);
}

pub(super) fn unsupported() -> Problem {
    bad(
        "Tanda does not enforce limits per virtual host or user; remove the limit, and use the \
         broker-wide options limits.connections_max and limits.queues_max",
    )
}

async fn of_vhost(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: Option<Path<String>>,
) -> Limits {
    vhosts::visible(&state, &auth, vhost, "ListVhostLimits").await?;
    Ok(Json(Vec::new()))
}

async fn of_user(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    user: Option<Path<String>>,
) -> Limits {
    auth.require_monitoring("ListUserLimits")?;
    if let Some(Path(user)) = user {
        check_user(&state, &user)?;
    }
    Ok(Json(Vec::new()))
}

async fn set(auth: AuthContext) -> Result<StatusCode, Problem> {
    auth.require_superadmin("SetLimit")?;
    Err(unsupported())
}

async fn clear_of_vhost(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path((vhost, _)): OwnerAndLimit,
) -> Result<StatusCode, Problem> {
    auth.require_superadmin("ClearLimit")?;
    vhosts::find(&state, &vhost).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn clear_of_user(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path((user, _)): OwnerAndLimit,
) -> Result<StatusCode, Problem> {
    auth.require_superadmin("ClearLimit")?;
    check_user(&state, &user)?;
    Ok(StatusCode::NO_CONTENT)
}

fn check_user(state: &ApiState, name: &str) -> Result<(), Problem> {
    let users = state.authenticator.newest().users;
    users.find(name).map(drop).ok_or_else(|| no_user(name))
}
