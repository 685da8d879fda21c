//! Queue state of messages being dead-lettered to an exchange.

pub(crate) mod backlog;
mod blocked;
pub(crate) mod outgoing;
pub(crate) mod rules;
pub(crate) mod waiter;
pub(crate) mod waiting;

use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{AmqpOverflow, Millis, PublishError};

use self::backlog::PENDING_MAX;
use self::waiter::{LetterKind, Waiter, WaiterState};
use super::Queue;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::{Entry, Location, NIL, Slot};

impl Queue {
    /// Whether requeueing would exceed `x-delivery-limit`. Unsent deliveries do not count.
    pub(crate) fn is_over_delivery_limit(&self, slot: Slot, cause: RequeueCause) -> bool {
        let (settings, entry) = (self.settings(), self.entries.at(slot));
        settings
            .delivery_limit
            .is_some_and(|limit| match settings.counts_only_failures {
                true => cause == RequeueCause::Failed && entry.failures >= limit,
                false => entry.deliveries > limit,
            })
    }

    /// Starts dead-lettering a message that is leased, or already out of its lane or wait list.
    pub(crate) fn set_dead_lettering(&mut self, slot: Slot) {
        self.vacate(slot);
        self.state
            .entries
            .set_location(slot, Location::DeadLettering);
    }

    /// Whether dead-lettering is at-least-once.
    pub(crate) fn keeps_dead_letters(&self) -> bool {
        self.settings().dead_letters_at_least_once && self.settings().has_dead_letter_target()
    }

    /// Whether a message that the queue refuses with this error becomes its dead letter.
    pub(crate) fn dead_letters_refusal(&self, error: PublishError) -> bool {
        let settings = self.settings();
        error == PublishError::QueueFull
            && settings.overflow == AmqpOverflow::RejectDeadLetter
            && settings.dead_letters_all
            && settings.has_dead_letter_target()
    }

    /// The dead letters of a fairness key that nothing has held up yet. They take no room, because
    /// only the speed of the broker decides when they leave.
    pub(crate) fn leaving_with_key(&self, key: &str) -> u64 {
        let pending = &self.pending_dead_letters;
        let listed = pending
            .line
            .iter()
            .take(PENDING_MAX)
            .map(|(slot, _)| (self.entries.at(*slot).lane, 1));
        let lanes = listed.chain(pending.waiting.in_transit_by_lane());
        lanes
            .filter_map(|(lane, count)| (*self.keys.at(lane).name == *key).then_some(count))
            .sum()
    }

    /// A new letter for this message.
    pub(crate) fn waiter(&self, slot: Slot, kind: LetterKind) -> Waiter {
        Waiter {
            slot,
            kind,
            lane: self.entries.at(slot).lane,
            state: WaiterState::New,
            body_bytes: self.body_bytes(slot),
            is_recorded: false,
            is_in_doubt: false,
            was_routed: false,
        }
    }

    /// Takes a dead letter that will never be delivered again out of its ordering group.
    pub(crate) fn leave_group(&mut self, slot: Slot) {
        let group = self.entries.at(slot).group;
        self.state.entries.set_group(slot, NIL);
        if self.groups.is_head(group, slot) {
            self.promote(group);
        }
    }

    /// After a restart or a move: sends a logged letter again, also if the policy that made it wait
    /// is gone. Returns false for any other message.
    pub(crate) fn resume_letter(&mut self, slot: Slot, now: Millis, has_groups: bool) -> bool {
        let Entry { position, lane, .. } = *self.entries.at(slot);
        let kind = if let Some(reason) = self.due(slot).and_then(Reason::of_marker) {
            LetterKind::DeadLetter(reason)
        } else if self.transit.is_allocated()
            && self.transit.redrive_destination(position).is_some()
        {
            // The message heads its ordering group, and returns if its destination refuses it.
            let is_head = self.join_group(slot);
            debug_assert!(is_head, "the redriven message {position} waits for another");
            LetterKind::Redrive
        } else {
            return false;
        };
        self.lanes.open(lane, self.state.keys.at(lane));
        self.set_dead_lettering(slot);
        let waiter = Waiter {
            state: WaiterState::Resumed,
            is_recorded: true,
            is_in_doubt: has_groups,
            ..self.waiter(slot, kind)
        };
        self.pending_dead_letters
            .waiting
            .push(position, waiter, now);
        true
    }
}
