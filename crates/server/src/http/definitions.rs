//! Export and import of definitions, for the whole broker or one virtual host.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{FromRequest, Path, Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::{Error, definitions::Export};
use tanda_engine::VhostInfo;

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad},
    problem::Problem,
    routes::Routes,
    users::no_vhost,
};
use crate::{
    definitions::{self, Broker},
    listing,
};

const DOCUMENT_BYTES_MAX: usize = 32 << 20;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/definitions", "Export definitions", export)
        .error_object();
    routes
        .post("/api/definitions", "Import definitions", import)
        .error_object()
        .body::<Export>()
        .body_limit(DOCUMENT_BYTES_MAX);
    routes.get("/api/definitions/{vhost}", "Export a virtual host", export);
    routes
        .post(
            "/api/definitions/{vhost}",
            "Import into a virtual host",
            import,
        )
        .body::<Export>()
        .body_limit(DOCUMENT_BYTES_MAX);
}

async fn export(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: Option<Path<String>>,
) -> Result<Json<Export>, Problem> {
    auth.require_superadmin("ExportDefinitions")?;
    let vhost = find_vhost(&state, vhost).await?;
    let document = match &vhost {
        Some(vhost) => definitions::export_vhost(&state.admin, vhost).await?,
        None => definitions::export(&state.admin, &state.authenticator.newest()).await?,
    };
    auth.audit_success(
        "ExportDefinitions",
        vhost.as_ref().map_or("", |it| &it.name),
    );
    Ok(Json(document))
}

async fn import(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    request: Request,
) -> Result<Response, Problem> {
    // Check before reading the body, so that only an administrator can use that much memory.
    auth.require_superadmin("ImportDefinitions")?;
    let body = match Bytes::from_request(request, &()).await {
        Ok(body) => body,
        Err(rejection) => return Ok(rejection.into_response()),
    };
    let vhost = find_vhost(&state, vhost).await?.map(|it| it.name);
    let object = vhost.clone().unwrap_or_default();
    // Parsing a large document and compiling its patterns would delay other connections.
    let read = tokio::task::spawn_blocking(move || definitions::read(&body, vhost.as_deref()));
    let read = read.await.map_err(|_cancelled| Problem::stopped())?;
    let broker = Broker {
        admin: &state.admin,
        authenticator: &state.authenticator,
    };
    let report = definitions::load(read.map_err(bad)?, broker).await?;
    auth.audit_success("ImportDefinitions", &object);
    let mut answer = report.json();
    if report.refused.count() == 0 {
        return Ok(Json(answer).into_response());
    }
    answer.error = Some(Error {
        code: "bad_request".to_owned(),
        message: "some entries were refused; the others were imported".to_owned(),
        hint: "correct the entries that `refused` lists and import the document again".to_owned(),
    });
    Ok((StatusCode::BAD_REQUEST, Json(answer)).into_response())
}

/// The virtual host that the path names, if it names one.
async fn find_vhost(
    state: &ApiState,
    name: Option<Path<String>>,
) -> Result<Option<VhostInfo>, Problem> {
    let Some(Path(name)) = name else {
        return Ok(None);
    };
    let mut all = listing::vhosts(&state.admin).await?.into_iter();
    let found = all.find(|it| it.name == name);
    found.map(Some).ok_or_else(|| no_vhost(&name))
}
