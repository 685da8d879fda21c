//! The key-value store: values, counters, maps, lists, sets, rankings and locks, per virtual host.
//!
//! [`Keyspaces`] is a deterministic state machine that covers contents, expiry, blocking pops and
//! lock waits, and their log records. The caller checks permissions and that the virtual host
//! exists; only scans, which return names that the request did not contain, take a [`KeyFilter`].
//!
//! ```text
//!  KvRequest ──► Keyspaces ──► commands ──► Change ──► record ──► Context::append
//!                    │                        └──► Store::apply ◄── replay
//!                    └──► Reply { to, after: Lsn, result }
//! ```
//!
//! - A command produces a list of changes, written as one record and applied one by one; replay
//!   applies the same changes. They use unique key ids and absolute values, so they can be replayed
//!   onto a newer snapshot.
//! - An expired key is invisible. The first write to it, or a timer, removes it.
//! - Waiting clients are served in arrival order by the step that pushes an item or frees a lock,
//!   in the same record.
//! - [`typed`] builds the data types of the published Amaquet dialect on the same keys.

mod blob;
mod body;
pub mod change;
mod commands;
mod datum;
pub mod id_map;
mod keyspace;
mod keyspaces;
pub mod list;
mod member;
mod op;
pub mod ranking;
mod shared_bytes;
mod snapshot;
mod store;
pub mod typed;
mod waits;

pub use datum::{Datum, DatumForm, KeyType};
pub use keyspaces::{Context, Keyspaces, RECORD_KIND, Reply};
pub use op::{
    AddedPart, Condition, IndexRange, KeyFilter, KeyScan, KvError, KvOp, KvRead, KvReply,
    KvRequest, KvWrite, ListSide, RankingPart, RankingSpan, RemovedPart, TakenFrom, VersionedDatum,
};
pub use shared_bytes::SharedBytes;
