//! The leader's view of one queue: its replicated state, and the schedule that decides which
//! message goes next.
//!
//! Every message is in exactly one [`Place`]. A message that becomes pending is *admitted*: its
//! ordering group, its due time and its lane decide which place that is.

pub(crate) mod delayed;
pub(crate) mod departing;
pub(crate) mod expiry;
pub(crate) mod figures;
pub(crate) mod groups;
pub(crate) mod lane_checks;
pub(crate) mod lanes;
pub(crate) mod leases;
pub(crate) mod limits;
pub(crate) mod lines;
pub(crate) mod long_lane;
pub(crate) mod looks;
pub(crate) mod oldest;
pub(crate) mod paging;
pub(crate) mod parking;
pub(crate) mod picks;
pub(crate) mod returned;
pub(crate) mod rings;
pub(crate) mod take;
pub(crate) mod throttled;
pub(crate) mod turns;
pub(crate) mod widths;

use core::ops::Deref;
use std::collections::VecDeque;
use std::sync::Arc;

use delayed::Delayed;
use expiry::{Expiry, Whereabouts};
use groups::Groups;
use lanes::Lanes;
use leases::{Lease, Leases};
use oldest::Among;
use parking::Parking;
use throttled::Throttled;
use turns::Turns;

use super::dead_letter::departures::{DeadLetterRules, Departures};
use super::script::classify::next_try;
use super::script::hooks::Hooks;
use crate::collections::map::SteadyMap;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entry, Flags, NIL, Place, Slot};
use crate::state::queues::QueueRole;
use crate::{ConnId, EngineConfig, Lsn, Millis, Ordering, Overflow};

#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) state: QueueState,
    /// Position after the newest record that concerns the queue: answers about it wait for it.
    pub(crate) last_lsn: Lsn,
    /// Position after the newest record that stores a message here.
    pub(crate) stored_lsn: Lsn,
    pub(crate) lanes: Lanes,
    pub(crate) groups: Groups,
    pub(crate) leases: Leases,
    /// When messages leave undelivered.
    pub(crate) expiry: Expiry,
    /// Messages that did since the start.
    pub(crate) expired: u64,
    /// Where messages that die here go; `None` = nowhere, or to a dead-letter queue.
    pub(crate) dead_letters: Option<Arc<DeadLetterRules>>,
    /// Those on their way there.
    pub(crate) departures: Departures,
    /// Messages that went there since the start.
    pub(crate) dead_lettered: u64,
    /// Messages waiting for a time.
    pub(crate) delayed: Delayed,
    /// Unclassified messages, and those behind them.
    pub(crate) parking: Parking,
    /// Messages whose failed delivery a script decides on, with the end of their recorded lease.
    pub(crate) deciding: SteadyMap<Slot, Option<Millis>>,
    /// Messages that a redrive took out of their place.
    pub(super) aside: u32,
    /// Its scripts and what waits for them.
    pub(crate) hooks: Option<Box<Hooks>>,
    /// Classified messages dropped since the start, as their key was remembered from another one.
    pub(crate) late_duplicates: u64,
    /// Not-before times of messages that are behind their group's head, parked, stopped or aside.
    pub(crate) behind_due: SteadyMap<Slot, Millis>,
    /// Consumers of this queue, in the order they came.
    pub(crate) consumers: Vec<u32>,
    /// Those that can take a message now, in the order of their turns.
    pub(crate) turns: Turns,
    /// Consumers that are none any more, and still hold messages.
    pub(crate) kept: Vec<u32>,
    /// The consumer that wants to be the only one.
    pub(crate) exclusive: Option<u32>,
    /// Where one consumer is served at a time: that one, until it has settled what it held.
    pub(crate) active: Option<u32>,
    /// That one has gone and left leases behind: the next one waits until they have ended.
    pub(crate) hands_over: bool,
    /// The connection that it belongs to, and goes with.
    pub(crate) owner: Option<ConnId>,
    /// When it was declared, asked or left by its last consumer.
    pub(crate) used_at: Millis,
    /// It is in the engine's list of queues to serve.
    pub(crate) runnable: bool,
    /// It is in the engine's list of queues to make pages for.
    pub(crate) fills_pages: bool,
    /// What waits for throttles.
    pub(crate) throttled: Throttled,
    /// Lanes whose first page could not be read, with the time to try again.
    pub(crate) stalled: VecDeque<(Millis, u32)>,
    /// What [`Queue::memory_bytes`] was when the engine last counted it.
    pub(crate) memory_counted: usize,
    lane_hot: u32,
    /// The time the engine's timer is set to.
    pub(crate) armed: Option<Millis>,
    /// Bodies of pending messages, where their bytes are limited.
    pending_body_bytes: u64,
    /// Consumers that are gone and whose messages are on their way back: nothing is delivered until
    /// all are there, so that they come in their order.
    pub(crate) returning: u32,
}

impl QueueRole for Queue {
    fn new(state: QueueState, engine: &EngineConfig) -> Self {
        let hasher = engine.hasher();
        let mut queue = Self {
            state,
            last_lsn: Lsn::ZERO,
            stored_lsn: Lsn::ZERO,
            lanes: Lanes::new(engine),
            groups: Groups::new(hasher.clone()),
            leases: Leases::new(hasher.clone()),
            expiry: Expiry::new(),
            expired: 0,
            dead_letters: None,
            departures: Departures::default(),
            dead_lettered: 0,
            delayed: Delayed::default(),
            parking: Parking::default(),
            deciding: SteadyMap::new(hasher.clone()),
            aside: 0,
            hooks: None,
            late_duplicates: 0,
            behind_due: SteadyMap::new(hasher.clone()),
            consumers: Vec::new(),
            turns: Turns::default(),
            kept: Vec::new(),
            exclusive: None,
            active: None,
            hands_over: false,
            owner: None,
            used_at: Millis(0),
            runnable: false,
            fills_pages: false,
            throttled: Throttled::default(),
            stalled: VecDeque::new(),
            memory_counted: 0,
            lane_hot: engine.lane_hot.max(1),
            armed: None,
            pending_body_bytes: 0,
            returning: 0,
        };
        queue.set_lane_rules();
        queue
    }

    fn state(&self) -> &QueueState {
        &self.state
    }

    fn state_mut(&mut self) -> &mut QueueState {
        &mut self.state
    }

    fn into_state(self) -> QueueState {
        self.state
    }
}

impl Deref for Queue {
    type Target = QueueState;

    fn deref(&self) -> &QueueState {
        &self.state
    }
}

impl Queue {
    /// Leader: gives a message without a place its place, at the back of its group if it has one.
    pub(crate) fn admit(&mut self, slot: Slot, due: Option<Millis>) {
        self.add_pending(slot);
        self.enter(slot, due);
    }

    /// Leader: gives a pending message its place, unless it waits behind an unclassified one.
    fn enter(&mut self, slot: Slot, due: Option<Millis>) {
        if self.is_stopped(self.entries.at(slot).position) {
            return self.stop(slot, due);
        }
        if !self.join_group(slot) {
            self.state.entries.set_place(slot, Place::Behind);
            self.list_expiry(slot, Whereabouts::Known);
            return self.keep_due(slot, due);
        }
        self.settle_place(slot, due);
    }

    /// Leader: gives a pending message that its group lets go its place.
    pub(super) fn settle_place(&mut self, slot: Slot, due: Option<Millis>) {
        if let Some(due) = due {
            self.postpone(slot, due);
        } else {
            self.state.entries.set_place(slot, Place::Ready);
            if self.entries.at(slot).flags.has(Flags::EXPIRES) {
                self.lanes.push_returned(&self.state.entries, slot);
            } else {
                self.lanes.push(&mut self.state.entries, slot);
            }
            self.list_ready(slot);
        }
    }

    /// Leader: a pending message that is out of its lane waits until `due`.
    pub(crate) fn postpone(&mut self, slot: Slot, due: Millis) {
        self.state.entries.set_place(slot, Place::Delayed);
        self.delayed.insert(&self.state.entries, due, slot);
        self.list_delayed(slot, due);
    }

    /// Leader, after a restart: a message without a place is leased, as the head of its group. If
    /// its group has another head it waits behind that, and the lease is void.
    pub(crate) fn admit_leased(&mut self, slot: Slot, lease: Lease) {
        if !self.join_group(slot) {
            self.add_pending(slot);
            self.state.entries.set_place(slot, Place::Behind);
            self.list_expiry(slot, Whereabouts::Known);
            return;
        }
        self.state.entries.set_place(slot, Place::Leased);
        self.leases.insert(self.entries.at(slot).id, lease);
    }

    /// Leader, after a restart: all messages in position order.
    pub(crate) fn slots_in_order(&self) -> Vec<Slot> {
        let entries = &self.state.entries;
        let live = entries.live_slots(0, entries.slots());
        let mut order: Vec<_> = live.map(|slot| (entries.at(slot).position, slot)).collect();
        order.sort_unstable();
        order.into_iter().map(|(_, slot)| slot).collect()
    }

    /// Messages of groups are never in pages. Redrives and the maximum length take the oldest.
    fn set_lane_rules(&mut self) {
        let policy = self.state.config().amqp.as_ref();
        self.expiry.ttl_ms = policy.and_then(|policy| policy.message_ttl_ms);
        self.dead_letters = policy.and_then(|policy| DeadLetterRules::of(policy));
        let drops_head = self.overflow() == Some(Overflow::DropHead);
        let oldest = [
            (self.is_dead_letter() || drops_head).then_some(Among::All),
            self.expiry.ttl_ms.map(|_| Among::QueueTtl),
        ];
        self.delayed.track_oldest(&self.state.entries, drops_head);
        // What a page holds is counted whole, and its bodies would not be known.
        let is_paged = self.config().ordering == Ordering::None && !self.limits_bytes();
        let lane_hot = if is_paged { self.lane_hot } else { u32::MAX };
        self.lanes
            .set_rules(&self.state.entries, lane_hot, oldest.into_iter().flatten());
    }

    /// Leader: a leased message becomes pending again, at its old position.
    pub(crate) fn give_back(&mut self, slot: Slot, due: Option<Millis>) {
        let entry = self.state.entries.at(slot);
        if entry.place == Place::Deciding {
            self.deciding.remove(&slot);
        } else {
            self.leases.remove(entry.id);
        }
        self.add_pending(slot);
        self.settle_place(slot, due);
    }

    /// Gives a message that came from another queue or from the log its place.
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

    /// Adds a message to its ordering group. Returns false if it must wait behind the head.
    /// A dead letter keeps its key for a redrive, but is in no group.
    fn join_group(&mut self, slot: Slot) -> bool {
        match self.state.group(slot) {
            Some(key) if !self.is_dead_letter() => {
                self.groups.join(&mut self.state.entries, slot, key)
            }
            Some(_) | None => true,
        }
    }

    /// Takes a message out of the schedule before it is removed or moved. It is already out of
    /// its lane or wait list. The next message of its group moves up.
    pub(crate) fn unschedule(&mut self, slot: Slot) {
        let Entry {
            lane, group, place, ..
        } = *self.entries.at(slot);
        self.vacate(slot);
        if place != Place::Behind && group != NIL && self.groups.head(group) == slot {
            self.promote(group);
        }
        self.lanes.release(lane, &self.state.keys);
    }

    /// Takes a message out of its place, except out of its lane and group.
    fn vacate(&mut self, slot: Slot) {
        self.unlist_expiry(slot);
        let Entry {
            id,
            position,
            place,
            ..
        } = *self.entries.at(slot);
        match place {
            Place::Free | Place::New | Place::Departing => {}
            Place::Leased => _ = self.leases.remove(id),
            Place::Deciding => _ = self.deciding.remove(&slot),
            Place::Ready | Place::Delayed | Place::Throttled => self.remove_pending(slot),
            Place::Parked | Place::Stopped | Place::Aside | Place::Behind => {
                self.parking.remove(position, id);
                self.aside -= u32::from(place == Place::Aside);
                self.behind_due.remove(&slot);
                self.remove_pending(slot);
            }
        }
    }

    fn promote(&mut self, group: u32) {
        if let Some(next) = self.groups.leave(&mut self.state.entries, group) {
            let due = self.behind_due.remove(&next);
            self.settle_place(next, due);
        }
    }
}
