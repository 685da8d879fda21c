//! A cluster as clients and operators see it.

pub mod allotment;
pub mod attach;
pub mod call;
pub mod call_probe;
pub mod catalog;
pub mod copy;
pub mod faults;
pub mod feature;
pub mod group;
pub mod local_routes;
pub mod throttle;

use crate::{FaultyLink, GroupId, Unfitness};
use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How long a node serves after its last contact with the meta leader. It is longer than an
/// election, so that clients stay connected during one.
pub const NODE_LEASE_MS: u64 = 3_000;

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
    /// The newest cluster version that the release supports. It also supports the earlier ones.
    pub version: u16,
    /// The number of data groups that the node should lead.
    pub shards: u8,
    /// In the cluster configuration of a data group, the node's ID in the meta group.
    pub host: NodeId,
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
        (1..=self.version).contains(&version)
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
    /// This node has stopped because it is no longer a member.
    pub is_removed: bool,
    /// Every replica of this node has caught up since the start. It then stays set.
    pub has_caught_up: bool,
    /// The damage that this node has found in its own data.
    pub damage: Option<String>,
    /// This node's disk has failed to take a write in the last seconds, and has no alarm.
    pub is_disk_stalled: bool,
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
    /// The data groups, by number.
    pub groups: Vec<GroupView>,
    /// The data groups that this node leads, and that have lacked a policy lease for some seconds.
    pub suspended_groups: Vec<GroupId>,
    /// The nodes to which the direct link is down, each with the node that relays its packets.
    pub relays: Vec<(NodeId, NodeId)>,
    /// The timings of this node, and of those that have reported in the last seconds.
    pub timings: BTreeMap<NodeId, NodeTimings>,
    /// The faulty links that this node has noticed, or that other nodes have reported lately.
    pub faulty_links: Vec<FaultyLink>,
    /// The nodes that have lately reported that they are unfit to lead, which may include this one.
    pub unfit: BTreeMap<NodeId, Unfitness>,
}

/// The speed of a node's disk, and of the link to that node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeTimings {
    /// The round trip from this node; `None` for this node itself.
    pub round_trip_ms: Option<u32>,
    /// The median duration of the node's latest syncs.
    pub sync_ms: Option<u32>,
    /// The node's syncs take much longer than those of a majority, so it hands over its groups.
    pub is_disk_slow: bool,
}

/// One data group of a [`ClusterView`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// The group's number.
    pub id: GroupId,
    /// The node that leads the group, if this node hears one.
    pub leader: Option<NodeId>,
    /// The node that should lead the group.
    pub planned_leader: NodeId,
    /// The nodes that should have a replica.
    pub planned: Vec<NodeId>,
    /// The replicas, as the last leader reported them.
    pub replicas: Vec<ReplicaView>,
}

/// One replica of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaView {
    /// The node that has the replica.
    pub node: NodeId,
    /// Whether the replica votes.
    pub membership: Membership,
    /// The leader hears the replica, and the replica has [caught up](NodeView::is_caught_up).
    pub is_up: bool,
    /// The committed entries that the replica had not applied at its last report.
    pub lag_entries: u64,
}

impl GroupView {
    /// Whether the planned nodes, and no others, have a replica that votes.
    pub fn has_replicas(&self) -> bool {
        let votes = |it: &ReplicaView| it.membership == Membership::Voter;
        self.replicas.len() == self.planned.len()
            && (self.replicas.iter()).all(|it| votes(it) && self.planned.contains(&it.node))
    }

    /// Whether a node has no part in the group, or a majority is up without it. Its replica counts
    /// as a voter, because it may become one at any time.
    pub fn can_spare(&self, node: NodeId) -> bool {
        let has_part =
            self.planned.contains(&node) || self.replicas.iter().any(|it| it.node == node);
        let others = (self.replicas.iter())
            .filter(|it| it.node != node && it.membership == Membership::Voter);
        !has_part || 2 * others.clone().filter(|it| it.is_up).count() > others.count() + 1
    }

    /// Whether the group is as planned, and all its replicas are up.
    pub fn is_settled(&self) -> bool {
        self.has_replicas()
            && self.leader == Some(self.planned_leader)
            && self.replicas.iter().all(|it| it.is_up)
    }
}

impl ClusterView {
    /// The member with this ID.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// A node's timings, which are empty if they are unknown.
    #[must_use]
    pub fn timings_of(&self, id: NodeId) -> NodeTimings {
        self.timings.get(&id).copied().unwrap_or_default()
    }

    /// The members whose disks are [slow](NodeTimings::is_disk_slow).
    pub fn slow_disks(&self) -> impl Iterator<Item = &NodeView> {
        (self.nodes.iter()).filter(|node| self.timings_of(node.id).is_disk_slow)
    }

    /// The node that leads a group, if this node knows one.
    pub fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        if group.is_meta() {
            return self.leader;
        }
        self.groups.iter().find(|it| it.id == group)?.leader
    }

    /// Whether this node leads the meta group.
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
    /// No leader has confirmed lately that the node's users and keys are current, or the node's
    /// links cannot carry requests.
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
    /// The node reported last that it is short of memory.
    pub is_memory_short: bool,
    /// The node is reachable and not stopping, and has applied what was committed at its start and
    /// a few seconds ago.
    pub is_caught_up: bool,
    /// The node has found damage in its data, and waits to be rebuilt.
    pub is_damaged: bool,
    /// The role that the node reported last.
    pub role: NodeRole,
    /// The committed entries that the node had not applied at its last report. A snapshot counts
    /// as applied only once it is complete.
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
    /// Moves the leadership of the meta group to a node.
    MoveLeader(NodeId),
    /// Moves the leadership of a data group to a node.
    MoveGroup(GroupId, NodeId),
    /// Removes a node for good.
    Remove(NodeId),
    /// Raises the cluster version to the newest that a member supports, once all do.
    Finalize,
}

/// Why a [`ClusterChange`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum ClusterChangeError {
    /// No member has this ID, or the broker is a single node.
    NodeNotFound,
    /// The change is not possible now. The text says why, and what to do.
    Refused(String),
    /// The removal continues in the background. It is sent as `Refused` with [`RETIRING`].
    #[serde(skip)]
    Retiring,
}

/// The text of [`ClusterChangeError::Retiring`]. Another node recognizes it by nothing else.
pub const RETIRING: &str = "the node's replicas are still being copied to other nodes; \
    it is removed once that has finished";

impl Serialize for ClusterChangeError {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Retiring => Self::serialize(&Self::Refused(RETIRING.to_owned()), serializer),
            Self::NodeNotFound | Self::Refused(_) => Self::serialize(self, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for ClusterChangeError {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let error = Self::deserialize(deserializer)?;
        let is_retiring = matches!(&error, Self::Refused(text) if text == RETIRING);
        Ok(if is_retiring { Self::Retiring } else { error })
    }
}
