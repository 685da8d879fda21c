//! The only node, with the fields that RabbitMQ's tools require. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    http::StatusCode,
};
use tanda_api::{
    node::{MemoryBreakdown, MemoryTotals, Node, NodeMemory},
    topology::Listing,
};
use tanda_wal::Disk;
use tokio::task::spawn_blocking;

use super::{
    ApiState,
    auth::AuthContext,
    body::Json,
    overview::NODE,
    pagination::{LIST_OPTIONS, Pages},
    problem::Problem,
    routes::Routes,
};
use crate::{definitions::RABBITMQ_VERSION, open_files, platform, shard::ShardStatus};

type Answer<T> = Result<Json<T>, Problem>;

/// Parts of an Erlang node's memory that Tanda does not have. Clients require them.
const ERLANG_PARTS: &str = "allocated_unused atom code connection_channels connection_other \
    connection_readers connection_writers metadata_store metadata_store_ets metrics mgmt_db mnesia \
    msg_index other_ets plugins queue_slave_procs quorum_ets quorum_queue_dlx_procs \
    quorum_queue_procs reserved_unallocated stream_queue_coordinator_procs stream_queue_procs \
    stream_queue_replica_reader_procs";

pub(super) fn routes(routes: &mut Routes) {
    let route = routes.get("/api/nodes", "List nodes", list);
    route.query(LIST_OPTIONS).error_object();
    routes
        .get("/api/nodes/{name}", "Show a node", one)
        .error_object();
    routes.get("/api/nodes/{name}/memory", "Show a node's memory", memory);
}

async fn list(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    query: RawQuery,
) -> Answer<Listing<Node>> {
    auth.require_monitoring("ListNodes")?;
    let pages = Pages::read(query.0.as_deref())?;
    let status = state.shard.snapshot().await.ok_or_else(Problem::stopped)?;
    let nodes = vec![describe(&state, &status).await];
    Ok(Json(pages.of(nodes, |it| &it.name)?))
}

async fn one(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<Node> {
    auth.require_monitoring("GetNode")?;
    let status = status_of(&state, &name).await?;
    Ok(Json(describe(&state, &status).await))
}

async fn memory(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<NodeMemory> {
    auth.require_monitoring("GetNode")?;
    let node = status_of(&state, &name).await?.node;
    let (counted, cache) = (node.memory_bytes, node.log.cached_bytes as u64);
    let rss = platform::resident_bytes().unwrap_or(counted);
    let memory = MemoryBreakdown {
        queue_procs: counted.saturating_sub(cache + node.script_bytes),
        binary: cache,
        other_proc: node.script_bytes,
        other_system: rss.saturating_sub(counted),
        strategy: "rss".to_owned(),
        total: MemoryTotals {
            erlang: counted,
            rss,
            allocated: rss,
        },
        unused: ERLANG_PARTS
            .split(' ')
            .map(|it| (it.to_owned(), 0))
            .collect(),
    };
    Ok(Json(NodeMemory { memory }))
}

pub(super) async fn status_of(state: &ApiState, name: &str) -> Result<ShardStatus, Problem> {
    if name != NODE {
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            "node_not_found",
            format!("no node is named {name:?}"),
            "GET /api/nodes lists the only node",
        ));
    }
    state.shard.snapshot().await.ok_or_else(Problem::stopped)
}

pub(super) async fn describe(state: &ApiState, status: &ShardStatus) -> Node {
    let disk = Arc::clone(&state.disk);
    // A network file system may block.
    let measured = spawn_blocking(move || {
        let files = std::fs::read_dir("/dev/fd").map(Iterator::count);
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        (disk.free_bytes(), files.ok(), processors)
    });
    let (disk_free, fd_used, processors) = measured.await.unwrap_or_default();
    let limits = || state.connections.iter().chain([&state.fila]);
    let sockets_used = limits().map(|it| it.now()).sum();
    let sockets_total = limits().map(|it| it.max()).sum();
    let alarms = status.alarms;
    Node {
        name: NODE.to_owned(),
        kind: "disc".to_owned(),
        running: status.failed.is_none(),
        being_drained: *state.stop.borrow(),
        uptime: state.clock.uptime_ms(),
        os_pid: std::process::id().to_string(),
        rabbitmq_version: RABBITMQ_VERSION.to_owned(),
        mem_used: status.node.memory_bytes,
        mem_limit: status.node.memory_limit_bytes,
        mem_alarm: alarms.memory,
        resident_bytes: platform::resident_bytes(),
        disk_free,
        disk_free_limit: state.config.disk_alarm.0,
        disk_free_alarm: alarms.disk_low || alarms.disk_full,
        fd_used,
        fd_total: u32::try_from(open_files::limit()).unwrap_or(u32::MAX),
        sockets_used,
        sockets_total,
        proc_used: sockets_used,
        proc_total: sockets_total,
        run_queue: tokio::runtime::Handle::current()
            .metrics()
            .global_queue_depth(),
        processors,
        rates_mode: "basic".to_owned(),
        enabled_plugins: PLUGINS.map(str::to_owned).to_vec(),
        partitions: Vec::new(),
    }
}

/// RabbitMQ's plugins whose features are built in.
const PLUGINS: [&str; 4] = [
    "rabbitmq_consistent_hash_exchange",
    "rabbitmq_delayed_message_exchange",
    "rabbitmq_management",
    "rabbitmq_prometheus",
];
