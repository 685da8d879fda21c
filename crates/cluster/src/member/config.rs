//! The settings of a member.

use tanda_model::{CLUSTER_VERSION, GroupId, NodeId, NodeInfo, WallOffset};
use tanda_node::NodeConfig;

/// The settings of one member of a cluster.
#[derive(Clone, Debug)]
pub struct MemberConfig {
    /// The settings of the node. The ID of its log also identifies the member.
    pub node: NodeConfig,
    /// What the member announces to the others.
    pub info: NodeInfo,
    /// Whether to found a new cluster. It has no effect if the directory or a node in `join`
    /// already belongs to one.
    pub init: bool,
    /// The directory once belonged to a cluster. If its data is lost, the node waits to rejoin that
    /// cluster, and prevents other nodes from founding an empty one.
    pub has_belonged: bool,
    /// The addresses of other nodes.
    pub join: Vec<String>,
    /// Random, and different at each start.
    pub seed: u64,
    /// The leader replaces a voter with a learner after the voter has been silent for this long.
    pub replace_after_ms: u64,
    /// How much of the log is kept for a member that is down. One that is catching up gets four
    /// times as much.
    pub log_retention_bytes: u64,
    /// The rate limit for sending snapshots.
    pub transfer_bytes_per_second: u64,
    /// The engine gets no requests while the records and responses that wait for a commit exceed
    /// this size.
    pub backlog_bytes_max: usize,
    /// The data groups that have a directory on this node.
    pub stored_groups: Vec<GroupId>,
    /// In a data group, the meta group's engine time minus this node's clock, once it is known. The
    /// data group starts from it if no member knows the group's own engine time.
    pub meta_offset_ms: Option<i64>,
    /// See [`Member::set_wall_offset`](crate::Member::set_wall_offset).
    pub wall_offset: WallOffset,
    /// The cluster version that the group adopts without an operator's command: the meta group's
    /// for a data group, and the release's own for a node that cannot have peers.
    pub implied_version: Option<u16>,
}

impl MemberConfig {
    /// The defaults, with which the member neither founds nor joins a cluster.
    #[must_use]
    pub fn new(node: NodeConfig, address: String) -> Self {
        Self {
            node,
            info: NodeInfo {
                address,
                listeners: Vec::new(),
                zone: String::new(),
                replication: 3,
                release: env!("CARGO_PKG_VERSION").to_owned(),
                version: CLUSTER_VERSION,
                shards: 0,
                host: NodeId(0),
            },
            init: false,
            has_belonged: false,
            join: Vec::new(),
            seed: 0,
            replace_after_ms: 30_000,
            log_retention_bytes: 1 << 30,
            transfer_bytes_per_second: 64 << 20,
            backlog_bytes_max: 64 << 20,
            stored_groups: Vec::new(),
            meta_offset_ms: None,
            wall_offset: WallOffset::ZERO,
            implied_version: None,
        }
    }

    pub(crate) const fn group(&self) -> GroupId {
        self.node.engine.group
    }

    /// Distinguishes this data directory from any other, also at the same address.
    pub(crate) const fn instance(&self) -> u128 {
        self.node.log.log_id
    }
}
