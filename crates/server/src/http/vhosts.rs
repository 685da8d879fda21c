//! Virtual host endpoints, at the paths of RabbitMQ's management API.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::topology::Vhost;
use tanda_engine::{VhostId, admin_call};

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, refused},
    problem::Problem,
    routes::Routes,
    users::no_vhost,
};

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

async fn names(state: &ApiState) -> Result<Vec<String>, Problem> {
    let vhosts = state.admin.ask(admin_call::ListVhosts {}).await?;
    Ok(vhosts.into_iter().map(|vhost| vhost.name).collect())
}

async fn list(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
) -> Result<Json<Vec<Vhost>>, Problem> {
    auth.require_monitoring("ListVhosts")?;
    let names = names(&state).await?;
    Ok(Json(names.into_iter().map(|name| Vhost { name }).collect()))
}

async fn one(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Json<Vhost>, Problem> {
    auth.require_monitoring("GetVhost")?;
    if names(&state).await?.contains(&name) {
        return Ok(Json(Vhost { name }));
    }
    Err(no_vhost(&name))
}

async fn put(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    auth.require_superadmin("CreateVhost")?;
    let exists = names(&state).await?.contains(&name);
    let request = admin_call::CreateVhost { name: name.clone() };
    let result = state.admin.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("CreateVhost", &name);
    let status = if exists {
        StatusCode::NO_CONTENT
    } else {
        StatusCode::CREATED
    };
    Ok(status.into_response())
}

async fn remove(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    auth.require_superadmin("DeleteVhost")?;
    if !names(&state).await?.contains(&name) {
        return Err(no_vhost(&name));
    }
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
