//! The identity that every listener of a running node reports.

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use tanda_api::identity::{ClusterIdentity, Identity};
use tanda_model::{ClusterView, NodeView};

use crate::host::random;

/// One start of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Instance(u128);

impl Instance {
    pub(super) fn random() -> Self {
        Self(random::u128())
    }

    pub(super) fn identity(self, view: Option<&ClusterView>) -> Identity {
        Identity {
            instance_id: format!("{:032x}", self.0),
            cluster: view.and_then(cluster),
        }
    }
}

fn cluster(view: &ClusterView) -> Option<ClusterIdentity> {
    // A cluster that was restored or recovered from another can have the same ID, so the addresses
    // count too. The hash hides them from clients without a login.
    let digest = |node: &NodeView| {
        let text = format!("{} {} {}", view.cluster_id, node.id, node.info.address);
        HEXLOWER.encode(Sha256::digest(text).split_at(8).0)
    };
    let own = view.node(view.own_id?)?;
    let peers = view.nodes.iter().filter(|it| it.id != own.id);
    (view.nodes.len() > 1).then(|| ClusterIdentity {
        version: view.version,
        node: digest(own),
        peers: peers.map(digest).collect(),
    })
}
