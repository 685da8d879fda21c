//! Broker-wide information that RabbitMQ's tools read: the version, feature flags and login counts.

use axum::{extract::Path, http::StatusCode};
use serde_json::Value;
use tanda_api::broker::{AuthAttempts, FeatureFlag};

use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::protocol::{Answer, EmptyAnswer, Json, Problem, bad};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::nodes;

/// RabbitMQ's feature flags whose behaviour Tanda has. None of them can be disabled.
const FEATURE_FLAGS: [(&str, &str); 7] = [
    (
        "detailed_queues_endpoint",
        "/api/queues/detailed lists queues",
    ),
    (
        "drop_unroutable_metric",
        "Dropped unroutable messages are counted",
    ),
    (
        "empty_basic_get_metric",
        "Fetches that find no message are counted",
    ),
    (
        "implicit_default_bindings",
        "The default exchange routes to every queue by its name",
    ),
    ("quorum_queue", "Queues can have the type quorum"),
    (
        "user_limits",
        "A user's connections and channels can be limited",
    ),
    (
        "virtual_host_metadata",
        "Virtual hosts have a description, tags and a default queue type",
    ),
];

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/version", "Show the RabbitMQ version", version);
    routes.get("/api/extensions", "List UI extensions", nothing);
    let summary = "List deprecated features";
    routes.get("/api/deprecated-features", summary, nothing);
    routes.get("/api/deprecated-features/used", summary, nothing);
    routes.get("/api/feature-flags", "List feature flags", feature_flags);
    let path = "/api/feature-flags/{name}/enable";
    routes.put(path, "Enable a feature flag", enable);
    let path = "/api/auth/attempts/{node}";
    routes.get(path, "Count logins by protocol", attempts);
    routes.delete(path, "Reset the login counts", reset_attempts);
}

/// The version of RabbitMQ whose behaviour Tanda follows.
async fn version(state: Api, auth: AuthContext) -> Answer<&'static str> {
    auth.require_management("GetVersion")?;
    Ok(Json(state.behaviour.rabbitmq_version))
}

/// Tanda has no plugins and has deprecated nothing.
async fn nothing(auth: AuthContext) -> Answer<Vec<Value>> {
    auth.require_management("ListFeatures")?;
    Ok(Json(Vec::new()))
}

async fn feature_flags(auth: AuthContext) -> Answer<Vec<FeatureFlag>> {
    auth.require_monitoring("ListFeatureFlags")?;
    let flags = FEATURE_FLAGS.map(|(name, description)| FeatureFlag {
        name: name.to_owned(),
        desc: description.to_owned(),
        doc_url: String::new(),
        state: "enabled".to_owned(),
        stability: "required".to_owned(),
        provided_by: "tanda".to_owned(),
    });
    Ok(Json(flags.into()))
}

async fn enable(auth: AuthContext, Path(name): Path<String>) -> EmptyAnswer {
    auth.require_superadmin("EnableFeatureFlag")?;
    if FEATURE_FLAGS.iter().any(|(known, _)| *known == name) {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(bad(format!(
        "the feature flag {name:?} is not supported; GET /api/feature-flags lists those that are"
    )))
}

async fn attempts(
    state: Api,
    auth: AuthContext,
    Path(node): Path<String>,
) -> Answer<Vec<AuthAttempts>> {
    auth.require_monitoring("ListAuthAttempts")?;
    check_node(&state, &node)?;
    Ok(Json(state.authenticator.attempts.list()))
}

async fn reset_attempts(state: Api, auth: AuthContext, Path(node): Path<String>) -> EmptyAnswer {
    auth.require_superadmin("ResetAuthAttempts")?;
    check_node(&state, &node)?;
    state.authenticator.attempts.reset();
    auth.audit_success("ResetAuthAttempts", &node);
    Ok(StatusCode::NO_CONTENT)
}

fn check_node(state: &ApiState, name: &str) -> Result<(), Problem> {
    if name == cluster::own_name(state) {
        return Ok(());
    }
    Err(Problem::not_found(nodes::not_local(state, name)))
}
