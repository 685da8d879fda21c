//! Adds messages to queues, for publishers, dead letters and redrives alike.

mod admission;
pub(crate) mod blocked;
pub(crate) mod key_limits;
pub(crate) mod message_ids;
pub(crate) mod targets;
pub(crate) mod writer;
