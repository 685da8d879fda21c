//! `/api/tanda/node`: the internal metrics of one node.

use axum::extract::RawQuery;
use serde::{Deserialize, Serialize};
use tanda_api::node::{self, Metrics};
use tanda_model::WallOffset;
use tanda_node::NodeStats;
use tanda_runtime::{host::platform, shard::ShardStatus};

use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::peers::{Call, Nodes};
use crate::http::protocol::{Answer, Json, Problem, Query};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    let route = routes.get("/api/tanda/node", "Show a node's internal metrics", show);
    route.query(&[("node", "The node's name; by default the node that answers")]);
}

async fn show(state: Api, auth: AuthContext, RawQuery(query): RawQuery) -> Answer<Metrics> {
    auth.require_monitoring("node")?;
    let (query, own) = (Query::read(query.as_deref())?, cluster::own_name(&state));
    let Some(name) = query.text("node").filter(|it| *it != own) else {
        return ReadMetrics {}.answer(&state).await.map(Json);
    };
    let not_found = || Problem::not_found(format!("no node is named {name:?}"));
    let node = Nodes::One(cluster::id_of(name).ok_or_else(not_found)?);
    let (mut metrics, missing) = node.ask(&state, ReadMetrics {}).await?.into_parts();
    missing.check("the node's metrics are unknown")?;
    metrics.next().map(Json).ok_or_else(not_found)
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadMetrics {}

impl Call for ReadMetrics {
    const METHOD: &str = "node.metrics";
    type Reply = Metrics;

    async fn answer(self, state: &ApiState) -> Result<Metrics, Problem> {
        let snapshot = state.status().await?;
        Ok(metrics(state, &snapshot))
    }
}

fn metrics(state: &ApiState, snapshot: &ShardStatus) -> Metrics {
    let node = &snapshot.node;
    let log = &node.log;
    Metrics {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_ms: state.clock.uptime_ms(),
        resident_bytes: platform::resident_bytes(),
        connections: node::Connections {
            fila: state.messaging_limit.now(),
            fila_max: state.messaging_limit.max(),
            http: state.http_limits.iter().map(|it| it.now()).sum(),
            http_max: state.http_limits.iter().map(|it| it.max()).sum(),
        },
        log: node::Log {
            segments: log.segments,
            spare_segments: log.spare,
            bytes_on_disk: log.bytes_on_disk,
            cached_bytes: log.cached_bytes,
            undurable_bytes: log.undurable_bytes,
            durable: node.durable.0,
            end: node.end.0,
        },
        effects: node::Effects {
            waiting: node.waiting_effects,
            waiting_bytes: node.waiting_bytes,
            released_events: node.released_events,
            released_messages: node.released_messages,
            returned_messages: node.returned_messages,
        },
        memory: node::Memory {
            bytes: node.memory_bytes,
            script_bytes: node.script_bytes,
            limit_bytes: node.memory_limit_bytes,
            alarm: snapshot.local_alarms.memory,
            full: node.memory_full,
        },
        snapshot: snapshot_of(node, state.clock.wall_offset()),
        pages: node::Pages {
            count: node.pages,
            file_bytes: node.page_file_bytes,
            errors: node.page_errors,
            last_error: node.last_page_error.clone(),
        },
        delivery_journal: node::DeliveryJournal {
            errors: node.note_errors,
            last_error: node.last_note_error.clone(),
        },
        reclaim: node::Reclaim {
            kept_bytes: node.pinned.file_bytes,
            live_bytes: node.pinned.live_bytes,
            pinned_bytes: node
                .pinned
                .file_bytes
                .saturating_sub(node.pinned.live_bytes),
            reclaimable_bytes: node.reclaimable_bytes,
            oldest_kept_segment: node.oldest_kept_segment,
            copied_messages: node.copied.messages,
            copied_bytes: node.copied.bytes,
            failures: node.copy_failures,
            last_error: node.last_copy_error.clone(),
        },
        read_errors: node.read_errors,
        last_read_error: node.last_read_error.clone(),
        unreadable_messages: node.unreadable_messages,
        storage_full: node.storage_full,
        storage_low: snapshot.alarms.disk_low,
        failed: snapshot.failed.clone(),
        limits: limits(state),
    }
}

fn snapshot_of(node: &NodeStats, offset: WallOffset) -> node::Snapshots {
    let newest = node.snapshot.map(|it| node::Snapshot {
        sequence: it.sequence,
        at: it.at.0,
        taken_at_ms: offset.to_wall(it.taken_at).0,
        bytes: it.bytes,
        took_ms: it.took_ms,
    });
    node::Snapshots {
        newest,
        taking: node.taking_snapshot,
        failures: node.snapshot_failures,
        last_error: node.last_snapshot_error.clone(),
    }
}

fn limits(state: &ApiState) -> node::Limits {
    let config = &state.config;
    node::Limits {
        connections_max: config.limits_connections_max,
        max_frame_bytes: config.limits_max_frame.0,
        max_body_bytes: config.limits_max_body.0,
        max_message_bytes: config.limits_max_message.0,
        unfinished_max: config.limits_unfinished_max,
        requests_max: config.limits_requests_max,
        subscriptions_max: config.limits_subscriptions_max,
        outbound_bytes: config.limits_outbound.0,
        queues_max: config.limits_queues_max,
        vhosts_max: config.limits_vhosts_max,
        exchanges_max: config.limits_exchanges_max,
        bindings_max: config.limits_bindings_max,
        waiting_max: config.limits_waiting_max,
        waiting_bytes: config.limits_waiting.0,
    }
}
