//! Sends a snapshot to a member that needs entries that the leader no longer has.
//!
//! The leader serves one receiver at a time, from a backup, and keeps a window of parts in flight.
//! The receiver installs parts only while its disk keeps up, and acknowledges each by fetching the
//! next. Neither side holds more than the window in memory.

mod catch_up;
mod receiver;
mod sender;
mod window;

pub(crate) use catch_up::CatchUp;
pub(crate) use receiver::Received;
pub(crate) use sender::SnapshotSender;

/// Enough for the default rate at a round trip of 200 ms, and half of what a link queues. The last
/// part may exceed it.
const WINDOW_BYTES: u64 = 16 << 20;
const WINDOW_PARTS: usize = 16;
