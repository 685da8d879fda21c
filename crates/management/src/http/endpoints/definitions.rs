//! Export and import of definitions, for the whole broker or one virtual host.

mod apply;

use axum::{
    body::Bytes,
    extract::{Extension, Path, Request},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::event::{Event, EventKind};
use tanda_api::{
    Error,
    definitions::{Export, ImportError, ImportReport},
};
use tanda_model::{VhostInfo, admin::admin_call};
use tokio::sync::Mutex;

use crate::admin::Admin;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, bad};
use crate::http::queries::vhosts;
use crate::http::route_table::{Routes, dialect::Dialect};
use crate::http::state::{Api, ApiState};
use crate::{
    blocking,
    definitions::{
        self, Broker, Definitions, Strictness,
        policy::preview::{OverridesChange, Proposal},
        queue_warnings,
    },
};

/// The export of 100,000 small schedules has about 50 MiB.
const DOCUMENT_BYTES_MAX: usize = 256 << 20;

pub(super) fn routes(routes: &mut Routes) {
    apply::routes(routes);
    routes
        .get("/api/definitions", "Export definitions", export)
        .error_object();
    routes
        .post("/api/definitions", "Import definitions", import)
        .error_object()
        .body::<Export>()
        .returns::<ImportReport>();
    routes.get("/api/definitions/{vhost}", "Export a virtual host", export);
    routes
        .post(
            "/api/definitions/{vhost}",
            "Import into a virtual host",
            import,
        )
        .body::<Export>()
        .returns::<ImportReport>();
    for path in [
        "/api/tanda/definitions/dry-run",
        "/api/tanda/definitions/dry-run/{vhost}",
    ] {
        routes
            .post(path, "Try an import without changing anything", dry_run)
            .body::<Export>()
            .returns::<ImportReport>();
    }
}

async fn export(state: Api, auth: AuthContext, vhost: Option<Path<String>>) -> Answer<Export> {
    auth.require_superadmin("ExportDefinitions")?;
    let vhost = find_vhost(&state, vhost).await?;
    let document = match &vhost {
        Some(vhost) => definitions::export_vhost(&state.client, vhost, &state.config).await?,
        None => {
            definitions::export(&state.client, &state.authenticator.newest(), &state.config).await?
        }
    };
    auth.audit_success(
        "ExportDefinitions",
        vhost.as_ref().map_or("", |it| &it.name),
    );
    Ok(Json(document))
}

async fn import(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    vhost: Option<Path<String>>,
    request: Request,
) -> Result<Response, Problem> {
    // Check before reading the body, so that only an administrator can use that much memory.
    auth.require_superadmin("ImportDefinitions")?;
    let vhost = find_vhost(&state, vhost).await?.map(|it| it.name);
    let mut broker = Broker {
        client: &state.client,
        authenticator: &state.authenticator,
    };
    let body = BufferedBody::read(request, &state, DOCUMENT_BYTES_MAX).await?;
    let document = read(&state, &body, vhost.clone(), Strictness::Lenient).await?;
    let queues = document.queue_names();
    let mut report = definitions::load(document, broker).await?.json();
    // The route of one virtual host has RabbitMQ's error format.
    let error = match vhost.is_some() || dialect == Dialect::RabbitMq {
        true => |it: Error| ImportError::Code(it.code),
        false => ImportError::Object,
    };
    let auth = auth.changing(Event {
        vhost: vhost.clone(),
        ..Event::new(EventKind::Definitions, "imported definitions")
    });
    auth.audit_success("ImportDefinitions", &vhost.unwrap_or_default());
    if dialect == Dialect::RabbitMq && report.rejected.is_empty() {
        for skipped in &report.skipped {
            tracing::warn!("an import of definitions skipped: {skipped}");
        }
        for change in &report.vhost_changes {
            tracing::warn!("in an import of definitions, {change}");
        }
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    report.warnings = queue_warnings::warnings(&mut broker, queues).await;
    let if_refused = match report.imported.values().any(|count| *count > 0) {
        true => "some entries were refused; the others were imported",
        false => "some entries were refused, and nothing was imported",
    };
    Ok(respond(report, if_refused, error))
}

async fn dry_run(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    request: Request,
) -> Result<Response, Problem> {
    /// Each dry run holds a copy of all definitions, so only one runs at a time.
    static RUNNING: Mutex<()> = Mutex::const_new(());
    auth.require_superadmin("CheckDefinitions")?;
    let vhost = find_vhost(&state, vhost).await?.map(|it| it.name);
    let body = BufferedBody::read(request, &state, DOCUMENT_BYTES_MAX).await?;
    let document = read(&state, &body, vhost, Strictness::Lenient).await?;
    let mut overrides = document.throttle_overrides();
    let running = RUNNING.lock().await;
    let current =
        definitions::export(&state.client, &state.authenticator.newest(), &state.config).await?;
    let client = state.client.clone();
    let report = blocking::run(move || {
        let _running = running;
        definitions::dry_run(
            &state.config,
            &current,
            state.authenticator.has_superadmin_key(),
            state.client.cluster_version(),
            state.client.is_replicated(),
            document,
        )
    });
    let report = report.await?;
    let (mut report, mut losses) = (report.map_err(bad)?, Vec::new());
    for vhost in client.ask(admin_call::ListVhosts {}).await? {
        if let Some(changed) = report
            .policies
            .remove(&vhost.name)
            .filter(|it| !it.is_empty())
        {
            let found = Proposal::Set(changed)
                .effects(&client, &vhost, &|_| true)
                .await?;
            losses.extend(found.map_err(|error| bad(error.text))?.losses);
        }
        let own = overrides.extract_if(.., |it| it.0 == vhost.name);
        let change = OverridesChange(own.map(|it| it.1).collect());
        losses.extend(change.losses(&client, &vhost, &|_| true).await?);
    }
    Ok(respond(
        ImportReport {
            losses: Some(losses),
            ..report.json()
        },
        "an import would refuse some entries",
        ImportError::Object,
    ))
}

async fn read(
    state: &ApiState,
    body: &Bytes,
    vhost: Option<String>,
    strictness: Strictness,
) -> Result<Definitions, Problem> {
    let body = body.clone();
    // Parsing a large document and compiling its patterns would delay other connections.
    let read = blocking::run(move || definitions::read_with(&body, vhost.as_deref(), strictness));
    Ok(read.await?.map_err(bad)?.for_broker(&state.config))
}

/// The report, with status 400 and the message `if_refused` when an entry failed.
fn respond(
    mut answer: ImportReport,
    if_refused: &str,
    error: fn(Error) -> ImportError,
) -> Response {
    if answer.rejected.is_empty() {
        return Json(answer).into_response();
    }
    answer.reason = Some(format!("{if_refused}: {}", answer.rejected.join("; ")));
    answer.error = Some(error(Error {
        code: "bad_request".to_owned(),
        message: if_refused.to_owned(),
        hint: "correct the entries that `refused` lists and import the document again".to_owned(),
    }));
    (StatusCode::BAD_REQUEST, Json(answer)).into_response()
}

/// The virtual host that the path names, if it names one.
async fn find_vhost(
    state: &ApiState,
    name: Option<Path<String>>,
) -> Result<Option<VhostInfo>, Problem> {
    let Some(Path(name)) = name else {
        return Ok(None);
    };
    vhosts::find(state, &name).await.map(Some)
}
