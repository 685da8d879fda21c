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
    /// The faults of links and nodes that need attention, apart from disks and missing nodes.
    pub findings: Vec<ClusterFinding>,
    pub faulty_links: Vec<FaultyLink>,
    pub leader: Option<u64>,
    pub term: u64,
    /// Whether the answering node reaches a majority of the voters.
    pub has_quorum: bool,
    pub commit_index: u64,
    pub nodes: Vec<Member>,
    /// The data groups, which hold the durable queues. The fields above describe the meta group.
    pub groups: Vec<Group>,
}

impl Cluster {
    /// The group with this ID, including the meta group, 0.
    #[must_use]
    pub fn group(&self, id: u8) -> Option<Group> {
        if id != 0 {
            return self.groups.iter().find(|it| it.id == id).cloned();
        }
        let replica = |it: &Member| Replica {
            node: it.id,
            membership: it.membership.clone(),
            up: it.reachable && it.role != Role::CatchingUp,
            catching_up: it.reachable && it.role == Role::CatchingUp,
            lag_entries: it.lag_entries,
        };
        Some(Group {
            id,
            leader: self.leader,
            replicas: self.nodes.iter().map(replica).collect(),
            planned_leader: self.leader.unwrap_or(0),
            planned_replicas: self.nodes.iter().map(|it| it.id).collect(),
        })
    }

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
    /// The node's `shards`: the number of data groups that it should lead.
    pub shards: u8,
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
    /// Whether the node last reported that it is short of memory.
    pub memory_alarm: bool,
    /// Whether the node has found damage in its data, and waits to be rebuilt.
    pub damaged: bool,
    /// Committed entries that the node had not applied at its last report.
    pub lag_entries: u64,
    /// How far the node's clock is ahead of the answering node's.
    pub clock_skew_ms: i64,
    /// The round trip from the answering node; null for that node itself, and if it is unknown.
    pub round_trip_ms: Option<u32>,
    /// The median duration of the node's latest syncs, if it is known.
    pub sync_ms: Option<u32>,
    /// Whether the node's syncs take much longer than a majority's, so that it leads no group.
    pub slow_disk: bool,
    /// The faults for which the findings point to this node.
    pub faults: Vec<Fault>,
    /// Whether the node leads only if no better node can, because of a present or recent fault.
    pub unfit: bool,
    /// The fault that has ended, while the node waits before it leads again.
    pub recovering_from: Option<Fault>,
}

/// The texts are sentences, with options and commands between backticks.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ClusterFinding {
    pub cause: String,
    pub advice: String,
}

/// One direction of the link between two nodes.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FaultyLink {
    pub from: u64,
    pub to: u64,
    pub fault: Fault,
}

string_enum! {
    /// What is wrong with a link or a node.
    Fault {
        WrongPeer, Dns, Blocked, LargePackets, Loss, Flapping, CannotCommit, NoPolicyLease,
        SlowDisk, StalledDisk,
    }
}

string_enum! {
    /// Only voters count toward the quorum.
    Membership { Voter, Learner }
}

string_enum! {
    /// The part that a node has in replication.
    Role { Leader, Follower, CatchingUp }
}

/// A Raft group that holds queues.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Group {
    pub id: u8,
    /// Null if the answering node hears no leader.
    pub leader: Option<u64>,
    /// As the last leader reported them, by node.
    pub replicas: Vec<Replica>,
    /// Differs from `leader` while the leadership moves.
    pub planned_leader: u64,
    /// Differs from `replicas` while a replica moves.
    pub planned_replicas: Vec<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Replica {
    pub node: u64,
    pub membership: Membership,
    /// Whether the leader hears the replica, and the replica has caught up.
    pub up: bool,
    /// The replica is not up because it lags, although its node is reachable.
    pub catching_up: bool,
    /// Committed entries that the replica had not applied at its last report.
    pub lag_entries: u64,
}

/// `GET /api/tanda/cluster/queues`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Placement {
    pub queues: Vec<PlacedQueue>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PlacedQueue {
    pub vhost: String,
    pub name: String,
    /// 0 is the meta group.
    pub group: u8,
    /// The group to which the queue is being copied.
    pub moving_to: Option<u8>,
    /// How far that copy is.
    pub move_progress: Option<MoveProgress>,
    /// The cluster does not move the queue to improve the balance, because of its messages.
    pub too_large_to_move: bool,
}

/// The counts include the dead-letter queue, and follow publishes and acknowledgements.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MoveProgress {
    pub messages: u64,
    pub messages_copied: u64,
    /// The queue is paused for the last step of the move.
    pub paused: bool,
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
    /// Whether queues, replicas and leaders move between nodes automatically.
    RebalancingMode { Enabled, Paused, Disabled }
}
