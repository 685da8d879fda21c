//! Overview and node endpoints, with the fields of RabbitMQ's management API that apply to Tanda.
//! Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use tanda_api::{
    health::{Check, Status},
    node::{self, Node, ObjectTotals, Overview, QueueTotals},
};
use tanda_wal::Disk;
use tokio::task::spawn_blocking;

use super::{
    ApiState, Listener, auth::AuthContext, body::Json, problem::Problem, routes::Routes,
    users::no_vhost,
};
use crate::{listing, platform};

/// The name of the only node.
pub(super) const NODE: &str = "tanda";

type Answer<T> = Result<Json<T>, Problem>;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/overview", "Show broker totals", overview)
        .error_object();
    routes.get("/api/nodes", "List nodes", nodes).error_object();
    routes
        .get("/api/nodes/{name}", "Show a node", node)
        .error_object();
    routes
        .get(
            "/api/aliveness-test/{vhost}",
            "Check that the broker responds",
            aliveness,
        )
        .error_object();
}

/// Totals over the objects that the caller can access.
#[derive(Default)]
struct Totals {
    objects: ObjectTotals,
    messages: QueueTotals,
}

async fn totals(state: &ApiState, auth: &AuthContext) -> Result<Totals, Problem> {
    let mut totals = Totals::default();
    for vhost in listing::vhosts(&state.admin).await? {
        for queue in listing::queues(&state.admin, vhost.id).await? {
            if !auth.principal.has_any_permission(&vhost.name, &queue.name) {
                continue;
            }
            let counts = &queue.counts;
            totals.objects.queues += 1;
            totals.objects.consumers += u64::from(counts.active_consumers);
            totals.messages.messages +=
                counts.depth + counts.in_flight + counts.dead_letters_waiting;
            totals.messages.messages_ready += counts.ready;
            totals.messages.messages_unacknowledged += counts.in_flight;
        }
        let exchanges = listing::exchanges(&state.admin, vhost.id).await?;
        let permitted = exchanges
            .iter()
            .filter(|it| auth.principal.has_any_permission(&vhost.name, &it.name));
        totals.objects.exchanges += permitted.count() as u64;
    }
    Ok(totals)
}

async fn overview(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Answer<Overview> {
    let totals = totals(&state, &auth).await?;
    let sees_all = auth.principal.can_monitor();
    let listeners = || state.listeners.iter().map(listener).collect();
    Ok(Json(Overview {
        product_name: "Tanda".to_owned(),
        product_version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_name: NODE.to_owned(),
        node: NODE.to_owned(),
        object_totals: ObjectTotals {
            connections: sees_all.then(|| state.fila.now()),
            ..totals.objects
        },
        queue_totals: totals.messages,
        listeners: sees_all.then(listeners),
    }))
}

fn listener(it: &Listener) -> node::Listener {
    node::Listener {
        node: NODE.to_owned(),
        protocol: it.protocol(),
        ip_address: it.addr.ip().to_string(),
        port: it.addr.port(),
    }
}

async fn nodes(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Answer<Vec<Node>> {
    auth.require_monitoring("ListNodes")?;
    Ok(Json(vec![node_stats(&state).await?]))
}

async fn node(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<Node> {
    auth.require_monitoring("GetNode")?;
    if name != NODE {
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            "node_not_found",
            format!("no node is named {name:?}"),
            "GET /api/nodes lists the only node",
        ));
    }
    Ok(Json(node_stats(&state).await?))
}

async fn node_stats(state: &ApiState) -> Result<Node, Problem> {
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    let disk = Arc::clone(&state.disk);
    // A network file system may block.
    let free = spawn_blocking(move || disk.free_bytes()).await;
    let alarms = snapshot.alarms;
    Ok(Node {
        name: NODE.to_owned(),
        kind: "disc".to_owned(),
        running: snapshot.failed.is_none(),
        uptime: state.clock.uptime_ms(),
        os_pid: std::process::id().to_string(),
        mem_used: snapshot.node.memory_bytes,
        mem_limit: snapshot.node.memory_limit_bytes,
        mem_alarm: alarms.memory,
        resident_bytes: platform::resident_bytes(),
        disk_free: free.ok().flatten(),
        disk_free_limit: state.config.disk_alarm.0,
        disk_free_alarm: alarms.disk_low || alarms.disk_full,
        partitions: Vec::new(),
    })
}

/// Checks that the virtual host exists and that the broker responds, which includes waiting for the
/// disk.
async fn aliveness(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(vhost): Path<String>,
) -> Answer<Check> {
    auth.require_monitoring("aliveness-test")?;
    let vhosts = listing::vhosts(&state.admin).await?;
    if !vhosts.iter().any(|it| it.name == vhost) {
        return Err(no_vhost(&vhost));
    }
    let snapshot = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    if snapshot.failed.is_some() {
        return Err(Problem::storage_failed());
    }
    Ok(Json(Check {
        status: Status::Ok,
        reason: None,
        details: None,
    }))
}
