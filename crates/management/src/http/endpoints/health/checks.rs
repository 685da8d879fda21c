//! Health checks with the paths and responses of RabbitMQ's management API: 200 if healthy,
//! otherwise 503 with the reason. Documented in `docs/reference/management-api.md`.

use axum::{
    extract::Path,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::health::{Alarm, Check, CheckDetails, ExpiringCertificate, Status};

use super::{alerts, probe};
use crate::http::access;
use crate::http::auth::AuthContext;
use crate::http::cluster::{self, outage::peer_alarms, quorum};
use crate::http::protocol::{Json, Problem, bad_query, timestamp};
use crate::http::route_table::{Route, Routes};
use crate::http::state::{Api, ApiState};
use crate::http::views::nodes::{self, listener};
use crate::listing;

type Checked = Result<Response, Problem>;

pub(crate) fn routes(routes: &mut Routes) {
    routes.group(Route::returns::<Check>, |routes| {
        routes.group(Route::error_object, routes_with_error_objects);
        let path = "/api/health/checks/certificate-expiration/{within}/{unit}";
        routes.get(path, "Check the TLS certificate", certificate_expiration);
        let path = "/api/health/checks/ready-to-serve-clients";
        routes.get(path, "Check that the node takes clients", ready);
        let path = "/api/health/checks/is-in-service";
        routes.get(path, "Check that the node is in service", in_service);
        let path = "/api/health/checks/below-node-connection-limit";
        routes.get(path, "Check the connection limit", below_connection_limit);
        let path = "/api/health/checks/metadata-store/initialized";
        routes.get(path, "Check that the node has its metadata", has_metadata);
        let path = "/api/health/checks/metadata-store/initialized/with-data";
        routes.get(path, "Check that the node has its metadata", has_metadata);
        routes.get("/api/healthchecks/node", "Check the node", node);
        routes.get("/api/healthchecks/node/{name}", "Check the node", node);
    });
}

fn routes_with_error_objects(routes: &mut Routes) {
    routes.get("/api/health/checks/alarms", "Check for alarms", alarms);
    let path = "/api/health/checks/local-alarms";
    routes.get(path, "Check for alarms on this node", local_alarms);
    let path = "/api/health/checks/port-listener/{port}";
    routes.get(path, "Check a port", port_listener);
    let path = "/api/health/checks/protocol-listener/{protocol}";
    routes.get(path, "Check a protocol", protocol_listener);
    let path = "/api/health/checks/virtual-hosts";
    routes.get(path, "Check the virtual hosts", virtual_hosts);
    let path = "/api/health/checks/node-is-quorum-critical";
    routes.get(path, "Check the quorum", quorum_critical);
    let path = "/api/aliveness-test/{vhost}";
    routes.get(path, "Check that the broker responds", aliveness);
}

/// As in RabbitMQ, every management tag may run the checks.
fn authorize(auth: &AuthContext) -> Result<(), Problem> {
    auth.require_management("health check")
}

fn ok(reason: Option<&str>, details: Option<CheckDetails>) -> Response {
    Json(Check {
        status: Status::Ok,
        reason: reason.map(str::to_owned),
        details,
    })
    .into_response()
}

fn failed(reason: &str, details: impl Into<Option<CheckDetails>>) -> Response {
    let check = Check {
        status: Status::Failed,
        reason: Some(reason.to_owned()),
        details: details.into(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, Json(check)).into_response()
}

async fn alarms(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    let mut alarms = own_alarms(&state).await?;
    let view = cluster::view(&state).unwrap_or_default();
    alarms.extend(peer_alarms(&view).map(|(node, resource)| Alarm {
        node: cluster::name(Some(node.id)),
        resource: resource.to_owned(),
    }));
    Ok(check_alarms(alarms))
}

async fn local_alarms(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    own_alarms(&state).await.map(check_alarms)
}

async fn own_alarms(state: &ApiState) -> Result<Vec<Alarm>, Problem> {
    let snapshot = state.status().await?;
    let mut resources = snapshot.local_alarms.names();
    resources.extend(snapshot.failed.map(|_| "log"));
    let alarm = |resource: &str| Alarm {
        node: cluster::own_name(state),
        resource: resource.to_owned(),
    };
    Ok(resources.into_iter().map(alarm).collect())
}

fn check_alarms(alarms: Vec<Alarm>) -> Response {
    if alarms.is_empty() {
        return ok(None, None);
    }
    let reason = "There are alarms in effect in the cluster";
    failed(reason, CheckDetails::Alarms { alarms })
}

async fn ready(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    let problem = service_problem(&state).await;
    Ok(verdict(problem.or_else(|| connection_problem(&state))))
}

async fn in_service(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    Ok(verdict(service_problem(&state).await))
}

async fn below_connection_limit(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    Ok(verdict(connection_problem(&state)))
}

async fn has_metadata(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    let is_behind = cluster::view(&state).is_some_and(|it| !it.has_caught_up);
    Ok(verdict(
        is_behind.then_some("The node has not caught up yet"),
    ))
}

fn verdict(problem: Option<&str>) -> Response {
    problem.map_or_else(|| ok(None, None), |it| failed(it, None))
}

async fn service_problem(state: &ApiState) -> Option<&'static str> {
    let view = cluster::view(state).unwrap_or_default();
    let mut own = view.nodes.iter().filter(|it| Some(it.id) == view.own_id);
    if own.any(|it| it.is_draining) {
        return Some("The node is drained for maintenance");
    }
    (!probe::is_ready(state).await).then_some("The node cannot serve clients")
}

fn connection_problem(state: &ApiState) -> Option<&'static str> {
    let limit = &state.messaging_limit;
    (limit.now() >= limit.max()).then_some("The node has reached limits.connections_max")
}

async fn port_listener(state: Api, auth: AuthContext, Path(port): Path<String>) -> Checked {
    authorize(&auth)?;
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

async fn protocol_listener(state: Api, auth: AuthContext, Path(protocol): Path<String>) -> Checked {
    authorize(&auth)?;
    let listed_name = |name: &str| match name.trim().to_lowercase().as_str() {
        "amqp091" | "amqp0.9.1" | "amqp0-9-1" => "amqp".to_owned(),
        "amqps" | "amqp091s" => "amqp/ssl".to_owned(),
        other => other.to_owned(),
    };
    let protocols: Vec<String> = state.listeners.iter().map(|it| it.protocol()).collect();
    let names = protocol.split(',');
    let missing = Vec::from_iter(names.filter(|it| !protocols.contains(&listed_name(it))));
    if missing.is_empty() {
        return Ok(ok(None, Some(CheckDetails::Protocol { protocol })));
    }
    let missing = missing.join(",");
    let more = CheckDetails::MissingProtocol { missing, protocols };
    Ok(failed("No active listener", more))
}

/// One shard serves all virtual hosts, so they are up if it responds.
async fn virtual_hosts(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    let vhosts = listing::vhosts(&state.client).await?;
    let snapshot = state.status().await?;
    if snapshot.failed.is_none() {
        return Ok(ok(None, None));
    }
    let names = vhosts.into_iter().map(|it| it.name);
    let vhosts = names
        .filter(|it| auth.principal.can_see_vhost(it))
        .collect();
    let more = CheckDetails::VhostsDown { vhosts };
    Ok(failed("Some virtual hosts are down", more))
}

async fn quorum_critical(state: Api, auth: AuthContext) -> Checked {
    authorize(&auth)?;
    Ok(
        match cluster::view(&state).filter(|it| it.nodes.len() != 1) {
            None => ok(Some("single node cluster"), None),
            Some(view) if quorum::is_critical(&view) => {
                failed("The cluster would have no quorum without this node", None)
            }
            Some(_) => ok(None, None),
        },
    )
}

async fn certificate_expiration(
    state: Api,
    auth: AuthContext,
    Path((within, unit)): Path<(String, String)>,
) -> Checked {
    const DAY_MS: u64 = 24 * 60 * 60 * 1000;
    authorize(&auth)?;
    let Ok(within) = within.parse::<u16>() else {
        return Err(bad_query(format!(
            "{within:?} is not a number from 0 to 65535"
        )));
    };
    let days = match unit.as_str() {
        "days" => 1,
        "weeks" => 7,
        "months" => 30,
        "years" => 365,
        _ => {
            return Err(bad_query(format!(
                "{unit:?} is not days, weeks, months or years"
            )));
        }
    };
    let deadline = state
        .clock
        .wall_now()
        .after_ms(u64::from(within) * days * DAY_MS);
    let expires_at = state.tls.as_ref().map(|it| it.borrow().expires_at);
    let Some(expires_at) = expires_at.filter(|at| *at < deadline) else {
        return Ok(ok(None, None));
    };
    let with_tls = state
        .listeners
        .iter()
        .filter(|it| it.name.ends_with(" tls"));
    let expired = with_tls.map(|it| ExpiringCertificate {
        listener: listener(&state, it),
        certfile_expires_on: vec![timestamp(expires_at)],
    });
    let expired = expired.collect();
    Ok(failed(
        "Certificates expiring",
        CheckDetails::Expiring { expired },
    ))
}

/// RabbitMQ's older check, which reports a failure with status 200.
async fn node(state: Api, auth: AuthContext, name: Option<Path<String>>) -> Checked {
    authorize(&auth)?;
    let name = name.map_or_else(|| cluster::own_name(&state), |it| it.0);
    let status = nodes::status_of(&state, &name).await?;
    let mut alerts = alerts::of(&status, cluster::view(&state).as_deref());
    alerts.retain(|it| !matches!(it.resource.as_str(), "peer" | "group" | "reclaim"));
    let reason = alerts.into_iter().next().map(|it| it.cause);
    let status = reason.as_ref().map_or(Status::Ok, |_| Status::Failed);
    let details = None;
    Ok(Json(Check {
        status,
        reason,
        details,
    })
    .into_response())
}

/// Checks that the virtual host exists and that the broker responds, which includes waiting for the
/// disk.
async fn aliveness(state: Api, auth: AuthContext, vhost: Path<String>) -> Checked {
    access::visible_vhosts(&state, &auth, Some(vhost), "aliveness-test").await?;
    let snapshot = state.status().await?;
    if snapshot.failed.is_some() {
        return Err(Problem::storage_failed());
    }
    Ok(ok(None, None))
}
