//! A cluster as clients and operators see it.

use core::fmt;

use serde::{Deserialize, Serialize};

/// The number of a node. It starts at 1 and is never reused.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// What a node announces about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The `host:port` that other nodes dial.
    pub address: String,
    /// The name of each listener, such as `fila tls`, with the `host:port` that clients dial.
    pub listeners: Vec<(String, String)>,
    /// Nodes in one zone may fail together. Empty is a zone like any other.
    pub zone: String,
    /// The number of voters that the node asks for. The highest of all members applies.
    pub replication: u32,
    /// The node's release, such as `0.2.0`.
    pub release: String,
    /// The newest cluster version that the release supports. It also supports the one before.
    pub version: u16,
}

impl NodeInfo {
    /// The address of the listener with this name.
    #[must_use]
    pub fn listener(&self, name: &str) -> Option<&str> {
        let found = self.listeners.iter().find(|(it, _)| it == name);
        found.map(|(_, address)| address.as_str())
    }

    /// Whether the node can be a member of a cluster that runs this version.
    #[must_use]
    pub fn supports(&self, version: u16) -> bool {
        (self.version.saturating_sub(1)..=self.version).contains(&version)
    }
}

/// Whether a node counts toward the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Membership {
    /// The node votes, and a majority of voters must sync each record.
    Voter,
    /// The node receives the log and serves clients, but does not vote.
    Learner,
}

/// The part that a node has in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRole {
    /// The node decides on all requests.
    Leader,
    /// The node applies the leader's records, or waits for a leader.
    Follower,
    /// The node receives a snapshot, or waits for one.
    CatchingUp,
}

/// What one node knows about the cluster. It may be out of date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// 0 until the node has joined.
    pub cluster_id: u128,
    /// The cluster version, which decides what the nodes may send and store; 0 until then too.
    pub version: u16,
    /// This node; `None` until it has joined.
    pub own_id: Option<NodeId>,
    /// Whether this node can serve requests.
    pub own_state: OwnState,
    /// The damage that this node has found in its own data.
    pub damage: Option<String>,
    /// The leader, if this node knows one.
    pub leader: Option<NodeId>,
    /// The Raft term.
    pub term: u64,
    /// The number of leaders that this node has seen since it started.
    pub leader_changes: u64,
    /// The number of elections that this node has started.
    pub elections: u64,
    /// The newest log entry that this node knows to be committed.
    pub commit_index: u64,
    /// The number of snapshots that this node has received since it started.
    pub snapshots_received: u64,
    /// The members, by ID.
    pub nodes: Vec<NodeView>,
}

impl ClusterView {
    /// The member with this ID.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Whether this node is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.own_id
    }

    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &NodeView> {
        (self.nodes.iter()).filter(|node| node.membership == Membership::Voter)
    }

    /// Whether this node reaches a majority of the voters.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        2 * self.voters().filter(|node| node.is_reachable).count() > self.voters().count()
    }
}

/// Whether a node can serve requests, and why not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OwnState {
    /// The node belongs to no cluster yet. The text says what it waits for.
    Joining(String),
    /// The node is a member, but has no complete copy of the state yet.
    #[default]
    CatchingUp,
    /// No leader has confirmed lately that the node's users and keys are current.
    Stale,
    /// The node serves requests.
    Current,
    /// The node has stopped taking part. The text says why, and what to do.
    Stopped(String),
}

/// One member of a [`ClusterView`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The node's ID.
    pub id: NodeId,
    /// What the node announced last.
    pub info: NodeInfo,
    /// Whether the node votes.
    pub membership: Membership,
    /// An operator has drained the node, so it leads only if no other node can.
    pub is_draining: bool,
    /// The node was heard within the last two seconds. A node always hears itself.
    pub is_reachable: bool,
    /// The node reported last that it is short of disk space.
    pub is_disk_short: bool,
    /// The node has found damage in its data, and waits to be rebuilt.
    pub is_damaged: bool,
    /// The role that the node reported last.
    pub role: NodeRole,
    /// The committed entries that the node had not applied at its last report.
    pub lag_entries: u64,
    /// How far the node's clock is ahead of this node's.
    pub clock_skew_ms: i64,
}

/// An operator's change to the cluster. The leader answers once it has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterChange {
    /// Moves the leadership off a node, and keeps it away.
    Drain(NodeId),
    /// Ends a drain.
    CancelDrain(NodeId),
    /// Moves the leadership to a node.
    MoveLeader(NodeId),
    /// Removes a node for good.
    Remove(NodeId),
    /// Raises the cluster version to the newest that a member supports, once all do.
    Finalize,
}

/// Why a [`ClusterChange`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterChangeError {
    /// No member has this ID, or the broker is a single node.
    NodeNotFound,
    /// The change is not possible now. The text says why, and what to do.
    Refused(String),
}
