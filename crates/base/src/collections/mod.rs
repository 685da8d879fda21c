//! Containers that grow and shrink incrementally.
//!
//! Doubling a vector or rehashing a table with a million elements blocks the shard for tens of
//! milliseconds. These containers consist of parts of about a thousand elements, and no operation
//! handles more than one part. The cost is one extra lookup in a small vector. [`FairCache`] has a
//! fixed limit instead.

mod chunks;
mod deque;
mod fair_cache;
mod map;
mod table;

pub use chunks::Chunks;
pub use deque::ChunkedDeque;
pub use fair_cache::FairCache;
pub use map::IncrementalMap;
pub use table::IncrementalTable;
