//! The members of a cluster, and changes to it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET /api/tanda/cluster`: what the answering node knows. It needs no quorum.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Cluster {
    /// False for a single node, which has no ID, term or members.
    pub clustered: bool,
    pub cluster_id: Option<String>,
    /// Decides what the nodes may send and store. A finalized upgrade raises it.
    pub version: u16,
    /// The answering node; null until it has joined.
    pub node_id: Option<u64>,
    pub state: NodeState,
    /// Why the answering node cannot serve requests.
    pub problem: Option<String>,
    pub leader: Option<u64>,
    pub term: u64,
    /// Whether the answering node reaches a majority of the voters.
    pub has_quorum: bool,
    pub commit_index: u64,
    pub nodes: Vec<Member>,
}

impl Cluster {
    /// The version to which finalizing would raise the cluster.
    #[must_use]
    pub fn newest_version(&self) -> u16 {
        let versions = self.nodes.iter().map(|it| it.version);
        versions.fold(self.version, u16::max)
    }
}

string_enum! {
    /// Only a `current` node serves requests.
    NodeState { Joining, CatchingUp, Stale, Current, Stopped }
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Member {
    pub id: u64,
    /// The name in `GET /api/nodes`.
    pub name: String,
    /// The `host:port` that other nodes dial.
    pub address: String,
    /// The `host:port` that clients dial, by listener.
    pub listeners: BTreeMap<String, String>,
    /// The node's `cluster.zone`.
    pub zone: String,
    pub release: String,
    /// The newest cluster version that the node's release supports.
    pub version: u16,
    pub membership: Membership,
    /// As last reported, so it is outdated for an unreachable node.
    pub role: Role,
    /// Whether the node was heard within the last two seconds.
    pub reachable: bool,
    pub draining: bool,
    /// Whether the node last reported that it is short of disk space.
    pub disk_alarm: bool,
    /// Whether the node has found damage in its data, and waits to be rebuilt.
    pub damaged: bool,
    /// Committed entries that the node had not applied at its last report.
    pub lag_entries: u64,
    /// How far the node's clock is ahead of the answering node's.
    pub clock_skew_ms: i64,
}

string_enum! {
    /// Only voters count toward the quorum.
    Membership { Voter, Learner }
}

string_enum! {
    /// The part that a node has in replication.
    Role { Leader, Follower, CatchingUp }
}

/// `GET /api/tanda/cluster/rebalancing`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Rebalancing {
    pub mode: RebalancingMode,
    /// In Unix milliseconds; null unless the mode is `paused`.
    pub pause_ends_at_ms: Option<u64>,
}

/// `PUT /api/tanda/cluster/rebalancing`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SetRebalancing {
    pub mode: RebalancingMode,
    /// The length of the pause; only for `paused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_ms: Option<u64>,
}

string_enum! {
    /// Whether votes move between nodes automatically.
    RebalancingMode { Enabled, Paused, Disabled }
}
