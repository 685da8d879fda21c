//! The contents that a relocation copies.

use tanda_model::{Lsn, QueueId};

use crate::state::queue::entries::Slot;

/// A message whose content, or a report whose value, is in a segment being emptied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Survivor {
    pub(super) queue: QueueId,
    pub(super) position: u64,
    pub(super) location: SurvivorLocation,
    /// The content's location.
    pub at: Lsn,
    /// The content's length.
    pub len: u32,
}

/// Where a survivor was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SurvivorLocation {
    Memory(Slot),
    /// The value of the report in this slot.
    Report(u32),
    /// In the page with this id and first position. The lane is `NIL` for a mixed page.
    Page {
        lane: u32,
        id: u64,
        first: u64,
    },
}

/// A survivor's content has been copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moved {
    /// As returned by [`crate::Relocator::survivors_slice`].
    pub survivor: Survivor,
    /// The location of the copy.
    pub new_at: Lsn,
}

impl Moved {
    pub(super) fn shares_location(&self, other: &Self) -> bool {
        self.survivor.queue == other.survivor.queue
            && self.survivor.location == other.survivor.location
    }
}
