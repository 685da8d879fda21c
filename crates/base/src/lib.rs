//! Types shared by the engine, the key-value store and the write-ahead log: time, ids, the
//! primitives of the record encoding, glob matching, and incrementally resized collections.
//!
//! Nothing here knows about queues, keys or protocols.

pub mod as_bytes;
pub mod collections;
pub mod encode;
pub mod glob;
mod ids;
mod reader;
mod wall_offset;

pub use ids::{ConnId, Lsn, Millis, ReplyTo, VhostId};
pub use reader::{Reader, ReplayError};
pub use wall_offset::WallOffset;
