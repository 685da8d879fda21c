//! The queues whose ledger has counted events that have no record of their own.

use std::collections::BTreeSet;

use tanda_model::{Millis, QueueId};

/// How long such counts wait for the log. A crash loses them.
const DELAY_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct UnloggedLedgers {
    waiting: BTreeSet<QueueId>,
    due_at: Millis,
    /// The rest of the round that is being written.
    due: BTreeSet<QueueId>,
}

impl UnloggedLedgers {
    pub(crate) fn insert(&mut self, queue: QueueId, now: Millis) {
        if self.waiting.is_empty() {
            self.due_at = now.after_ms(DELAY_MS);
        }
        self.waiting.insert(queue);
    }

    pub(crate) const fn flush(&mut self) {
        self.due_at = Millis(0);
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        if !self.due.is_empty() {
            return Some(Millis(0));
        }
        (!self.waiting.is_empty()).then_some(self.due_at)
    }

    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<QueueId> {
        if self.due.is_empty() && self.due_at <= now {
            core::mem::swap(&mut self.due, &mut self.waiting);
        }
        self.due.pop_first()
    }
}
