//! The I/O of a cluster's node: links and calls to the other nodes, and the files of its groups.

mod changes;
mod cluster_file;
pub mod group_dirs;
pub mod link;
pub mod rebuild;
pub mod rpc;
pub mod secrets;
pub mod upgrade;

pub use self::{changes::log_changes, cluster_file::ClusterFile};
