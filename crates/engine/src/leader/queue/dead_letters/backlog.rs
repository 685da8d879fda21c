//! One queue's messages that await dead-lettering, and its counters.

use std::collections::VecDeque;

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::{DeadLetterProblem, DeadLetterReason};

use super::waiting::Waiting;
use crate::leader::x_death::death::Reason;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entry, Slot};

/// Expiry pauses while this many messages await dead-lettering.
const PENDING_MAX: usize = 1024;

/// A queue's messages that are being dead-lettered.
#[derive(Debug, Default)]
pub(crate) struct PendingDeadLetters {
    line: VecDeque<(Slot, Reason)>,
    /// Messages awaiting a retry.
    pub(crate) waiting: Waiting,
    /// Messages sent to the dead-letter exchange since startup.
    pub(in crate::leader::queue) sent: u64,
    /// Dead letters since startup that did not reach all their target queues.
    pub(in crate::leader::queue) dropped: u64,
    /// The reason of the newest dead letter since startup.
    last_reason: Option<Reason>,
    /// Why the newest dropped dead letter was dropped.
    last_drop: Option<DeadLetterProblem>,
    /// Messages that a redrive is sending to another group.
    relayed: usize,
    /// Whether the queue is in the engine's work list.
    listed: bool,
}

impl PendingDeadLetters {
    pub(crate) fn len(&self) -> usize {
        self.line.len() + self.waiting.len() + self.relayed
    }

    pub(crate) fn push(&mut self, slot: Slot, reason: Reason) {
        self.line.push_back((slot, reason));
        self.last_reason = Some(reason);
    }

    /// The letters that have not been tried yet, oldest first.
    pub(crate) const fn line(&self) -> &VecDeque<(Slot, Reason)> {
        &self.line
    }

    pub(crate) fn pop(&mut self) -> Option<(Slot, Reason)> {
        self.line.shrink_if_sparse();
        self.line.pop_front()
    }

    /// Returns true if the caller must add the queue to the work list.
    pub(crate) fn list(&mut self) -> bool {
        let has_work = !self.line.is_empty() || self.waiting.is_sending();
        has_work && !core::mem::replace(&mut self.listed, true)
    }

    pub(crate) const fn on_unlisted(&mut self) {
        self.listed = false;
    }

    pub(crate) const fn on_sent(&mut self) {
        self.sent += 1;
    }

    pub(crate) const fn on_dropped(&mut self, problem: DeadLetterProblem, count: u64) {
        self.dropped += count;
        self.last_drop = Some(problem);
    }

    pub(crate) fn last_reason(&self) -> Option<DeadLetterReason> {
        self.last_reason.map(Reason::public)
    }

    pub(crate) const fn last_drop(&self) -> Option<DeadLetterProblem> {
        self.last_drop
    }

    pub(crate) const fn begin_relay(&mut self) {
        self.relayed += 1;
    }

    pub(crate) const fn end_relays(&mut self, count: usize) {
        self.relayed -= count;
    }

    pub(crate) const fn is_relaying(&self) -> bool {
        self.relayed > 0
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
