//! The transient messages that were written to the log to save memory.

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::manage::browse::Load;

use super::entries::{Column, Slot};

#[derive(Debug)]
pub(super) struct Spilled {
    /// Those that have a slot.
    pub(super) slots: Column<()>,
    /// All of them, also in mixed pages, with their content bytes.
    pub(super) total: Load,
}

impl ShrinkIfSparse for Spilled {
    fn shrink_if_sparse(&mut self) {
        self.slots.shrink_if_sparse();
    }
}

impl Spilled {
    pub(super) const fn new() -> Self {
        Self {
            slots: Column::new(),
            total: Load {
                messages: 0,
                bytes: 0,
            },
        }
    }

    pub(super) fn insert(&mut self, slot: Slot, len: u32) {
        self.slots.set(slot, Some(()));
        self.add(len);
    }

    pub(super) fn add(&mut self, len: u32) {
        self.total.messages += 1;
        self.total.bytes += u64::from(len);
    }

    pub(super) fn subtract(&mut self, len: u32) {
        self.total.messages = self.total.messages.saturating_sub(1);
        self.total.bytes = self.total.bytes.saturating_sub(len.into());
    }
}
