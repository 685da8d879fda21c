//! One deterministic shard: an engine and its log, driven by requests, flush outcomes and time.
//!
//! The node appends the engine's records to the log, holds effects until the log is durable, reads
//! the contents of deliveries, returns unsent deliveries to the engine and frees dead segments. It
//! uses no threads, clocks, sockets or protocols; the caller runs flushes and reads on any thread.
//!
//! ```text
//!  Request ─► handle ─► Engine ──records──► Log ─► take_flush ─► FlushJob ─┐ run elsewhere
//!                         │                  │                             │
//!                         └─outputs─► EffectQueue ◄─durable─ on_flushed ◄──┘
//!                                            │
//!                                            └─► drain_released ─► (ConnId, Event)
//! ```
//!
//! In a cluster, a [`Follower`] keeps a replica on the same kind of [`Store`], and becomes a
//! [`Node`] when it is elected.

mod background;
mod backup;
mod buffers;
mod capacity;
mod clock_anchor;
mod compaction;
mod config;
mod copying;
mod delivery;
mod delivery_journal;
mod early;
mod effects;
mod entries;
mod entry_fetch;
mod fetch;
mod follower;
mod held;
mod keys;
mod late;
mod log_journal;
mod machine;
mod maintenance;
mod memory;
mod node;
mod open;
mod open_error;
mod pages;
mod reclaim;
mod reject;
mod release;
mod replay;
mod replay_pages;
mod replicated_log;
mod restore;
mod returns;
mod salvage;
mod scripts;
mod shared_bodies;
mod snapshot;
mod start;
mod stats;
mod store;
mod stream;
mod upkeep;

pub use background::{BackgroundJob, BackgroundOutcome, Exported};
pub use backup::{BackupError, BackupRefused, BackupSource, SnapshotPart};
pub use clock_anchor::{Boot, ClockAnchor, MachineTime};
pub use compaction::{CompactionProgress, CompactionStage, CompactionStatus, Compactor};
pub use config::{NodeConfig, ReclaimThresholds};
pub use effects::{event_bytes, is_read_reply};
pub use entries::{Base, Entries, Entry};
pub use fetch::{FetchJob, FetchOutcome, ReadCounts, ReadFailure};
pub use follower::Follower;
pub use keys::Tables;
pub use node::Node;
pub use open::RecoveryProgress;
pub use open_error::OpenError;
pub use reclaim::survey::Pinned;
pub use replicated_log::ReplicatedLog;
pub use restore::{Restore, RestoreError};
pub use salvage::{Salvage, SalvageError, Salvaged, examine, salvage};
pub use snapshot::PublishedSnapshot;
pub use stats::NodeStats;
pub use store::Store;
pub use stream::{StreamError, StreamHeader, StreamKind, StreamReader, StreamWriter};
