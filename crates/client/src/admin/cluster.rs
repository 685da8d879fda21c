//! Cluster nodes and queue placement.

use std::time::Duration;

use tanda_wire::fila::cluster::{
    DrainNode, DrainNodeResult, GetClusterStatus, GetClusterStatusResult, GetRoutes,
    GetRoutesResult, MoveQueueLeader, MoveQueueLeaderResult, NodeState as WireState,
    RebalancingMode, SetRebalancing, SetRebalancingResult,
};

use super::{Admin, check, read};
use crate::error::RequestError;
use crate::message::whole_ms;

/// The requested mode for rebalancing queue leadership across nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetRebalancingTo {
    /// Enable rebalancing.
    Enabled,
    /// Pause rebalancing for this duration.
    PausedFor(Duration),
    /// Disable rebalancing.
    Disabled,
}

/// The current mode for rebalancing queue leadership across nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rebalancing {
    /// Rebalancing is enabled.
    Enabled,
    /// Paused until this time, in Unix milliseconds.
    PausedUntilMs(u64),
    /// Rebalancing is disabled.
    Disabled,
    /// A mode this version does not know.
    Unknown(u8),
}

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeState {
    /// Serving.
    Up,
    /// Not responding.
    Unreachable,
    /// Transferring its leaderships to other nodes.
    Draining,
    /// A state this version does not know.
    Unknown(u8),
}

impl NodeState {
    const fn from_wire(state: u8) -> Self {
        match WireState::from_wire(state) {
            Some(WireState::Up) => Self::Up,
            Some(WireState::Unreachable) => Self::Unreachable,
            Some(WireState::Draining) => Self::Draining,
            None => Self::Unknown(state),
        }
    }
}

/// A cluster node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    /// The node ID.
    pub node_id: u64,
    /// The client address, as `host:port`.
    pub addr: String,
    /// The node state.
    pub state: NodeState,
    /// Number of queues the node leads.
    pub queue_leaderships: u32,
}

/// The state of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The node that leads the meta group; 0 on a single node.
    pub meta_leader_node_id: u64,
    /// The rebalancing mode.
    pub rebalancing: Rebalancing,
    /// The nodes.
    pub nodes: Vec<NodeInfo>,
}

/// The location of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueRoute {
    /// The queue.
    pub queue: String,
    /// The leader node; 0 if unknown or on a single node.
    pub leader_node_id: u64,
    /// The leader's `host:port`; empty if unknown.
    pub leader_addr: String,
    /// The shards; empty if the queue is not sharded.
    pub shards: Vec<ShardRoute>,
}

/// The location of a queue shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardRoute {
    /// The shard index.
    pub shard_index: u32,
    /// The leader node; 0 if unknown.
    pub leader_node_id: u64,
    /// The leader's `host:port`; empty if unknown.
    pub leader_addr: String,
}

impl Admin {
    /// Returns the routes of `queues`, or of all queues if it is empty. Unknown queues are omitted.
    /// The result may be slightly stale.
    ///
    /// # Errors
    /// Fails if there is no connection or the server rejects the request.
    pub async fn routes(&self, queues: &[&str]) -> Result<Vec<QueueRoute>, RequestError> {
        let request = GetRoutes {
            queues: queues.to_vec(),
        };
        let body = self.query(&request).await?;
        let answer = read(GetRoutesResult::decode(&body))?;
        check(answer.error_code)?;
        let routes = answer.routes.iter().map(|route| QueueRoute {
            queue: route.queue.to_owned(),
            leader_node_id: route.leader_node_id,
            leader_addr: route.leader_addr.to_owned(),
            shards: route
                .shards
                .iter()
                .map(|shard| ShardRoute {
                    shard_index: shard.shard_index,
                    leader_node_id: shard.leader_node_id,
                    leader_addr: shard.leader_addr.to_owned(),
                })
                .collect(),
        });
        Ok(routes.collect())
    }

    /// Returns the nodes and their states.
    ///
    /// # Errors
    /// `Forbidden`.
    pub async fn cluster_status(&self) -> Result<ClusterStatus, RequestError> {
        let body = self.query(&GetClusterStatus {}).await?;
        let answer = read(GetClusterStatusResult::decode(&body))?;
        check(answer.error_code)?;
        let rebalancing = match RebalancingMode::from_wire(answer.rebalancing) {
            Some(RebalancingMode::Enabled) => Rebalancing::Enabled,
            Some(RebalancingMode::Paused) => {
                Rebalancing::PausedUntilMs(answer.rebalancing_pause_ends_at_ms)
            }
            Some(RebalancingMode::Disabled) => Rebalancing::Disabled,
            None => Rebalancing::Unknown(answer.rebalancing),
        };
        let nodes = answer.nodes.iter().map(|node| NodeInfo {
            node_id: node.node_id,
            addr: node.addr.to_owned(),
            state: NodeState::from_wire(node.state),
            queue_leaderships: node.queue_leaderships,
        });
        Ok(ClusterStatus {
            meta_leader_node_id: answer.meta_leader_node_id,
            rebalancing,
            nodes: nodes.collect(),
        })
    }

    /// Turns rebalancing on, off, or pauses it.
    ///
    /// # Errors
    /// `Forbidden`.
    pub async fn set_rebalancing(&self, to: SetRebalancingTo) -> Result<(), RequestError> {
        let (mode, pause_ms) = match to {
            SetRebalancingTo::Enabled => (RebalancingMode::Enabled, 0),
            SetRebalancingTo::PausedFor(pause) => (RebalancingMode::Paused, whole_ms(pause)),
            SetRebalancingTo::Disabled => (RebalancingMode::Disabled, 0),
        };
        let request = SetRebalancing {
            mode: mode.to_wire(),
            pause_ms,
        };
        let body = self.modify(&request).await?;
        check(read(SetRebalancingResult::decode(&body))?.error_code)
    }

    /// Moves every leadership off a node, so that it can be stopped.
    ///
    /// # Errors
    /// `NodeNotFound`, `Forbidden`.
    pub async fn drain_node(&self, node_id: u64) -> Result<(), RequestError> {
        self.set_drain(DrainNode {
            node_id,
            drain: true,
        })
        .await
    }

    /// Cancels a drain, so the node can lead again.
    ///
    /// # Errors
    /// `NodeNotFound`, `Forbidden`.
    pub async fn cancel_drain(&self, node_id: u64) -> Result<(), RequestError> {
        self.set_drain(DrainNode {
            node_id,
            drain: false,
        })
        .await
    }

    async fn set_drain(&self, request: DrainNode) -> Result<(), RequestError> {
        let body = self.modify(&request).await?;
        check(read(DrainNodeResult::decode(&body))?.error_code)
    }

    /// Moves the leadership of a queue to a member of its group. Rebalancing may move it again.
    ///
    /// # Errors
    /// `QueueNotFound`, `NodeNotFound`, `Forbidden`.
    pub async fn move_queue_leader(
        &self,
        queue: &str,
        target_node_id: u64,
    ) -> Result<(), RequestError> {
        let request = MoveQueueLeader {
            queue,
            target_node_id,
        };
        let body = self.modify(&request).await?;
        check(read(MoveQueueLeaderResult::decode(&body))?.error_code)
    }
}
