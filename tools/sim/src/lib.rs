//! A deterministic simulation of the broker with a fake clock, disk and network, all driven by one
//! seed.
//!
//! Clients speak the wire protocols, the network splits their bytes anywhere, and the process may
//! die at any step. The node and sessions are driven as `server` drives them, and are checked only
//! against what clients observe.
//!
//! ```text
//!  clients ──bytes──► network ──► sessions ──requests──► channel ──► node ──► disk
//!     │                  ▲           ▲                                │ effects, once durable
//!     ▼                  └───────────┴────────────── mail ◄───────────┘
//!  history ──► invariants
//! ```
//!
//! A run has a fault phase and a healing phase, in which everything is drained and counted.
//! `docs/development/internals/simulator.md` lists the guarantees under each fault and shows how to
//! replay a seed.

pub mod ageing;
mod canary;
mod clients;
mod cluster;
pub mod costs;
mod coverage;
pub mod differential;
mod disk;
mod failure;
mod faultless;
mod faults;
mod history;
mod host;
mod invariants;
pub mod job_batches;
mod liveness;
pub mod pairs;
mod random;
pub mod reports;
pub mod restores;
pub mod round_trips;
#[doc(hidden)]
pub mod self_tests;
mod settings;
pub mod shares;
mod situation;
mod trace;
mod world;

pub use canary::Canary;
pub use cluster::ClusterCounts;
pub use coverage::Coverage;
pub use failure::Failure;
pub use history::Counts;
pub use history::amaquet::AmaquetCounts;
pub use history::amqp::AmqpCounts;
pub use situation::Situation;
pub use world::{Report, run};

/// Settings of a run.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Steps in the fault phase.
    pub steps: u64,
    /// The bug to inject.
    pub canary: Canary,
    /// Keeps a line per event, for [`Failure::log`].
    pub keeps_log: bool,
    /// Runs a cluster instead of a single node.
    pub is_cluster: bool,
    /// The data groups per node of a cluster; `None` lets the seed choose.
    pub shards: Option<u8>,
    /// Draws the creators of queues, and adds the settings workload. Most canaries run without
    /// both, so that a new setting does not change their events.
    pub draws_settings: bool,
    /// Every cluster with data groups and without a memory limit has a liveness phase.
    pub checks_liveness: bool,
    /// A single node has AMQP clients and slow syncs, and loses its power right after confirms.
    pub crashes_after_confirms: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            steps: 6_000,
            canary: Canary::None,
            keeps_log: false,
            is_cluster: false,
            shards: None,
            draws_settings: true,
            checks_liveness: false,
            crashes_after_confirms: false,
        }
    }
}

impl Options {
    /// Random faults almost never hit the time between an early confirm and its sync.
    pub(crate) fn interrupts_confirms(&self) -> bool {
        !self.is_cluster && (self.crashes_after_confirms || self.canary == Canary::EarlyConfirms)
    }

    /// The defaults for a cluster. It has fewer steps, because each does more.
    #[must_use]
    pub fn for_cluster() -> Self {
        Self {
            steps: 4_000,
            is_cluster: true,
            ..Self::default()
        }
    }

    /// A short fault phase before a liveness phase.
    #[must_use]
    pub fn for_liveness() -> Self {
        Self {
            steps: 1_000,
            checks_liveness: true,
            ..Self::for_cluster()
        }
    }
}
