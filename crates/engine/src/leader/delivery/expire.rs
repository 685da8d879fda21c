//! Message expiry.

use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::paging::READS_MAX;
use crate::leader::queue::expiry::Expired;
use crate::leader::queue::oldest::Subset;
use crate::leader::throttle::admit::CONTENT_READS_MAX;
use crate::leader::x_death::death::Reason;
use crate::{Engine, Millis};

/// Maximum delivery turns for a queue with messages whose TTL is zero.
const INSTANT_TURNS: usize = 64;
/// Maximum older messages expired ahead of them in one step.
const INSTANT_STEPS: usize = 4096;

impl Engine {
    /// Expires a queue's messages that are due by `until`, in at most `budget` steps.
    pub(crate) fn expire_messages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        until: Millis,
        budget: usize,
    ) {
        if !self.state.queues.at(index).has_expired(until) {
            return;
        }
        let mut reads = READS_MAX;
        let mut slots = Vec::new();
        let room = self.state.queues.at(index).pending_dead_letters.room();
        for _ in 0..budget.min(room) {
            match self.state.queues.at_mut(index).take_expired(until) {
                Expired::Message(slot) => {
                    self.gate().unwake(cx.now, index, slot);
                    slots.push(slot);
                }
                Expired::InPage(lane) if reads > 0 => {
                    reads -= 1;
                    self.pager().load_next(cx, index, lane, Subset::QueueTtl);
                }
                Expired::InMixedPage(page) if reads > 0 => {
                    reads -= 1;
                    self.pager().load_expired(cx, index, page);
                }
                Expired::NotNow => {}
                Expired::InPage(_) | Expired::InMixedPage(_) | Expired::Nothing => break,
            }
        }
        self.state.queues.at_mut(index).expiry.expired += slots.len() as u64;
        self.dead_letter_messages(cx, index, &slots, Reason::Expired);
    }

    /// Registers a message published at `at` that must be delivered immediately or expire.
    pub(crate) fn note_instant(&mut self, index: QueueIndex, at: Millis) {
        let instant = (index, Millis(at.0.saturating_sub(1)));
        if self.agenda.instant.last() != Some(&instant) {
            self.agenda.instant.push(instant);
        }
    }

    /// Delivers messages that would otherwise expire in this step. Older expired messages are
    /// removed first; a large backlog takes several steps, during which the queue's regular expiry
    /// pauses.
    pub(crate) fn deliver_instant(&mut self, cx: &mut Cx<'_>) {
        if self.agenda.instant.is_empty() {
            return;
        }
        self.pass.reads = READS_MAX;
        self.pass.throttle.reads = CONTENT_READS_MAX;
        let mut left = INSTANT_STEPS;
        let newest = Millis(cx.now.0.saturating_sub(1));
        for (index, before) in core::mem::take(&mut self.agenda.instant) {
            let before = before.min(newest);
            for _ in 0..INSTANT_TURNS {
                if self.state.queues.get_mut(index).is_none() {
                    break;
                }
                let expired = self.state.queues.at(index).expiry.expired;
                self.expire_messages(cx, index, before, left);
                let gone = self.state.queues.at(index).expiry.expired - expired;
                left = left.saturating_sub(usize::try_from(gone).unwrap_or(left));
                if left == 0 && self.state.queues.at(index).has_expired(before) {
                    self.agenda.instant.push((index, before));
                    break;
                }
                let queue = self.state.queues.at(index);
                if !queue.has_expired(cx.now) || !queue.can_deliver() {
                    break;
                }
                self.serve(cx, index, before);
                self.touch(index);
            }
            if self.state.queues.get_mut(index).is_some() {
                self.touch(index);
            }
        }
    }

    /// Expires a queue's due messages, unless some still await immediate delivery.
    pub(crate) fn expire_due(&mut self, cx: &mut Cx<'_>, index: QueueIndex, budget: usize) {
        if !self.agenda.instant.iter().any(|(of, _)| *of == index) {
            self.expire_messages(cx, index, cx.now, budget);
        }
    }
}
