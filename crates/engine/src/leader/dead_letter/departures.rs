//! The queues whose dead letters must be sent to the meta group.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::QueueId;
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::dead_letter::relay::LetterBatchStamp;

use crate::leader::context::Cx;
use crate::leader::queue::Queue;

pub(crate) const BATCH_LETTERS: usize = 512;
pub(crate) const LETTER_BATCH_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// The queues that have a batch to send, in the order of their turns.
    due: VecDeque<QueueId>,
    listed: BTreeSet<QueueId>,
    pub(crate) in_flight_bytes: usize,
}

impl Departures {
    pub(crate) fn list(&mut self, id: QueueId) {
        if self.listed.insert(id) {
            self.due.push_back(id);
        }
    }

    pub(crate) fn take_due(&mut self) -> Option<QueueId> {
        self.listed.take(&self.due.pop_front()?)
    }
}

/// The stamp of a batch that leaves now. A deleted source has no queue.
pub(crate) fn stamp(cx: &Cx<'_>, source: Option<&Queue>) -> LetterBatchStamp {
    let moved = match source.map(|it| it.placement()) {
        Some(QueuePlacement::Here { since }) => since,
        _ => u64::MAX,
    };
    LetterBatchStamp {
        moved,
        log_index: cx.journal.order().0,
        sent_at: cx.now,
    }
}
