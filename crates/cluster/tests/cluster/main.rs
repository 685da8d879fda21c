//! Members on in-memory disks, with a network and a clock that the test controls.
#![expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod backups;
mod catching_up;
mod client;
mod cold_reads;
mod compaction;
mod consumers;
mod damage;
mod early_election;
mod failover;
mod fitness;
mod fixture;
mod graces;
mod membership;
mod net;
mod partial_failures;
mod places;
mod publisher;
mod reads;
mod recovery;
mod resumed_workers;
mod routes;
mod settings;
mod slow_disks;
mod stalled_commits;
mod transfers;
mod upgrade;
mod votes;
