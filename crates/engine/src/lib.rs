//! The broker as a deterministic state machine.
//!
//! Implements queues, scheduling, leases, retries, deduplication, dead letters, runtime
//! configuration and statistics, and hosts the key-value store of [`tanda_kv`]. It performs no I/O
//! and reads no clock: requests and time are arguments, records go to a [`Journal`], and effects
//! are returned as [`tanda_model::Output`] values with the log position they must wait for.
//!
//! ```text
//!  Request, now ──► Engine ──► records ──► Journal (the log)
//!                     │
//!                     └──────► Output { conn, after: Lsn, event }
//! ```

#![expect(
    clippy::redundant_field_names,
    reason = "`derive_more::Constructor` writes them"
)]

mod leader;
mod record;
mod replica;
mod state;
mod storage;
mod throttle;

pub use tanda_routing::{ExchangeKinds, RouteTables};

pub use leader::cleanup::Garbage;
pub use leader::engine::Engine;
pub use leader::host::conditions::Conditions;
pub use leader::host::pickup::Pickup;
pub use leader::host::routes::RouteState;
pub use leader::host::status::Status;
pub use leader::paging::relocate::{Relocator, SurvivorCursor};
pub use leader::paging::survivor::{Moved, Survivor};
pub use leader::policy::preview::PolicyPreview;
pub use record::saved::{QueueFinder, SavedItem, SavedMessageBatch, SavedQueue};
pub use record::{may_hold_contents, named_snapshot, snapshot_record};
pub use replica::describe::describe_snapshot;
pub use replica::digest::ReplicaDigest;
pub use replica::expand::{expand_for_replica, expand_state};
pub use replica::key_repair::{KeyRepair, OmittedKey};
pub use replica::merge::{AbsentQueue, Merge, Merged};
pub use replica::page_planner::PagePlanner;
pub use replica::salvage::{Inlined, inline_contents, record_kind};
pub use replica::{ReadPage, ReplayCounts, Replica};
pub use storage::PageErrors;
pub use storage::journal::{ContentRead, Journal, NullJournal, PageStore};
pub use storage::page::page_bytes;
pub use storage::segments::SegmentUse;
