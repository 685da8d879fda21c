//! The I/O of a cluster's node: links and calls to the other nodes, and the files of its groups.

mod changes;
mod cluster_file;
pub mod group_dirs;
pub mod link;
pub mod rebuild;
pub mod rpc;
pub mod secrets;

use bytes::Bytes;
use tanda_model::{ClusterView, OwnState};

pub use self::{changes::log_changes, cluster_file::ClusterFile};
use crate::shard::Shard;

/// Whether this node has stopped because it is no longer a member.
pub fn is_removed(view: &ClusterView) -> bool {
    matches!(&view.own_state, OwnState::Stopped(it) if it == tanda_cluster::REMOVED)
}

impl link::Receiver for Shard {
    fn on_packet(&self, packet: Bytes) -> impl Future<Output = ()> + Send {
        Self::on_packet(self, packet)
    }

    fn on_peer_closed(&self, address: &str) {
        Self::on_peer_closed(self, address);
    }
}
