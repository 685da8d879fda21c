//! Health checks with the paths and responses of RabbitMQ's management API: 200 if healthy,
//! otherwise 503 with the reason. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::health::{Alarm, Check, CheckDetails, Status};

use super::{
    ApiState, auth::AuthContext, body::Json, overview::NODE, pagination::bad_query,
    problem::Problem, routes::Routes,
};
use crate::listing;

type Checked = Result<Response, Problem>;

pub(super) fn routes(routes: &mut Routes) {
    let path = |check: &str| format!("/api/health/checks/{check}");
    routes
        .get(&path("alarms"), "Check for alarms", alarms)
        .error_object()
        .returns::<Check>();
    routes
        .get(
            &path("local-alarms"),
            "Check for alarms on this node",
            alarms,
        )
        .error_object()
        .returns::<Check>();
    routes
        .get(&path("port-listener/{port}"), "Check a port", port_listener)
        .error_object()
        .returns::<Check>();
    routes
        .get(
            &path("protocol-listener/{protocol}"),
            "Check a protocol",
            protocol_listener,
        )
        .error_object()
        .returns::<Check>();
    routes
        .get(
            &path("virtual-hosts"),
            "Check the virtual hosts",
            virtual_hosts,
        )
        .error_object()
        .returns::<Check>();
    routes
        .get(
            &path("node-is-quorum-critical"),
            "Check the quorum",
            quorum_critical,
        )
        .error_object()
        .returns::<Check>();
}

fn ok(reason: Option<&str>, details: Option<CheckDetails>) -> Response {
    Json(Check {
        status: Status::Ok,
        reason: reason.map(str::to_owned),
        details,
    })
    .into_response()
}

fn failed(reason: &str, details: CheckDetails) -> Response {
    let check = Check {
        status: Status::Failed,
        reason: Some(reason.to_owned()),
        details: Some(details),
    };
    (StatusCode::SERVICE_UNAVAILABLE, Json(check)).into_response()
}

/// With a single node, local and cluster-wide alarms are the same.
async fn alarms(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Checked {
    auth.require_monitoring("health check")?;
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    let mut resources = snapshot.alarms.names();
    if snapshot.failed.is_some() {
        resources.push("log");
    }
    if resources.is_empty() {
        return Ok(ok(None, None));
    }
    let alarm = |resource: &str| Alarm {
        node: NODE.to_owned(),
        resource: resource.to_owned(),
    };
    let alarms = resources.into_iter().map(alarm).collect();
    let reason = "There are alarms in effect in the cluster";
    Ok(failed(reason, CheckDetails::Alarms { alarms }))
}

async fn port_listener(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(port): Path<String>,
) -> Checked {
    auth.require_monitoring("health check")?;
    let Ok(port) = port.parse::<u16>() else {
        return Err(bad_query(format!("{port:?} is not a port number")));
    };
    let ports: Vec<u16> = state.listeners.iter().map(|it| it.addr.port()).collect();
    if ports.contains(&port) {
        return Ok(ok(None, Some(CheckDetails::Port { port })));
    }
    let more = CheckDetails::MissingPort {
        missing: port,
        ports,
    };
    Ok(failed("No active listener", more))
}

async fn protocol_listener(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(protocol): Path<String>,
) -> Checked {
    auth.require_monitoring("health check")?;
    let wanted = match protocol.to_lowercase().as_str() {
        "amqp091" | "amqp0.9.1" | "amqp0-9-1" => "amqp".to_owned(),
        "amqps" | "amqp091s" => "amqp/ssl".to_owned(),
        other => other.to_owned(),
    };
    let protocols: Vec<String> = state.listeners.iter().map(|it| it.protocol()).collect();
    if protocols.contains(&wanted) {
        return Ok(ok(None, Some(CheckDetails::Protocol { protocol })));
    }
    let more = CheckDetails::MissingProtocol {
        missing: protocol,
        protocols,
    };
    Ok(failed("No active listener", more))
}

/// One shard serves all virtual hosts, so they are up if it responds.
async fn virtual_hosts(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Checked {
    auth.require_monitoring("health check")?;
    let vhosts = listing::vhosts(&state.admin).await?;
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    if snapshot.failed.is_none() {
        return Ok(ok(None, None));
    }
    let vhosts = vhosts.into_iter().map(|it| it.name).collect();
    let more = CheckDetails::VhostsDown { vhosts };
    Ok(failed("Some virtual hosts are down", more))
}

async fn quorum_critical(auth: AuthContext) -> Checked {
    auth.require_monitoring("health check")?;
    Ok(ok(Some("single node cluster"), None))
}
