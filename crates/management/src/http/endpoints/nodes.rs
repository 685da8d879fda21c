//! The nodes, with the fields that RabbitMQ's tools require. Documented in
//! `docs/reference/management-api.md`.

use axum::extract::{Path, RawQuery};
use serde::{Deserialize, Serialize};
use tanda_api::{
    node::{MemoryBreakdown, MemoryTotals, Node, NodeMemory},
    topology::Listing,
};
use tanda_runtime::host::platform;

use crate::collections::CollectTree;
use crate::http::auth::AuthContext;
use crate::http::cluster::{self, id_of};
use crate::http::peers::{Call, Missing, Nodes};
use crate::http::protocol::{Answer, Json, LIST_OPTIONS, Pages, Problem};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::nodes::{describe, peers, status_of};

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
            .collect_tree(),
    };
    Ok(Json(NodeMemory { memory }))
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DescribeNode {}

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
