//! Which node has answered a link, and whether it is the one that was dialed.

use std::io;

use tanda_model::{ClusterView, NodeId};
use tokio::io::{AsyncRead, AsyncReadExt};

/// Precedes an identity among the listener's keepalive bytes.
const TAG: u8 = 1;

/// What a listener says about itself. Both IDs are 0 until the node has joined a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    cluster_id: u128,
    node: NodeId,
    /// The advertised address. Unlike the node's ID, it outlasts the node's disk.
    pub(super) address: String,
}

/// Why a link may stay open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Match {
    /// The node that was dialed has answered.
    Exact,
    /// No member has the dialed address, so it may stand for any node, including this one.
    Alias,
    /// The listener has release 0.1.3, which sends no identity.
    Unidentified,
}

/// Why a link must close.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WrongPeer {
    #[error("this node itself answered; check the address's DNS record, and cluster.advertise")]
    Itself,
    #[error(
        "another node answered, which advertises {0:?}; check the address's DNS record, and \
         cluster.advertise"
    )]
    OtherNode(String),
    #[error(
        "the node that answered belongs to cluster {peer:032x}, and this node to cluster \
         {own:032x}; check the address's DNS record, or delete the data directory of the node that \
         should join the other"
    )]
    OtherCluster { own: u128, peer: u128 },
}

impl Identity {
    pub(super) fn of(view: &ClusterView, address: &str) -> Self {
        Self {
            cluster_id: view.cluster_id,
            node: view.own_id.unwrap_or_default(),
            address: address.to_owned(),
        }
    }

    /// Compares this listener with the member that has the `dialed` address in the dialer's view.
    pub(super) fn check(&self, dialed: &str, view: &ClusterView) -> Result<Match, WrongPeer> {
        let mut peers = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
        let own = view.cluster_id;
        let peer = self.cluster_id;
        match peers.find(|it| it.info.address == dialed) {
            None if self.address == dialed => Ok(Match::Exact),
            None => Ok(Match::Alias),
            Some(_) if ![0, own].contains(&peer) => Err(WrongPeer::OtherCluster { own, peer }),
            Some(_) if Some(self.node) == view.own_id => Err(WrongPeer::Itself),
            Some(it) if self.node == it.id || self.address == dialed => Ok(Match::Exact),
            Some(_) => Err(WrongPeer::OtherNode(self.address.clone())),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let length = u16::try_from(self.address.len()).unwrap_or(u16::MAX);
        let mut bytes = vec![TAG];
        bytes.extend(self.cluster_id.to_be_bytes());
        bytes.extend(self.node.0.to_be_bytes());
        bytes.extend(length.to_be_bytes());
        bytes.extend(self.address.bytes().take(length.into()));
        bytes
    }

    /// Reads the listener's next frame; `None` if that is a keepalive.
    pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        if reader.read_u8().await? != TAG {
            return Ok(None);
        }
        let cluster_id = reader.read_u128().await?;
        let node = NodeId(reader.read_u64().await?);
        let mut address = vec![0; reader.read_u16().await?.into()];
        reader.read_exact(&mut address).await?;
        Ok(Some(Self {
            cluster_id,
            node,
            address: String::from_utf8_lossy(&address).into_owned(),
        }))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use tanda_model::{Membership, NodeInfo, NodeRole, NodeView};

    use super::*;

    /// Node 1's view of cluster 7, whose members have these addresses.
    pub(crate) fn view(addresses: &[&str]) -> ClusterView {
        let nodes = addresses.iter().zip(1..).map(|(address, id)| NodeView {
            id: NodeId(id),
            info: NodeInfo {
                address: (*address).to_owned(),
                ..NodeInfo::default()
            },
            membership: Membership::Voter,
            is_draining: false,
            is_reachable: false,
            is_disk_short: false,
            is_memory_short: false,
            is_caught_up: false,
            is_damaged: false,
            role: NodeRole::Follower,
            lag_entries: 0,
            clock_skew_ms: 0,
        });
        ClusterView {
            cluster_id: 7,
            own_id: Some(NodeId(1)),
            nodes: nodes.collect(),
            ..ClusterView::default()
        }
    }

    fn identity(cluster_id: u128, node: u64, address: &str) -> Identity {
        Identity {
            cluster_id,
            node: NodeId(node),
            address: address.to_owned(),
        }
    }

    #[test]
    fn only_a_member_or_its_successor_may_answer_at_its_address() {
        let other = || Err(WrongPeer::OtherNode("c".to_owned()));
        let foreign = || Err(WrongPeer::OtherCluster { own: 7, peer: 8 });
        for (case, answered, expected) in [
            ("the member", identity(7, 2, "b"), Ok(Match::Exact)),
            ("a new address", identity(7, 2, "new"), Ok(Match::Exact)),
            ("an empty disk", identity(0, 0, "b"), Ok(Match::Exact)),
            ("a new ID", identity(7, 4, "b"), Ok(Match::Exact)),
            ("a member moved here", identity(7, 3, "b"), Ok(Match::Exact)),
            ("another member", identity(7, 3, "c"), other()),
            ("another empty node", identity(0, 0, "c"), other()),
            ("itself", identity(7, 1, "a"), Err(WrongPeer::Itself)),
            ("itself, moved", identity(7, 1, "b"), Err(WrongPeer::Itself)),
            ("a second founder", identity(8, 1, "b"), foreign()),
            ("an equal ID", identity(8, 2, "x"), foreign()),
        ] {
            let checked = answered.check("b", &view(&["a", "b", "c"]));
            assert_eq!(checked, expected, "{case}");
        }
    }

    #[test]
    fn any_node_may_answer_at_an_address_that_no_member_has() {
        for view in [ClusterView::default(), view(&["a", "b"])] {
            for (cluster_id, node, address) in [(0, 0, "a"), (7, 1, "a"), (7, 3, "c"), (8, 1, "x")]
            {
                let answered = identity(cluster_id, node, address);
                assert_eq!(answered.check("service", &view), Ok(Match::Alias));
                assert_eq!(answered.check(address, &view), Ok(Match::Exact));
            }
        }
    }

    #[tokio::test]
    async fn the_format_is_stable_and_a_truncated_identity_is_an_error() {
        let own = identity(7, 2, "b:1");
        let bytes = [&[1][..], &[0; 15], &[7], &[0; 7], &[2, 0, 3], b"b:1"].concat();
        assert_eq!(own.encode(), bytes);
        assert_eq!(Identity::read(&mut &bytes[..]).await.unwrap(), Some(own));
        assert_eq!(Identity::read(&mut &[0][..]).await.unwrap(), None);
        for length in 0..bytes.len() {
            assert!(Identity::read(&mut &bytes[..length]).await.is_err());
        }
    }
}
