//! Containers that grow and shrink incrementally.
//!
//! Doubling a vector or rehashing a table with a million elements blocks the shard for tens of
//! milliseconds. These containers consist of parts of about a thousand elements, and no operation
//! handles more than one part. The cost is one extra lookup in a small vector.

pub(crate) mod chunks;
pub(crate) mod line;
pub(crate) mod map;
pub(crate) mod table;
