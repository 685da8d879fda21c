//! The HTTP router and the `/api/tanda/` endpoints. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    Router,
    http::{Method, StatusCode, Uri},
    middleware,
    routing::get,
};
use serde_json::Value;
use tanda_api::queue::{CheckScripts, ScriptsChecked};
use tanda_model::{Feature, VhostId, admin::admin_call};

use super::{
    Answer, Api, ApiState,
    auth::{AuthContext, OPEN_PATH, authenticate},
    backup::backup,
    body::{Json, fields},
    broker, cluster, connections, definitions,
    dialect::{self, DialectRules},
    guard::guard,
    health_checks, keys, limits, login, overview, parameters, permissions, policies, probe,
    problem::Problem,
    queues, quotas,
    routes::Routes,
    routing, store, throttles, ui, users, vhosts,
};

/// The functions that add each module's routes.
const MODULES: &[fn(&mut Routes)] = &[
    super::attention::routes,
    broker::routes,
    cluster::routes,
    connections::routes,
    super::controls::routes,
    definitions::routes,
    health_checks::routes,
    keys::routes,
    super::messages::routes,
    login::routes,
    limits::routes,
    quotas::routes,
    super::history::routes,
    super::metrics::routes,
    super::node_metrics::routes,
    super::nodes::routes,
    overview::routes,
    parameters::routes,
    permissions::routes,
    policies::routes,
    super::queue_list::routes,
    super::queue_settings::routes,
    queues::routes,
    super::runtime_config::routes,
    store::routes,
    throttles::routes,
    routing::routes,
    super::upgrade::routes,
    users::routes,
    vhosts::routes,
];

pub(super) fn router(state: Arc<ApiState>) -> Router {
    let mut routes = Routes::default();
    routes.get(OPEN_PATH, "Show the broker's health", super::health::health);
    routes.get("/api/tanda/backup", "Stream a backup", backup);
    routes
        .post("/api/tanda/scripts/check", "Check scripts", check_scripts)
        .body::<CheckScripts>();
    for add in MODULES {
        add(&mut routes);
    }
    let rules = Arc::new(DialectRules {
        has_rabbitmq_responses: state.behaviour.has_rabbitmq_responses,
        text_errors: routes.select(|it| it.has_rabbitmq_errors),
        native: routes.select(|it| it.is_native),
    });
    routes
        .into_router()
        .fallback(not_found)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(middleware::from_fn_with_state(
            Arc::clone(&state),
            authenticate,
        ))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&state),
            cluster::availability::require,
        ))
        .layer(middleware::from_fn_with_state(Arc::clone(&state), guard))
        .layer(middleware::from_fn_with_state(rules, dialect::adapt))
        // Added after the layers, so that they do not apply to these.
        .route(probe::PATH, get(probe::probe))
        .route("/readyz", get(probe::readiness))
        .route(probe::STOP_PATH, get(probe::stoppable))
        .route(tanda_api::identity::PATH, get(probe::identity))
        .merge(ui::router())
        .merge(super::oauth::router())
        .layer(middleware::map_response(ui::add_security_headers))
        .with_state(state)
}

/// Loads scripts as a queue would, and reports why one is invalid, which the messaging protocols
/// cannot.
async fn check_scripts(
    state: Api,
    auth: AuthContext,
    axum::Json(scripts): axum::Json<Value>,
) -> Answer<ScriptsChecked> {
    /// An unused id, whose runtime configuration is empty.
    const NO_VHOST: VhostId = VhostId(u32::MAX);
    let scripts: CheckScripts = fields(scripts);
    let on_enqueue = scripts.on_enqueue.valid().cloned();
    let on_failure = scripts.on_failure.valid().cloned();
    // A script's error can quote the runtime configuration.
    let vhost = if auth.principal.can_set_scripts() {
        auth.principal.bound_vhost().map(|it| it.id)
    } else {
        // Before this version, every check reads the configuration.
        let has_scopes = state.client.supports(Feature::VhostScopes);
        auth.check(has_scopes, "CheckScripts", "")?;
        Some(NO_VHOST)
    };
    let outcome = if let Some(vhost) = vhost {
        let request = admin_call::CheckVhostScripts {
            vhost,
            on_enqueue,
            on_failure,
        };
        state.client.ask(request).await?
    } else {
        let request = admin_call::CheckScripts {
            on_enqueue,
            on_failure,
        };
        state.client.ask(request).await?
    };
    let problem = outcome.err().map(crate::settings::script_problem);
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
        "GET /api/tanda/openapi.json lists the endpoints",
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
