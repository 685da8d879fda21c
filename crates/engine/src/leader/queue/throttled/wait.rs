//! What a queue keeps for each bucket that holds it back.

use crate::state::queue::entries::NIL;

/// Everything that waits for one bucket at one priority.
#[derive(Debug)]
pub(super) struct Wait {
    pub(super) closed: bool,
    /// Blocked lanes; entries may be stale.
    pub(super) lanes: Vec<u32>,
    /// The wait list whose turn it is.
    pub(super) current: u32,
    /// Lists of other buckets that are suspended until this one has capacity; may be stale.
    pub(super) suspended: Vec<u32>,
    /// Messages in the wait lists.
    pub(super) in_wait_lists: u64,
    /// Woken messages that reserve capacity.
    pub(super) reserved: u64,
}

impl Default for Wait {
    fn default() -> Self {
        Self {
            closed: false,
            lanes: Vec::new(),
            current: NIL,
            suspended: Vec::new(),
            in_wait_lists: 0,
            reserved: 0,
        }
    }
}

impl Wait {
    pub(super) const fn is_empty(&self) -> bool {
        !self.waits() && self.reserved == 0
    }

    pub(super) const fn waits(&self) -> bool {
        self.closed
            || !self.lanes.is_empty()
            || !self.suspended.is_empty()
            || self.in_wait_lists > 0
    }
}
