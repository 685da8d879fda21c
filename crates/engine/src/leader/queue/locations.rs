//! Moves messages between the parts of a queue.
//!
//! Every message is in exactly one [`Location`]. A message that becomes pending is *admitted*: its
//! ordering group, its due time and its lane decide which location that is.

use tanda_model::{FrameLimit, MessageId, Millis, Ordering};

use super::Queue;
use super::dead_letters::waiter::{LetterKind, Waiter, WaiterState};
use super::lanes::picks::Taken;
use super::lanes::returned::is_pageable;
use super::leases::Lease;
use super::pages::sweep::KEY_BYTES_MAX;
use super::retention::expiry::ExpiryLocation;
use super::scripts::hooks::{Failing, next_try};
use super::scripts::parking::NextTry;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::{Entry, Flags, Location, NIL, Slot};

impl Queue {
    /// Gives a message that came from another queue or from the log its location.
    pub(crate) fn schedule(&mut self, slot: Slot, now: Millis) {
        let due = self.due(slot).filter(|due| *due > now);
        if self.needs_script(slot) {
            let known = self.unclassified(slot);
            let next = next_try(self, known.version, known.timeouts, now);
            self.park(slot, due, next, "");
        } else {
            self.admit(slot, due);
        }
    }

    pub(crate) fn needs_script(&self, slot: Slot) -> bool {
        self.entries.at(slot).flags.has(Flags::UNCLASSIFIED) && !self.is_dead_letter()
    }

    /// Admits a new message, at the back of its ordering group if it has one.
    pub(crate) fn admit(&mut self, slot: Slot, due: Option<Millis>) {
        self.add_pending(slot);
        self.enter(slot, due);
    }

    /// Places a pending message, stopping it if an unclassified one precedes it.
    fn enter(&mut self, slot: Slot, due: Option<Millis>) {
        let position = self.entries.at(slot).position;
        if self.is_stopped(position) {
            self.keep_waiting(slot, Location::Stopped, due);
            self.parking.stop(slot, position);
        } else if self.join_group(slot) {
            self.make_ready_or_delayed(slot, due);
        } else {
            self.keep_waiting(slot, Location::Behind, due);
        }
    }

    /// A message at `position` must wait for an unclassified one before it.
    pub(crate) fn is_stopped(&self, position: u64) -> bool {
        self.settings().ordering != Ordering::None && self.parking.is_before(position)
    }

    /// Adds a message to its ordering group. Returns false if it must wait behind the head.
    /// A dead letter keeps its key for a redrive, but is in no group.
    fn join_group(&mut self, slot: Slot) -> bool {
        match self.state.group(slot) {
            Some(key) if !self.is_dead_letter() => {
                let linked_max = if self.saves_memory { 0 } else { self.lane_hot };
                self.groups
                    .join(&mut self.state.entries, slot, key, linked_max)
            }
            Some(_) | None => true,
        }
    }

    /// Makes a message ready or delayed once its group allows it.
    pub(crate) fn make_ready_or_delayed(&mut self, slot: Slot, due: Option<Millis>) {
        if let Some(due) = due {
            self.postpone(slot, due);
        } else {
            self.state.entries.set_location(slot, Location::Ready);
            if self.avoids_fifo(slot) {
                self.lanes.push_returned(&self.state.entries, slot);
            } else {
                self.lanes.push(&mut self.state.entries, slot);
            }
            self.expiry.list_ready(&self.state, slot);
        }
    }

    /// Whether a ready message belongs in its lane's ordered set, from which it can move to a mixed
    /// page. A lane page cannot hold an expiry time, a job batch or a transient message, and needs
    /// a long lane.
    #[inline]
    fn avoids_fifo(&self, slot: Slot) -> bool {
        let entry = self.entries.at(slot);
        let needs_mixed_page = || {
            let is_first = self.lanes.at(entry.lane).ready == 0;
            let has_short_key = self.keys.at(entry.lane).name.len() <= KEY_BYTES_MAX;
            is_pageable(entry) && has_short_key && !is_first && !self.lanes.is_paging(entry.lane)
        };
        entry.flags.has(Flags::EXPIRES)
            || self.is_spilled(slot)
            || self.job_batch_of(slot).is_some()
            || (self.saves_memory && needs_mixed_page())
    }

    /// Delays a pending message that is not in its lane.
    pub(crate) fn postpone(&mut self, slot: Slot, due: Millis) {
        self.state.entries.set_location(slot, Location::Delayed);
        self.delayed.insert(&self.state, due, slot);
        self.expiry.list_delayed(&self.state, slot, due);
    }

    /// Makes due messages ready, until `budget` is spent or the next one is in a page. Returns the
    /// due time of the first with a TTL of 0, which expires unless it is delivered in this step.
    pub(crate) fn release_due(&mut self, now: Millis, budget: &mut usize) -> Option<Millis> {
        let mut instant = None;
        let last = self
            .paged
            .next_due()
            .map_or((now, u64::MAX), |(key, _)| key.min((now, u64::MAX)));
        while *budget > 0
            && let Some(((due, _), slot)) = self.delayed.first().filter(|(key, _)| *key <= last)
        {
            *budget -= 1;
            self.delayed.remove(&self.state.entries, due, slot);
            self.make_ready_or_delayed(slot, None);
            let ends_at = self
                .own_expiry(slot)
                .and_then(|it| it.end(self.expiry.ttl_ms));
            if instant.is_none() && ends_at == Some(due) {
                instant = Some(due);
            }
        }
        instant
    }

    /// Keeps a pending message out of its lane, where it can still expire.
    pub(super) fn keep_waiting(&mut self, slot: Slot, location: Location, due: Option<Millis>) {
        self.state.entries.set_location(slot, location);
        self.expiry.list(&self.state, slot, ExpiryLocation::Known);
        self.keep_due(slot, due);
    }

    fn keep_due(&mut self, slot: Slot, due: Option<Millis>) {
        if let Some(due) = due {
            self.behind_due.insert(slot, due);
        }
    }

    /// Parks a new message for classification, retaining its group and not-before time.
    /// `error` is the last attempt's error.
    pub(crate) fn park(&mut self, slot: Slot, due: Option<Millis>, next: NextTry, error: &str) {
        self.keep_waiting(slot, Location::Parked, due);
        let entry = self.state.entries.at(slot);
        self.lanes.add_pending(entry.lane, &self.state.keys);
        self.parking.park(slot, entry, next, error);
    }

    /// Admits a message that has been classified.
    pub(crate) fn unpark(&mut self, slot: Slot) {
        let entry = self.state.entries.at(slot);
        self.parking.remove(entry.position, entry.id);
        let due = self.behind_due.remove(&slot);
        self.enter(slot, due);
    }

    /// Admits at most `budget` messages that are no longer stopped.
    pub(crate) fn release_stopped(&mut self, budget: usize) {
        for _ in 0..budget {
            let Some(slot) = self.parking.first_passable() else {
                break;
            };
            self.parking.pop_passable();
            let due = self.behind_due.remove(&slot);
            self.enter(slot, due);
        }
    }

    /// Holds a dead letter, already taken from its lane or the delayed set, until a redrive
    /// ends.
    pub(crate) fn hold_for_redrive(&mut self, slot: Slot, due: Option<Millis>) {
        self.state
            .entries
            .set_location(slot, Location::HeldForRedrive);
        self.held_for_redrive += 1;
        self.keep_due(slot, due);
    }

    /// Restores a message held by a redrive.
    pub(crate) fn put_back(&mut self, slot: Slot) {
        self.held_for_redrive -= 1;
        let due = self.behind_due.remove(&slot);
        self.make_ready_or_delayed(slot, due);
    }

    /// Stalls a lane with an unreadable page until `again`.
    pub(crate) fn stall(&mut self, lane: u32, again: Millis) {
        self.lanes.stall(lane);
        self.paged.stalled.push_back((again, lane));
    }

    /// Resumes stalled lanes whose retry is due.
    pub(crate) fn end_stalls(&mut self, now: Millis) {
        while let Some(paged) = self.paged.allocated_mut()
            && let Some((_, lane)) = paged.stalled.pop_front_if(|(at, _)| *at <= now)
        {
            self.lanes.end_stall(&self.state.entries, lane);
        }
    }

    /// Takes the next message for delivery. The same step must lease or remove it.
    pub(crate) fn take_next(&mut self, limit: FrameLimit) -> Taken {
        let taken = self.lanes.pick(&self.state, limit);
        if let Taken::Message(slot) = taken {
            self.state.entries.set_location(slot, Location::New);
            self.remove_pending(slot);
        }
        taken
    }

    /// Leases a message that is out of its lane, such as one from [`Self::take_next`].
    #[inline]
    pub(crate) fn lease(&mut self, lease: Lease) {
        let entries = &mut self.state.entries;
        entries.set_location(lease.slot, Location::Leased);
        self.leases.insert(entries.at(lease.slot).id, lease);
    }

    /// After a restart: restores a lease. If the message's group already has a head, the
    /// lease is void and the message waits behind it.
    pub(crate) fn admit_leased(&mut self, lease: Lease) {
        let slot = lease.slot;
        let lane = self.entries.at(slot).lane;
        self.lanes.open(lane, self.state.keys.at(lane));
        if !self.join_group(slot) {
            self.add_pending(slot);
            return self.keep_waiting(slot, Location::Behind, None);
        }
        self.lease(lease);
        if let Some(tenants) = &mut self.tenants {
            tenants.on_lease(lane);
        }
    }

    /// Removes a message's lease, if it has one.
    #[inline]
    pub(crate) fn end_lease(&mut self, id: MessageId) -> Option<Lease> {
        let lease = self.leases.remove(id)?;
        if let Some(it) = &mut self.tenants {
            it.on_lease_end(&mut self.lanes, &self.state, lease);
        }
        Some(lease)
    }

    /// Requeues a leased message at its original position.
    pub(crate) fn requeue(&mut self, slot: Slot, due: Option<Millis>) {
        let entry = self.state.entries.at(slot);
        if entry.location == Location::Deciding {
            self.deciding.remove(&slot);
        } else {
            self.end_lease(entry.id);
        }
        JobTypes::forget(self, slot);
        self.add_pending(slot);
        self.make_ready_or_delayed(slot, due);
    }

    /// Hands a failed delivery to `on_failure`. The logged lease remains in effect until
    /// the decision.
    pub(crate) fn defer_failure_to_script(&mut self, failing: Failing) {
        let slot = failing.slot;
        self.state.entries.set_location(slot, Location::Deciding);
        let lease = self.end_lease(self.state.entries.at(slot).id);
        let recorded = lease.filter(|lease| !lease.is_reclaim());
        let end = recorded.map(|lease| lease.expires_at);
        self.deciding.insert(slot, end);
        if let Some(hooks) = &mut self.hooks {
            hooks.push_failure(failing);
        }
    }

    /// Starts dead-lettering a message that is leased, or already out of its lane or wait list.
    pub(crate) fn set_dead_lettering(&mut self, slot: Slot) {
        self.vacate(slot);
        self.state
            .entries
            .set_location(slot, Location::DeadLettering);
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
            ..Waiter::new(self, slot, kind)
        };
        self.pending_dead_letters
            .waiting
            .push(position, waiter, now);
        true
    }

    /// Takes a dead letter that will never be delivered again out of its ordering group.
    pub(crate) fn leave_group(&mut self, slot: Slot) {
        let group = self.entries.at(slot).group;
        self.state.entries.set_group(slot, NIL);
        if self.groups.is_head(group, slot) {
            self.promote(group);
        }
    }

    /// Takes a message out of the schedule before it is removed or moved. It is already out of
    /// its lane or wait list. The next message of its group moves up.
    pub(crate) fn unschedule(&mut self, slot: Slot) {
        let Entry {
            lane,
            group,
            location,
            ..
        } = *self.entries.at(slot);
        self.vacate(slot);
        self.body_lens.forget(self.state.entries.at(slot).position);
        if location != Location::Behind && group != NIL && self.groups.is_head(group, slot) {
            self.promote(group);
        }
        self.lanes.release(lane, &self.state.keys);
    }

    /// Takes a message out of its location, except out of its lane and group.
    fn vacate(&mut self, slot: Slot) {
        self.expiry.unlist(&self.state, slot);
        let Entry {
            id,
            position,
            location,
            ..
        } = *self.entries.at(slot);
        if matches!(location, Location::Leased | Location::Deciding) {
            JobTypes::forget(self, slot);
        }
        match location {
            Location::New | Location::DeadLettering => {}
            Location::Leased => _ = self.end_lease(id),
            Location::Deciding => _ = self.deciding.remove(&slot),
            Location::Ready | Location::Delayed | Location::Throttled => self.remove_pending(slot),
            Location::Parked | Location::Stopped | Location::HeldForRedrive | Location::Behind => {
                self.parking.remove(position, id);
                self.held_for_redrive -= u32::from(location == Location::HeldForRedrive);
                self.behind_due.remove(&slot);
                self.remove_pending(slot);
            }
        }
    }

    pub(super) fn promote(&mut self, group: u32) {
        if let Some(next) = self.groups.advance(&mut self.state.entries, group) {
            let due = self.behind_due.remove(&next);
            self.make_ready_or_delayed(next, due);
            if due.is_none() {
                (self.lanes).set_held_back(self.state.entries.at(next).lane);
            }
        }
    }

    fn add_pending(&mut self, slot: Slot) {
        self.lanes
            .add_pending(self.state.entries.at(slot).lane, &self.state.keys);
        if self.limits().counts_bytes()
            && let Some(len) = self.limits().known_body_len(slot)
        {
            self.body_lens.add_pending(len.into());
            (self.lanes).add_pending_bytes(self.state.entries.at(slot).lane, len.into());
        }
    }

    pub(super) fn remove_pending(&mut self, slot: Slot) {
        self.lanes.remove_pending(self.state.entries.at(slot).lane);
        if self.limits().counts_bytes() {
            let bytes = self.limits().body_bytes(slot);
            self.body_lens.remove_pending(bytes);
            (self.lanes).remove_pending_bytes(self.state.entries.at(slot).lane, bytes);
        }
    }
}

/// Like [`Queue::take_next`], for a message that its lane can take out of turn.
pub(crate) fn take_slot(queue: &mut Queue, slot: Slot) {
    let is_taken = queue.lanes.take_slot(&queue.state.entries, slot);
    assert!(is_taken, "{} has left its lane", queue.entries.at(slot).id);
    queue.state.entries.set_location(slot, Location::New);
    queue.remove_pending(slot);
}
