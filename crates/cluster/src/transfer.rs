//! Sends a snapshot to a member that needs entries that the leader no longer has.
//!
//! The receiver fetches one part at a time, and only while its disk keeps up, so neither side holds
//! more than a few parts in memory. The leader serves one receiver at a time, from a backup.

mod catch_up;
mod receiver;
mod sender;

pub(crate) use catch_up::CatchUp;
pub(crate) use sender::SnapshotSender;
