//! Virtual host endpoints, at the paths of RabbitMQ's management API.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use tanda_api::topology::Vhost;
use tanda_engine::{VhostId, admin_call};

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, refused},
    problem::Problem,
    users::no_vhost,
};

pub(super) fn routes() -> Router<Arc<ApiState>> {
    Router::new()
        .route("/api/vhosts", get(list))
        .route("/api/vhosts/{name}", get(one).put(put).delete(remove))
}

async fn names(door: &ApiState) -> Result<Vec<String>, Problem> {
    let vhosts = door.admin.ask(admin_call::ListVhosts {}).await?;
    Ok(vhosts.into_iter().map(|vhost| vhost.name).collect())
}

async fn list(
    State(door): State<Arc<ApiState>>,
    auth: AuthContext,
) -> Result<Json<Vec<Vhost>>, Problem> {
    auth.require_monitoring("ListVhosts")?;
    let names = names(&door).await?;
    Ok(Json(names.into_iter().map(|name| Vhost { name }).collect()))
}

async fn one(
    State(door): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Json<Vhost>, Problem> {
    auth.require_monitoring("GetVhost")?;
    if names(&door).await?.contains(&name) {
        return Ok(Json(Vhost { name }));
    }
    Err(no_vhost(&name))
}

async fn put(
    State(door): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    auth.require_superadmin("CreateVhost")?;
    let exists = names(&door).await?.contains(&name);
    let request = admin_call::CreateVhost { name: name.clone() };
    let result = door.admin.ask(request).await?;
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
    State(door): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<Response, Problem> {
    auth.require_superadmin("DeleteVhost")?;
    if !names(&door).await?.contains(&name) {
        return Err(no_vhost(&name));
    }
    // The engine has its own error for `/`.
    if name == door.config.fila_vhost && door.fila_vhost != VhostId::DEFAULT {
        let text =
            format!("Fila serves virtual host {name:?}: start with another fila.vhost first");
        return Err(bad(text));
    }
    let request = admin_call::DeleteVhost { name: name.clone() };
    let result = door.admin.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("DeleteVhost", &name);
    Ok(StatusCode::NO_CONTENT.into_response())
}
