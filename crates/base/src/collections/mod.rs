//! Containers that grow and shrink incrementally.
//!
//! Doubling a vector or rehashing a table with a million elements blocks the shard for tens of
//! milliseconds. These containers consist of parts of about a thousand elements, and an operation
//! handles only a few parts. The cost is one extra lookup in a small vector. [`FairCache`] has a
//! fixed limit instead.
//!
//! Removals free memory, whichever elements remain. A container's `RESERVE` is the number of unused
//! elements that it may keep however few it holds
//! (docs/development/adr/0039-memory-follows-live-state.md).

mod chunk;
mod deque;
mod fair_cache;
mod map;
mod shrink;
mod slab;
mod sparse_vec;
mod table;

pub use deque::ChunkedDeque;
pub use fair_cache::FairCache;
pub use map::IncrementalMap;
pub use shrink::ShrinkIfSparse;
pub use slab::Slab;
pub use sparse_vec::SparseVec;
pub use table::IncrementalTable;

/// The default reserve.
pub const SMALL_RESERVE: usize = 32;

/// The reserve of a container that each batch of messages fills and empties. Its owner releases
/// the reserve from time to time, with [`ShrinkIfSparse`].
pub const BATCH_RESERVE: usize = 4096;
