//! The due times of messages that must first wait for something else, such as their ordering group.

use tanda_base::collections::IncrementalMap;
use tanda_model::Millis;

use crate::state::lazy::Seed;
use crate::state::queue::entries::Slot;

#[derive(Debug)]
pub(crate) struct BehindDue {
    by_slot: IncrementalMap<Slot, Millis>,
    latest: Millis,
}

impl Default for BehindDue {
    fn default() -> Self {
        Self {
            // No client chooses a slot, so the table needs no secret seed.
            by_slot: IncrementalMap::new(Seed::default().hasher()),
            latest: Millis(0),
        }
    }
}

impl BehindDue {
    pub(super) fn insert(&mut self, slot: Slot, due: Millis) {
        self.by_slot.insert(slot, due);
        self.latest = self.latest.max(due);
    }

    pub(crate) fn remove(&mut self, slot: &Slot) -> Option<Millis> {
        self.by_slot.remove(slot)
    }

    /// Includes the removed times, because their messages may have moved to a page.
    pub(super) const fn latest(&self) -> Millis {
        self.latest
    }

    /// Call when no page holds a message that waits for its ordering group.
    pub(super) fn forget_if_empty(&mut self) {
        if self.is_empty() {
            self.latest = Millis(0);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_slot.is_empty()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.by_slot.memory_bytes()
    }
}
