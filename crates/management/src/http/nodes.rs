//! The nodes, with the fields that RabbitMQ's tools require. Documented in `docs/http-api.md`.

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
};
use serde::{Deserialize, Serialize};
use tanda_api::{
    node::{MemoryBreakdown, MemoryTotals, Node, NodeMemory},
    topology::Listing,
};
use tanda_model::NodeView;
use tanda_runtime::{open_files, platform, shard::ShardStatus};
use tokio::task::spawn_blocking;

use super::{
    Answer, Api, ApiState,
    auth::AuthContext,
    body::Json,
    cluster,
    pagination::{LIST_OPTIONS, Pages},
    peers::{Call, Missing, Nodes, id_of},
    problem::Problem,
    routes::Routes,
};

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
    state: Api,
    auth: AuthContext,
    query: RawQuery,
) -> Result<(Missing, Json<Listing<Node>>), Problem> {
    auth.require_monitoring("ListNodes")?;
    let pages = Pages::read(query.0.as_deref())?;
    let mut nodes = vec![DescribeNode {}.answer(&state).await?];
    let (others, missing) = measured_peers(&state, Nodes::Others).await?;
    nodes.extend(others);
    Ok((missing, Json(pages.of(nodes, |it| &it.name)?)))
}

async fn one(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Result<(Missing, Json<Node>), Problem> {
    auth.require_monitoring("GetNode")?;
    if let Some(id) = id_of(&name).filter(|_| name != cluster::own_name(&state)) {
        let (others, missing) = measured_peers(&state, Nodes::One(id)).await?;
        if let Some(peer) = others.into_iter().find(|it| it.name == name) {
            return Ok((missing, Json(peer)));
        }
    }
    let status = status_of(&state, &name).await?;
    Ok((Missing::default(), Json(describe(&state, &status).await)))
}

async fn memory(state: Api, auth: AuthContext, Path(name): Path<String>) -> Answer<NodeMemory> {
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
    if name != cluster::own_name(state) {
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            "node_not_found",
            not_local(state, name),
            "GET /api/nodes lists the nodes",
        ));
    }
    state.status().await
}

/// Why this node cannot report on the node `name`.
pub(super) fn not_local(state: &ApiState, name: &str) -> String {
    if peers(state).iter().any(|it| it.name == name) {
        format!("only the node {name:?} has this information; send the request to it")
    } else {
        format!("no node is named {name:?}")
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DescribeNode {}

impl Call for DescribeNode {
    const METHOD: &str = "node.describe";
    type Reply = Node;

    async fn answer(self, state: &ApiState) -> Result<Node, Problem> {
        let status = state.status().await?;
        Ok(describe(state, &status).await)
    }
}

/// The other members, with the resources of those among `asked` that answer.
async fn measured_peers(state: &ApiState, asked: Nodes) -> Result<(Vec<Node>, Missing), Problem> {
    let (measured, missing) = asked.ask(state, DescribeNode {}).await?.into_parts();
    let mut all = peers(state);
    for mut node in measured {
        node.local = false;
        if let Some(peer) = all.iter_mut().find(|it| it.name == node.name) {
            *peer = node;
        }
    }
    Ok((all, missing))
}

/// The other members, with their alarms but no measurements.
fn peers(state: &ApiState) -> Vec<Node> {
    let view = cluster::view(state).unwrap_or_default();
    let others = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
    let peer = |it: &NodeView| Node {
        running: it.is_reachable,
        being_drained: it.is_draining,
        mem_alarm: it.is_reachable && it.is_memory_short,
        disk_free_alarm: it.is_reachable && it.is_disk_short,
        ..unmeasured(state, cluster::name(Some(it.id)))
    };
    others.map(peer).collect()
}

fn unmeasured(state: &ApiState, name: String) -> Node {
    Node {
        name,
        kind: "disc".to_owned(),
        os_pid: "0".to_owned(),
        rabbitmq_version: state.behaviour.rabbitmq_version.to_owned(),
        rates_mode: "basic".to_owned(),
        enabled_plugins: PLUGINS.map(str::to_owned).to_vec(),
        ..Node::default()
    }
}

pub(super) async fn describe(state: &ApiState, status: &ShardStatus) -> Node {
    let node = state.node.clone();
    // A network file system may block.
    let measured = spawn_blocking(move || {
        let files = std::fs::read_dir("/dev/fd").map(Iterator::count);
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        (node.disk_free_bytes(), files.ok(), processors)
    });
    let (disk_free, fd_used, processors) = measured.await.unwrap_or_default();
    let limits = || state.http_limits.iter().chain([&state.messaging_limit]);
    let sockets_used = limits().map(|it| it.now()).sum();
    let sockets_total = limits().map(|it| it.max()).sum();
    let alarms = status.local_alarms;
    let view = cluster::view(state).unwrap_or_default();
    let own = view.own_id.and_then(|id| view.node(id));
    Node {
        local: true,
        running: status.failed.is_none(),
        being_drained: *state.stop.borrow() || own.is_some_and(|it| it.is_draining),
        uptime: state.clock.uptime_ms(),
        os_pid: std::process::id().to_string(),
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
        ..unmeasured(state, cluster::name(view.own_id))
    }
}

/// RabbitMQ's plugins whose features are built in.
const PLUGINS: [&str; 4] = [
    "rabbitmq_consistent_hash_exchange",
    "rabbitmq_delayed_message_exchange",
    "rabbitmq_management",
    "rabbitmq_prometheus",
];
