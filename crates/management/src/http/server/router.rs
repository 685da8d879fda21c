//! The router: the endpoints, and the middleware around them.

use std::sync::Arc;

use axum::{
    Router,
    http::{Method, StatusCode, Uri},
    middleware,
    routing::get,
};

use super::availability;
use crate::http::auth::{authenticate, guard::guard};
use crate::http::endpoints::{self, health::probe, login::oauth, ui};
use crate::http::protocol::Problem;
use crate::http::route_table::dialect::{self, DialectRules};
use crate::http::state::ApiState;

pub(super) fn router(state: Arc<ApiState>) -> Router {
    let routes = endpoints::routes();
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
            availability::require,
        ))
        .layer(middleware::from_fn_with_state(Arc::clone(&state), guard))
        .layer(middleware::from_fn_with_state(rules, dialect::adapt))
        // Added after the layers, so that they do not apply to these.
        .route(probe::PATH, get(probe::probe))
        .route("/readyz", get(probe::readiness))
        .route(probe::STOP_PATH, get(probe::stoppable))
        .route(tanda_api::identity::PATH, get(probe::identity))
        .merge(ui::router())
        .merge(oauth::router())
        .layer(middleware::map_response(ui::add_security_headers))
        .with_state(state)
}

async fn not_found(uri: Uri) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "not_found",
        format!("no endpoint at {}", uri.path()),
        tanda_api::NO_ROUTE,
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
