//! Tells a client whether two addresses belong to one broker or cluster, without credentials.

use serde::{Deserialize, Serialize};

/// Where the HTTP listener serves the [`Identity`].
pub const PATH: &str = "/api/tanda/identity";

/// As the first bytes of a connection, asks a messaging listener for the [`Identity`], which it
/// sends as one line of JSON. No valid connection of any protocol starts like this.
pub const REQUEST: &[u8] = b"?tanda-identity\n";

/// What all listeners of a node report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// Random for each start, because a copy of a data directory is another broker.
    pub instance_id: String,
    /// Null unless the node knows other nodes.
    pub cluster: Option<ClusterIdentity>,
}

impl Identity {
    /// Whether both belong to one broker or cluster.
    #[must_use]
    pub fn is_same_broker(&self, other: &Self) -> bool {
        let clusters = self.cluster.as_ref().zip(other.cluster.as_ref());
        self.instance_id == other.instance_id
            || clusters.is_some_and(|(a, b)| a.peers.contains(&b.node) && b.peers.contains(&a.node))
    }
}

/// Two nodes belong to one cluster if each has the other among its peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// The cluster version.
    pub version: u16,
    /// An opaque name for the answering node.
    pub node: String,
    pub peers: Vec<String>,
}
