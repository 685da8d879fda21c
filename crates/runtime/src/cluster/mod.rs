//! The I/O of a cluster's node: links and calls to the other nodes, and the files of its groups.

mod changes;
mod cluster_file;
pub mod group_dirs;
pub mod link;
pub mod rebuild;
pub mod rpc;
pub mod secrets;

use bytes::Bytes;

pub use self::{changes::log_changes, cluster_file::ClusterFile};
use crate::shard::Shard;

impl link::Receiver for Shard {
    fn on_packet(&self, packet: Bytes) -> impl Future<Output = ()> + Send {
        Self::on_packet(self, packet)
    }

    fn on_peer_closed(&self, address: &str) {
        Self::on_peer_closed(self, address);
    }
}
