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
//! `docs/internals/simulator.md` lists the guarantees under each fault and shows how to replay a
//! seed.

mod clients;
mod cluster;
mod disk;
mod failure;
mod faults;
mod history;
mod host;
mod invariants;
mod random;
mod trace;
mod world;

pub use cluster::ClusterCounts;
pub use failure::Failure;
pub use history::Counts;
pub use history::amaquet::AmaquetCounts;
pub use history::amqp::AmqpCounts;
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
}

impl Default for Options {
    fn default() -> Self {
        Self {
            steps: 6_000,
            canary: Canary::None,
            keeps_log: false,
            is_cluster: false,
            shards: None,
        }
    }
}

impl Options {
    /// The defaults for a cluster. It has fewer steps, because each does more.
    #[must_use]
    pub fn for_cluster() -> Self {
        Self {
            steps: 4_000,
            is_cluster: true,
            ..Self::default()
        }
    }
}

/// A deliberate bug in the simulator's glue code, to verify that the invariants detect it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Canary {
    /// No bug.
    #[default]
    None,
    /// Syncs do nothing, so effects are released before their records are on disk.
    SyncLies,
    /// One write in sixteen is dropped.
    LostWrites,
    /// One batch of acks in twenty is confirmed but dropped.
    ForgottenAcks,
    /// A single node accepts the settlements of former lease holders.
    LateSettlements,
    /// One batch of messages in twenty is confirmed but dropped.
    ForgottenMessages,
    /// One delivery in fifty reaches its session twice.
    RepeatedDelivery,
    /// Syncs of the page file do nothing, so snapshots reference pages that are not on disk.
    UnsyncedPages,
    /// Syncs of snapshot files do nothing, so a snapshot is published before it is on disk.
    UnsyncedSnapshots,
    /// A page overwrites the previous slot, as if that were free.
    ReusedSlot,
    /// Deliveries are reported as sent as soon as they reach the session.
    DrainedEarly,
    /// Purges are confirmed but dropped.
    ForgottenPurges,
    /// Backups omit records.
    BackupGaps,
    /// The deliveries of one turn are sorted by key.
    SortedDeliveries,
    /// A bit of delivered content is flipped without being detected.
    TurnedBits,
    /// Removing a file does nothing.
    KeptFiles,
    /// The result of `on_enqueue` is ignored.
    IgnoredScripts,
    /// Every `on_failure` decision becomes an immediate retry.
    ForgottenDecisions,
    /// Throttle declarations are dropped.
    ForgottenThrottles,
    /// Open connections are not notified of API key changes.
    StaleKeys,
    /// Revocations are confirmed but dropped.
    ForgottenRevocations,
    /// Connection timers never fire.
    NoTimers,
    /// A crash deletes the oldest segment, even if it is needed.
    FreedSegment,
    /// One binding in three is confirmed but dropped.
    ForgottenBindings,
    /// Rejected messages are dropped instead of dead-lettered.
    LostDeadLetters,
    /// AMQP messages are confirmed before they are on disk.
    EarlyConfirms,
    /// One redelivery in five is delivered twice.
    DoubleRequeues,
    /// Alternate exchange arguments are dropped.
    ForgottenAlternates,
    /// FireMQ messages are stored as transient.
    TransientFire,
    /// FireMQ messages are never marked as redelivered.
    FreshFire,
    /// The exclusive and auto-delete flags are dropped.
    ImmortalQueues,
    /// One counter addition in five is confirmed but dropped.
    ForgottenAdditions,
    /// One popped item in five is also put back in its list.
    DoubleItems,
    /// A fairness key changes in the records that one follower receives.
    AlteredRecords,
    /// A leader confirms messages before they are committed.
    UncommittedConfirms,
    /// A member loses its files in a crash, but keeps its identity.
    EmptiedDisk,
    /// A node answers reads of keys from its own cache.
    StaleReads,
    /// The leader's clock runs too fast.
    FastClock,
    /// A node starts from its wall clock instead of its anchor.
    IgnoredAnchor,
    /// A drain pauses the leader instead of handing its leadership over.
    AbruptDrain,
}
