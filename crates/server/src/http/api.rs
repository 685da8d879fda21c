//! The HTTP router and the `/api/tanda/` endpoints. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    Router,
    extract::State,
    http::{Method, StatusCode, Uri},
    middleware,
    routing::{get, post},
};
use serde_json::Value;
use tanda_api::{
    health::Health,
    node::Metrics,
    queue::{CheckScripts, ScriptsChecked},
};
use tanda_engine::{CheckScriptsError, admin_call};

use super::{
    ApiState,
    auth::{AuthContext, OPEN_PATH, authenticate},
    backup::backup,
    body::{Json, fields},
    definitions,
    guard::guard,
    health_checks, json, keys, overview, permissions, probe,
    problem::Problem,
    queues, topology, users, vhosts,
};

type Answer<T> = Result<Json<T>, Problem>;

pub(super) fn router(state: Arc<ApiState>) -> Router {
    Router::new()
        .route(OPEN_PATH, get(health))
        .route("/api/tanda/node", get(node))
        .route("/api/tanda/backup", get(backup))
        .route("/api/tanda/scripts/check", post(check_scripts))
        .merge(definitions::routes())
        .merge(keys::routes())
        .merge(users::routes())
        .merge(permissions::routes())
        .merge(vhosts::routes())
        .merge(topology::routes())
        .merge(queues::routes())
        .merge(overview::routes())
        .merge(health_checks::routes())
        .fallback(not_found)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(middleware::from_fn_with_state(
            Arc::clone(&state),
            authenticate,
        ))
        .layer(middleware::from_fn_with_state(Arc::clone(&state), guard))
        // Added after the layers, so that they do not apply to it.
        .route(probe::PATH, get(probe::probe))
        .with_state(state)
}

async fn health(State(state): State<Arc<ApiState>>) -> Answer<Health> {
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    Ok(Json(json::health(&state, &snapshot)))
}

async fn node(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Answer<Metrics> {
    auth.require_monitoring("node")?;
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    Ok(Json(json::node(&state, &snapshot)))
}

/// Loads scripts as a queue would, and reports why one is invalid, which the messaging protocols
/// cannot.
async fn check_scripts(
    State(state): State<Arc<ApiState>>,
    _asking: AuthContext,
    axum::Json(scripts): axum::Json<Value>,
) -> Answer<ScriptsChecked> {
    let scripts: CheckScripts = fields(scripts);
    let request = admin_call::CheckScripts {
        on_enqueue: scripts.on_enqueue.valid().cloned(),
        on_failure: scripts.on_failure.valid().cloned(),
    };
    let outcome = state.admin.ask(request).await?;
    let problem = outcome.err().map(|error| match error {
        CheckScriptsError::Unsupported => "this broker does not support scripts".to_owned(),
        CheckScriptsError::Refused { problem } => problem,
    });
    Ok(Json(ScriptsChecked {
        ok: problem.is_none(),
        problem,
    }))
}

async fn not_found(uri: Uri) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "not_found",
        format!("no endpoint at {}", uri.path()),
        "the paths are /healthz, /api/tanda/..., /api/users, /api/permissions, \
         /api/topic-permissions, /api/vhosts, /api/queues, /api/exchanges, /api/bindings, \
         /api/definitions, /api/overview, /api/nodes, /api/health/checks/... and /api/whoami",
    )
}

async fn method_not_allowed(method: Method, uri: Uri) -> Problem {
    Problem::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "method_not_allowed",
        format!("{} does not support {method}", uri.path()),
        "use one of the methods in the Allow header of this response",
    )
}
