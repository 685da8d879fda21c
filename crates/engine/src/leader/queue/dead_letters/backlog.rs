//! One queue's messages that await dead-lettering, and its counters.

use std::collections::VecDeque;

use tanda_model::DeadLetterProblem;

use super::waiting::Waiting;
use crate::leader::x_death::death::Reason;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entry, Slot};

/// Expiry pauses while this many messages await dead-lettering.
const PENDING_MAX: usize = 1024;

/// A queue's messages that are being dead-lettered.
#[derive(Debug, Default)]
pub(crate) struct PendingDeadLetters {
    pub(crate) line: VecDeque<(Slot, Reason)>,
    /// Messages awaiting a retry.
    pub(crate) waiting: Waiting,
    /// Messages sent to the dead-letter exchange since startup.
    pub(crate) sent: u64,
    /// Dead letters since startup that did not reach all their target queues.
    pub(crate) dropped: u64,
    /// The reason of the newest dead letter since startup.
    pub(crate) last_reason: Option<Reason>,
    /// Why the newest dropped dead letter was dropped.
    pub(crate) last_drop: Option<DeadLetterProblem>,
    /// Messages that a redrive is sending to another group.
    pub(crate) relayed: usize,
    /// Whether the queue is in the engine's work list.
    pub(crate) listed: bool,
}

impl PendingDeadLetters {
    pub(crate) fn len(&self) -> usize {
        self.line.len() + self.waiting.len() + self.relayed
    }

    /// Whether there is no work, and nothing to report.
    pub(crate) fn is_unused(&self) -> bool {
        let has_work = self.len() > 0 || self.listed || self.waiting.in_flight.is_some();
        !has_work && self.sent + self.dropped == 0 && self.last_reason.is_none()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.line.capacity() * size_of::<(Slot, Reason)>() + self.waiting.memory_bytes()
    }

    /// How many more messages may be queued for dead-lettering.
    pub(crate) fn room(&self) -> usize {
        PENDING_MAX.saturating_sub(self.line.len())
    }

    /// Whether a length limit has displaced the newest message of the line.
    pub(crate) fn ends_with_overflow(&self) -> bool {
        matches!(self.line.back(), Some((_, Reason::MaxLength)))
    }

    pub(crate) fn reason_of(&self, slot: Slot, entry: &Entry) -> Option<&'static str> {
        let waiting = self
            .waiting
            .at(entry.position)
            .and_then(|it| it.kind.reason());
        let in_line = || Some(self.line.iter().find(|(it, _)| *it == slot)?.1);
        waiting.or_else(in_line).map(Reason::name)
    }

    /// The dead letters of a fairness key that nothing has held up yet. They take no room, because
    /// only the speed of the broker decides when they leave.
    pub(crate) fn leaving_with_key(&self, state: &QueueState, key: &str) -> u64 {
        let listed = self
            .line
            .iter()
            .take(PENDING_MAX)
            .map(|(slot, _)| (state.entries.at(*slot).lane, 1));
        let lanes = listed.chain(self.waiting.in_transit_by_lane());
        lanes
            .filter_map(|(lane, count)| (*state.keys.at(lane).name == *key).then_some(count))
            .sum()
    }
}
