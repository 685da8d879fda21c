//! One member of a cluster, as a deterministic state machine (ADR 14).
//!
//! A [`Member`] joins or founds a cluster, replicates the log, starts the engine while it leads,
//! and sends its own connections' requests to the leader. It uses no threads, clocks or sockets.
//!
//! A *node* is one process. It runs a *member* for the meta group, and one for each data group of
//! which it has a replica. Members of different nodes exchange *packets*, and members of one node
//! exchange *handoffs*. To *found* a cluster or a group is to create it with one member.
//!
//! ```text
//!  connection ─► Forwarder ─► Gateway ─► Node (leader) ─► entries ─► Replication ─► Follower
//!  connection ◄─ Forwarder ◄─ Gateway ◄─ events, once a majority has synced the entries
//! ```

mod backup;
mod changes;
mod compaction;
mod fitness;
mod groups;
mod leadership;
mod leases;
mod member;
mod membership;
mod network;
mod replication;
mod transfer;
mod view;

pub use backup::packet::{BackupPacket, BackupStep};
pub use backup::{BackupOwner, BackupPhase, PhaseResult};
pub use groups::{Handoff, ReplicaCommand, ReplicaSpec};
pub use member::Member;
pub use member::config::MemberConfig;
pub use member::maintenance::Maintenance;
pub use member::opening::OpenError;
pub use member::probe::Probe;
pub use membership::forced::{Survivor, force_recover, recreate_groups};
pub use membership::rise::earlier_node_problem;
pub use network::packet::{PROTOCOL_VERSION, Packet, TrafficClass};
pub use network::peers::PeerAlarms;
pub use network::relay::RelayRoutes;
pub use tanda_model::CLUSTER_VERSION;
pub use tanda_model::RETIRING;
