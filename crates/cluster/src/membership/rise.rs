//! A member below the oldest cluster version at which an engine runs
//! (docs/development/formats/versions.md).

use tanda_model::{CLUSTER_VERSION_MIN, NodeId};
use tanda_wal::Disk;

use super::configuration::ClusterConfiguration;
use super::{Cx, GroupMembership};
use crate::network::packet::Body;

/// Whether the meta group waits for that version, and the sender has not reported a release that
/// raises it. As the leader, such a peer would keep the version.
pub(crate) fn must_ignore<D: Disk>(
    it: &GroupMembership<D>,
    cx: &mut Cx<'_, D>,
    from: NodeId,
    body: &Body,
) -> bool {
    let is_old = |version| version < CLUSTER_VERSION_MIN;
    let newest = || ClusterConfiguration::version_of(cx.role.entries()?.newest_configuration());
    let is_waiting = is_old(it.configuration.version)
        && cx.config.group().is_meta()
        && newest().is_none_or(is_old);
    // A node that sends one of the last two sends no status.
    if !is_waiting
        || matches!(
            body,
            Body::Status(_) | Body::Removed | Body::OtherCluster(_)
        )
    {
        return false;
    }
    let Some(peer) = it.peers.status(from).map(|it| &it.info) else {
        return true;
    };
    let is_earlier = peer.version <= CLUSTER_VERSION_MIN;
    if is_earlier {
        cx.out.note(earlier_node_problem(&peer.address));
    }
    is_earlier
}

/// Why this node does not serve beside a node of an earlier release, and what to do.
#[must_use]
pub fn earlier_node_problem(peer: &str) -> String {
    format!(
        "this node's data is below cluster version {CLUSTER_VERSION_MIN}, and the node at {peer} \
         runs an earlier release; {REMEDIES}"
    )
}

/// The same for a new node, which learns the version only once it is a member.
pub(super) fn admission_problem(version: u16) -> String {
    format!(
        "a cluster of version {version} has admitted this node, which needs version \
         {CLUSTER_VERSION_MIN}; {REMEDIES}, and include this node or remove it from the cluster"
    )
}

const REMEDIES: &str = "either run 0.1.6 on every node and then `tanda cluster finalize`, or stop \
                        all nodes and start this release on each";
