//! Queue state of messages being dead-lettered to an exchange.

pub(crate) mod backlog;
pub(crate) mod outgoing;
pub(crate) mod rules;
pub(crate) mod waiting;

use tanda_model::policy::delayed_retry::RequeueCause;

use self::waiting::Waiter;
use super::Queue;
use crate::Millis;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::{Location, NIL, Slot};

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

    /// The retry entry for a dead letter.
    pub(crate) fn waiter(&self, slot: Slot, reason: Reason) -> Waiter {
        Waiter {
            slot,
            reason,
            body_bytes: self.body_bytes(slot),
            is_recorded: false,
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

    /// After a restart: restores a logged dead letter to the retry list. Returns false for
    /// any other message.
    pub(crate) fn resume_waiting(&mut self, slot: Slot, due: Millis, now: Millis) -> bool {
        // Also if the policy that made it wait is gone: it must not be delivered again.

        let Some(reason) = Reason::of_marker(due) else {
            return false;
        };
        self.set_dead_lettering(slot);
        let waiter = Waiter {
            is_recorded: true,
            ..self.waiter(slot, reason)
        };
        let waiting = &mut self.pending_dead_letters.waiting;
        waiting.insert(self.state.entries.at(slot).position, waiter);
        waiting.schedule(now, None);
        true
    }
}
