//! Virtual host endpoints, at the paths of RabbitMQ's management API.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::topology::Vhost;
use tanda_engine::{VhostId, VhostInfo, admin_call};

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, refused},
    permissions,
    problem::Problem,
    routes::Routes,
    users::{no_vhost, put_status},
};
use crate::listing;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/vhosts", "List virtual hosts", list)
        .error_object();
    routes
        .get("/api/vhosts/{name}", "Show a virtual host", one)
        .error_object();
    routes
        .put("/api/vhosts/{name}", "Create or update a virtual host", put)
        .error_object();
    routes
        .delete("/api/vhosts/{name}", "Delete a virtual host", remove)
        .error_object();
}

/// The virtual host of that name. The caller must have checked the client's access to it.
pub(super) async fn find(state: &ApiState, name: &str) -> Result<VhostInfo, Problem> {
    let all = listing::vhosts(&state.admin).await?;
    let found = all.into_iter().find(|it| it.name == name);
    found.ok_or_else(|| no_vhost(name))
}

/// The virtual host that the path names, or all that the client may see. A client without access
/// gets 403 whether or not the virtual host exists.
pub(super) async fn visible(
    state: &ApiState,
    auth: &AuthContext,
    path: Option<Path<String>>,
    action: &str,
) -> Result<Vec<VhostInfo>, Problem> {
    if let Some(Path(name)) = path {
        auth.check(auth.principal.can_see_vhost(&name), action, &name)?;
        return Ok(vec![find(state, &name).await?]);
    }
    auth.check(auth.principal.can_manage(), action, "")?;
    let mut all = listing::vhosts(&state.admin).await?;
    all.retain(|it| auth.principal.can_see_vhost(&it.name));
    Ok(all)
}

async fn list(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
) -> Result<Json<Vec<Vhost>>, Problem> {
    let all = visible(&state, &auth, None, "ListVhosts").await?;
    Ok(Json(
        all.into_iter().map(|it| Vhost { name: it.name }).collect(),
    ))
}

async fn one(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Json<Vhost>, Problem> {
    auth.check(auth.principal.can_see_vhost(&name), "GetVhost", &name)?;
    find(&state, &name).await?;
    Ok(Json(Vhost { name }))
}

async fn put(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    auth.require_superadmin("CreateVhost")?;
    let all = listing::vhosts(&state.admin).await?;
    let is_new = all.iter().all(|it| it.name != name);
    let request = admin_call::CreateVhost { name: name.clone() };
    let result = state.admin.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("CreateVhost", &name);
    if is_new && let Some(creator) = &auth.login {
        permissions::grant_all(&state, &auth, creator, &name).await?;
    }
    Ok(put_status(is_new))
}

async fn remove(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    auth.require_superadmin("DeleteVhost")?;
    find(&state, &name).await?;
    // The engine has its own error for `/`.
    if name == state.config.fila_vhost && state.fila_vhost != VhostId::DEFAULT {
        let text =
            format!("Fila serves virtual host {name:?}: start with another fila.vhost first");
        return Err(bad(text));
    }
    let request = admin_call::DeleteVhost { name: name.clone() };
    let result = state.admin.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("DeleteVhost", &name);
    Ok(StatusCode::NO_CONTENT.into_response())
}
