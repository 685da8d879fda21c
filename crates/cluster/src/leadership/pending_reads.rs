//! Holds the replies to reads until a majority has confirmed that this node still leads.
//!
//! The confirmation is Raft's ReadIndex, which takes one round of heartbeats and writes nothing. It
//! starts after the engine has answered, so no other leader can have committed a change before the
//! read. Raft repeats a lost heartbeat, and a leader that is deposed drops its replies.

use tanda_consensus::ReadId;
use tanda_model::{ConnId, Event};

/// One confirmation runs at a time, and covers all replies that were held when it began.
#[derive(Debug, Default)]
pub(crate) struct PendingReads {
    /// The number of confirmations that have begun.
    count: u64,
    confirming: Batch,
    waiting: Batch,
}

#[derive(Debug, Default)]
struct Batch {
    replies: Vec<(ConnId, Event)>,
    bytes: usize,
}

impl PendingReads {
    pub(crate) fn hold(&mut self, conn: ConnId, reply: Event) {
        self.waiting.bytes += tanda_node::event_bytes(&reply);
        self.waiting.replies.push((conn, reply));
    }

    /// Whether [`Self::take_request`] returns a request.
    pub(crate) const fn is_due(&self) -> bool {
        self.confirming.replies.is_empty() && !self.waiting.replies.is_empty()
    }

    /// Begins a confirmation, if one is due.
    pub(crate) fn take_request(&mut self) -> Option<ReadId> {
        if !self.is_due() {
            return None;
        }
        self.confirming = core::mem::take(&mut self.waiting);
        self.count += 1;
        Some(self.id())
    }

    /// Returns the replies that Raft's answer releases.
    pub(crate) fn on_answer(&mut self, id: ReadId) -> Vec<(ConnId, Event)> {
        if id != self.id() {
            return Vec::new();
        }
        core::mem::take(&mut self.confirming).replies
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.confirming.bytes + self.waiting.bytes
    }

    /// An ID must be unique in its term. Those of leases have a time in their lower half, which
    /// stays far below this.
    fn id(&self) -> ReadId {
        (u64::MAX - self.count).into()
    }
}
