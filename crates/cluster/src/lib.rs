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
mod backup_packet;
mod changes;
mod commit_watch;
mod config;
mod configuration;
mod disk_health;
mod engine_clock;
mod forced;
mod forwarding;
mod groups;
mod joining;
mod leadership;
mod lease;
mod member;
mod membership;
mod opening;
mod packet;
mod peers;
mod pending_reads;
mod probe;
mod progress;
mod published;
mod readiness;
mod relay;
#[cfg(test)]
mod released_packets;
mod replication;
mod role;
mod route_lease;
mod route_notifier;
mod slow_disk;
mod stage;
mod stop;
mod suspension;
mod timings;
mod transfer;
mod view;
mod voters;

pub use backup_packet::{BackupPacket, BackupStep};
pub use config::MemberConfig;
pub use forced::{Survivor, force_recover, recreate_groups};
pub use groups::{Handoff, ReplicaCommand, ReplicaSpec};
pub use member::Member;
pub use opening::OpenError;
pub use packet::{PROTOCOL_VERSION, Packet, TrafficClass};
pub use peers::PeerAlarms;
pub use probe::Probe;
pub use relay::RelayRoutes;
pub use tanda_model::CLUSTER_VERSION;
pub use tanda_model::RETIRING;
