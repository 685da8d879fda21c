//! A message leaves its place in the queue for an exchange.

use super::Queue;
use crate::Millis;
use crate::leader::dead_letter::death::Reason;
use crate::leader::dead_letter::waiting::Waiter;
use crate::state::queue::entries::{NIL, Place, Slot};

impl Queue {
    /// A message that was delivered so often may not come back once more. Every delivery but those
    /// that never left is one return.
    pub(crate) fn is_spent(&self, slot: Slot) -> bool {
        let policy = self.config.amqp.as_ref();
        let limit = policy.and_then(|policy| policy.delivery_limit);
        limit.is_some_and(|limit| self.entries.at(slot).deliveries > limit)
    }

    /// Leader: a message that is leased, or out of its lane or list, departs.
    pub(crate) fn set_departing(&mut self, slot: Slot) {
        self.preserve(slot);
        self.unlist_expiry(slot);
        self.leave_parking(slot);
        let entry = self.entries.at(slot);
        let (place, id) = (entry.place, entry.id);
        match place {
            Place::Leased => _ = self.leases.remove(id),
            Place::Deciding => _ = self.deciding.remove(&slot),
            Place::Free | Place::New | Place::Departing => {}
            Place::Ready
            | Place::Delayed
            | Place::Behind
            | Place::Throttled
            | Place::Parked
            | Place::Stopped
            | Place::Aside => {
                self.remove_pending(slot);
                self.behind_due.remove(&slot);
            }
        }
        self.entries.at_mut(slot).place = Place::Departing;
    }

    /// Dead letters stay until their target queues accept them.
    pub(crate) fn keeps_dead_letters(&self) -> bool {
        let rules = self.dead_letters.as_ref();
        rules.is_some_and(|rules| rules.at_least_once)
    }

    /// A departing message as one that waits, should it have to.
    pub(crate) fn waiter(&self, slot: Slot, reason: Reason) -> Waiter {
        Waiter {
            slot,
            reason,
            body_bytes: self.body_bytes(slot),
            is_recorded: false,
        }
    }

    /// Replicated: a `Failed` record says that a departing message is dead. It is never delivered
    /// again, so it leaves its ordering group.
    pub(crate) fn confirm_death(&mut self, slot: Slot) {
        self.preserve(slot);
        let entry = self.entries.at_mut(slot);
        entry.failures = entry.failures.saturating_add(1);
        let group = core::mem::replace(&mut entry.group, NIL);
        if self.groups.is_head(group, slot) {
            self.promote(group);
        }
    }

    /// The not-before time that says in a snapshot that this message is dead.
    pub(crate) fn death_marker(&self, position: u64) -> Option<Millis> {
        let waiter = self.departures.waiting.at(position)?;
        waiter.is_recorded.then(|| waiter.reason.marker())
    }

    /// Leader, after a restart: a message whose death is recorded waits again. Returns false for
    /// any other message.
    pub(crate) fn resume_waiting(&mut self, slot: Slot, due: Millis, now: Millis) -> bool {
        let Some(reason) = Reason::of_marker(due).filter(|_| self.keeps_dead_letters()) else {
            return false;
        };
        self.set_departing(slot);
        let waiter = Waiter {
            is_recorded: true,
            ..self.waiter(slot, reason)
        };
        let waiting = &mut self.departures.waiting;
        waiting.insert(self.entries.at(slot).position, waiter);
        waiting.schedule(now, None);
        true
    }
}
