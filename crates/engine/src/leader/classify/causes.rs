//! Stores the cause of a dead letter in its content, before the message leaves its queue.

use tanda_model::{DeadLetterCause, DeadLetterReason};

use crate::state::queue::entries::Slot;

/// The causes that one step has yet to store.
#[derive(Debug, Default)]
pub(crate) struct Causes {
    pub(super) pending: Vec<(Slot, Vec<u8>)>,
    pub(super) spent_bytes: usize,
}

impl Causes {
    /// Renews the budget.
    pub(crate) const fn begin_step(&mut self) {
        self.spent_bytes = 0;
    }

    pub(crate) fn push(&mut self, slot: Slot, reason: DeadLetterReason, error: &[u8]) {
        self.pending
            .push((slot, DeadLetterCause::encode(reason, error)));
    }
}
