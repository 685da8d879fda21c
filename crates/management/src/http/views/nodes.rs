//! Describes nodes and their listeners.

use axum::http::StatusCode;
use tanda_api::{
    node::Node,
    overview::{self, Context},
};
use tanda_model::NodeView;
use tanda_runtime::{
    host::{open_files, platform},
    shard::ShardStatus,
};

use crate::blocking;
use crate::http::cluster;
use crate::http::deps::Listener;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

pub(crate) async fn status_of(state: &ApiState, name: &str) -> Result<ShardStatus, Problem> {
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
pub(crate) fn not_local(state: &ApiState, name: &str) -> String {
    if peers(state).iter().any(|it| it.name == name) {
        format!("only the node {name:?} has this information; send the request to it")
    } else {
        format!("no node is named {name:?}")
    }
}

/// The other members, with their alarms but no measurements.
pub(crate) fn peers(state: &ApiState) -> Vec<Node> {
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

pub(crate) async fn describe(state: &ApiState, status: &ShardStatus) -> Node {
    let node = state.node.clone();
    // A network file system may block.
    let measured = blocking::run(move || {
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

pub(crate) fn listener(state: &ApiState, listener: &Listener) -> overview::Listener {
    overview::Listener {
        node: cluster::own_name(state),
        protocol: listener.protocol(),
        ip_address: listener.addr.ip().to_string(),
        port: listener.addr.port(),
    }
}

pub(crate) fn context(state: &ApiState, listener: &Listener) -> Option<Context> {
    listener.name.starts_with("http").then(|| Context {
        node: cluster::own_name(state),
        description: "Tanda Management".to_owned(),
        path: "/".to_owned(),
        port: listener.addr.port().to_string(),
    })
}
