//! Queue placement and cluster administration.

use super::error_code::ErrorCode;
use super::table::named_values;
use super::wire_struct::wire_struct;

named_values! {
    /// Whether queue leadership is rebalanced across nodes.
    pub enum RebalancingMode {
        /// Rebalancing is enabled.
        Enabled = 0,
        /// Rebalancing is paused temporarily.
        Paused = 1,
        /// Rebalancing is disabled.
        Disabled = 2,
    }
}

named_values! {
    /// The state of a node.
    pub enum NodeState {
        /// Serving.
        Up = 0,
        /// Not responding.
        Unreachable = 1,
        /// Transferring its leaderships to other nodes.
        Draining = 2,
    }
}

wire_struct! {
    /// Requests the leader of each queue.
    pub struct GetRoutes<'a>: GetRoutes {
        /// The queues to look up; empty = all queues.
        queues: Vec<&'a str>,
    }

    /// Answers `GetRoutes`; may be slightly stale.
    pub struct GetRoutesResult<'a>: GetRoutesResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// One entry per queue found.
        routes: Vec<QueueRoute<'a>>,
    }

    /// The location of a queue.
    pub struct QueueRoute<'a> {
        /// The queue.
        queue: &'a str,
        /// The leader node; 0 if unknown.
        leader_node_id: u64,
        /// The leader's `host:port`; empty if unknown.
        leader_addr: &'a str,
        /// Empty when the queue is not sharded.
        shards: Vec<ShardRoute<'a>>,
    }

    /// The location of a queue shard.
    pub struct ShardRoute<'a> {
        /// The shard index.
        shard_index: u32,
        /// The leader node; 0 if unknown.
        leader_node_id: u64,
        /// The leader's `host:port`; empty if unknown.
        leader_addr: &'a str,
    }

    /// Moves every leadership off a node, or stops doing so.
    pub struct DrainNode: DrainNode {
        /// The node.
        node_id: u64,
        /// `false` ends a drain.
        drain: bool,
    }

    /// Answers `DrainNode`.
    pub struct DrainNodeResult: DrainNodeResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
    }

    /// Moves the leadership of one queue.
    pub struct MoveQueueLeader<'a>: MoveQueueLeader {
        /// The queue.
        queue: &'a str,
        /// A member of the queue's group.
        target_node_id: u64,
    }

    /// Answers `MoveQueueLeader`.
    pub struct MoveQueueLeaderResult: MoveQueueLeaderResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
    }

    /// Turns rebalancing on, off, or pauses it.
    pub struct SetRebalancing: SetRebalancing {
        /// A [`RebalancingMode`].
        mode: u8,
        /// The pause duration; used only in mode 1.
        pause_ms: u64,
    }

    /// Answers `SetRebalancing`.
    pub struct SetRebalancingResult: SetRebalancingResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
    }

    /// Requests the state of the cluster.
    pub struct GetClusterStatus: GetClusterStatus {}

    /// Answers `GetClusterStatus`.
    pub struct GetClusterStatusResult<'a>: GetClusterStatusResult {
        /// `Ok`, or the reason for the failure.
        error_code: ErrorCode,
        /// The node that leads the meta group.
        meta_leader_node_id: u64,
        /// A [`RebalancingMode`].
        rebalancing: u8,
        /// Unix time in milliseconds; 0 unless paused.
        rebalancing_pause_ends_at_ms: u64,
        /// The nodes.
        nodes: Vec<NodeInfo<'a>>,
    }

    /// One node of the cluster.
    pub struct NodeInfo<'a> {
        /// The node ID.
        node_id: u64,
        /// `host:port` for clients.
        addr: &'a str,
        /// A [`NodeState`].
        state: u8,
        /// Number of queues the node leads.
        queue_leaderships: u32,
    }
}
