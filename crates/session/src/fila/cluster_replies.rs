//! The results of cluster requests. Routes and the status need no leader.

use tanda_model::{ClusterChangeError, ClusterStatus, NodeView, Outcome, Rebalancing};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::cluster::{
    DrainNodeResult, GetClusterStatusResult, GetRoutesResult, MoveQueueLeaderResult, NodeInfo,
    NodeState, QueueRoute, RebalancingMode,
};

use super::cluster::{Cluster, ClusterRefusal};
use super::link::Link;
use super::on_cluster::RouteNames;
use super::slots::{PendingRequest, RequestKind};
use std::sync::Arc;
use tanda_model::{GroupId, GroupRequest};

/// Answers `GetRoutes`, whose validated body is `body`. Omits the queues that the peer has no
/// permission on, and missing ones if the engine has listed its `queues`.
pub(super) fn routes(
    link: &mut Link,
    id: u32,
    body: &[u8],
    queues: Option<&[(Arc<str>, GroupId)]>,
) {
    let names = RouteNames::new(body);
    let mut homes: Vec<(&str, Option<GroupId>)> = match (names.is_all(), queues) {
        (true, Some(queues)) => queues.iter().map(|it| (&*it.0, Some(it.1))).collect(),
        (true, None) => {
            return ClusterRefusal::Unavailable(Outcome::NotExecuted).send(&mut link.outbound, id);
        }
        (false, None) => names
            .filter_map(Result::ok)
            .map(|name| (name, None))
            .collect(),
        (false, Some(all)) => {
            let home = |name| {
                Some((
                    name,
                    Some(
                        all.get(all.binary_search_by(|it| (*it.0).cmp(name)).ok()?)?
                            .1,
                    ),
                ))
            };
            names.filter_map(Result::ok).filter_map(home).collect()
        }
    };
    homes.retain(|(name, _)| link.protocol.caller.may_touch(name));
    let route = |(queue, group): (_, Option<GroupId>)| {
        let (leader_node_id, leader_addr) = match &link.protocol.cluster {
            // Without data groups, the queue can only be in the meta group.
            Some(it) if group.is_none() && !it.view.groups.is_empty() => (0, ""),
            Some(it) => it.leader(group.unwrap_or(GroupId::META)),
            None => (0, link.config.advertised_addr.as_str()),
        };
        QueueRoute {
            queue,
            leader_node_id,
            leader_addr,
            shards: Vec::new(),
        }
    };
    let result = GetRoutesResult {
        error_code: ErrorCode::Ok,
        routes: homes.into_iter().map(route).collect(),
    };
    link.outbound.body(id, &result);
}

/// Answers `GetClusterStatus`. Without the engine's `status`, the rebalancing mode and the numbers
/// of queues have their defaults, because the frame cannot say that they are unknown.
pub(super) fn status(link: &mut Link, id: u32, status: Option<&ClusterStatus>) {
    let rebalancing = match status.map(|it| it.rebalancing).unwrap_or_default() {
        Rebalancing::Enabled => RebalancingMode::Enabled,
        Rebalancing::Paused { .. } => RebalancingMode::Paused,
        Rebalancing::Disabled => RebalancingMode::Disabled,
    };
    let queues = status.map_or(&[][..], |it| &it.queues);
    let nodes = match &link.protocol.cluster {
        Some(cluster) => {
            let nodes = cluster.view.nodes.iter();
            nodes.map(|node| member(cluster, node, queues)).collect()
        }
        None => vec![NodeInfo {
            node_id: 0,
            addr: &link.config.advertised_addr,
            state: NodeState::Up.to_wire(),
            queue_leaderships: queues.iter().sum(),
        }],
    };
    let result = GetClusterStatusResult {
        error_code: ErrorCode::Ok,
        meta_leader_node_id: link.leader_id(GroupId::META),
        rebalancing: rebalancing.to_wire(),
        rebalancing_pause_ends_at_ms: status.map_or(0, |it| it.pause_ends_at.0),
        nodes,
    };
    link.outbound.body(id, &result);
}

fn member<'a>(cluster: &Cluster, node: &'a NodeView, queues: &[u32]) -> NodeInfo<'a> {
    let state = match (node.is_reachable, node.is_draining) {
        (false, _) => NodeState::Unreachable,
        (true, true) => NodeState::Draining,
        (true, false) => NodeState::Up,
    };
    let groups = (0..=u8::MAX).map(GroupId).zip(queues);
    let led = groups.filter(|it| cluster.view.leader_of(it.0) == Some(node.id));
    NodeInfo {
        node_id: node.id.0,
        addr: cluster.address(node),
        state: state.to_wire(),
        queue_leaderships: led.map(|it| it.1).sum(),
    }
}

/// Continues `MoveQueueLeader` once its queue has been looked up.
pub(super) fn move_leader(link: &mut Link, entry: &PendingRequest, queue: Option<&str>) {
    let error_code = if queue.is_none() {
        ErrorCode::QueueNotFound
    } else if let (RequestKind::MoveLeader(target), Some(_), Some(name)) =
        (&entry.kind, &link.protocol.cluster, queue)
    {
        let request = GroupRequest::Move {
            vhost: link.protocol.vhost.id,
            name: name.to_owned(),
            to: *target,
        }
        .into();
        return link.ask(entry.request_id, RequestKind::MoveLeader(*target), request);
    } else {
        // A single node has no ID.
        ErrorCode::NodeNotFound
    };
    let result = MoveQueueLeaderResult { error_code };
    link.outbound.body(entry.request_id, &result);
}

/// Answers `DrainNode` or `MoveQueueLeader`.
pub(super) fn changed(
    link: &mut Link,
    entry: &PendingRequest,
    result: &Result<(), ClusterChangeError>,
) {
    let (id, out) = (entry.request_id, &mut link.outbound);
    let error_code = match result {
        Ok(()) => ErrorCode::Ok,
        Err(ClusterChangeError::NodeNotFound) => ErrorCode::NodeNotFound,
        // The results have no field for a text.
        Err(ClusterChangeError::Refused(text)) => {
            return out.error(id, ErrorCode::InvalidConfigValue, text, &[]);
        }
        Err(ClusterChangeError::Retiring) => {
            return out.error(
                id,
                ErrorCode::InvalidConfigValue,
                tanda_model::RETIRING,
                &[],
            );
        }
    };
    if matches!(entry.kind, RequestKind::MoveLeader(_)) {
        out.body(id, &MoveQueueLeaderResult { error_code });
    } else {
        out.body(id, &DrainNodeResult { error_code });
    }
}
