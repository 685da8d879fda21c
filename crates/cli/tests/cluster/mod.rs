//! Clusters of real processes.

mod across_nodes;
mod chaos;
mod failover;
mod forming;
pub(crate) mod harness;
mod network;
mod startup;
mod status;
