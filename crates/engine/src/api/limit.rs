//! The limits that refuse a message or block its publisher.

use crate::{QueueId, VhostId};

/// A limit that is reached, and what it applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// Memory is short, and this queue is among its largest users.
    QueueMemory(QueueId),
    /// Memory is short, and this virtual host is among its largest users.
    VhostMemory(VhostId),
}
