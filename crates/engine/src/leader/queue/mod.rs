//! The leader's view of one queue: its replicated state, and the schedule that decides which
//! message goes next.
//!
//! Every message is in exactly one [`Location`]. A message that becomes pending is *admitted*: its
//! ordering group, its due time and its lane decide which location that is.

pub(crate) mod activity;
pub(crate) mod browse;
pub(crate) mod consumers;
mod counts;
pub(crate) mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod incoming;
pub(crate) mod lanes;
pub(crate) mod leases;
pub(crate) mod memory;
pub(crate) mod ordering;
pub(crate) mod pages;
pub(crate) mod policy;
pub(crate) mod retention;
pub(crate) mod scripts;
mod take;
pub(crate) mod tenants;
pub(crate) mod throttled;

use core::ops::Deref;
use std::collections::VecDeque;
use std::sync::Arc;

use tanda_base::collections::IncrementalMap;
use tanda_model::settings::QueueSettings;
use tanda_model::{ConnId, EngineConfig, Lsn, Millis, Ordering, Overflow};

use self::activity::Activity;
use self::browse::windows::Windows;
use self::consumers::awaited::Awaited;
use self::consumers::turns::Turns;
use self::dead_letters::backlog::PendingDeadLetters;
use self::dead_letters::rules::DeadLetterRules;
use self::delayed::Delayed;
use self::lanes::oldest::Subset;
use self::lanes::{LaneRules, Lanes};
use self::leases::{Lease, Leases};
use self::memory::Charge;
use self::ordering::OrderingGroups;
use self::pages::index::PageIndex;
use self::policy::QueuePolicy;
use self::retention::expiry::{Expiry, ExpiryLocation};
use self::retention::limits::BodyLens;
use self::scripts::hooks::{Hooks, next_try};
use self::scripts::parking::Parking;
use self::throttled::Throttled;
use crate::state::lazy::{Lazy, Seed};
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entry, Flags, Location, NIL, Slot};
use crate::state::queues::QueueRole;

#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) state: QueueState,
    pub(crate) policy: QueuePolicy,
    /// The ordering changes once the queue and its dead-letter queue are empty.
    pub(crate) awaits_empty: bool,
    /// The end of the queue's newest record; replies about the queue wait for it.
    pub(crate) last_lsn: Lsn,
    /// The end of the newest record that stores a message in this queue.
    pub(crate) stored_lsn: Lsn,
    pub(crate) lanes: Lazy<Lanes>,
    pub(crate) groups: Lazy<OrderingGroups>,
    pub(crate) leases: Lazy<Leases>,
    pub(crate) tenants: Option<Box<tenants::Tenants>>,
    pub(crate) expiry: Lazy<Expiry>,
    /// The dead-letter exchange settings, if any.
    pub(crate) dead_letters: Option<Arc<DeadLetterRules>>,
    /// Messages being sent to the dead-letter exchange.
    pub(crate) pending_dead_letters: Lazy<PendingDeadLetters>,
    pub(crate) delayed: Lazy<Delayed>,
    pub(crate) paged: Lazy<PageIndex>,
    /// The messages eligible for mixed pages that the engine has counted, in smallest pages.
    pub(crate) pageable_counted: u32,
    /// Memory is scarce, so new messages must be eligible for pages.
    pub(crate) saves_memory: bool,
    /// Memory is short; see [`EngineConfig::is_hot`].
    pub(crate) is_hot: bool,
    /// Unclassified messages and those stopped behind them.
    pub(crate) parking: Lazy<Parking>,
    /// Messages awaiting an `on_failure` decision, with the end of their logged lease.
    pub(crate) deciding: Lazy<IncrementalMap<Slot, Option<Millis>>>,
    /// Messages held by a redrive.
    pub(crate) held_for_redrive: u32,
    /// The next messages of the peeks and redrives in progress.
    pub(crate) windows: Lazy<Windows>,
    /// The queue's scripts and their pending work.
    pub(crate) hooks: Option<Box<Hooks>>,
    /// Not-before times of messages that are behind a group head, parked, stopped or held by a
    /// redrive.
    pub(crate) behind_due: Lazy<IncrementalMap<Slot, Millis>>,
    /// Active consumers, in subscription order.
    pub(crate) consumers: Lazy<Vec<u32>>,
    /// Consumers able to take a message, in scheduling order.
    pub(crate) turns: Lazy<Turns>,
    /// Cancelled consumers with unacknowledged messages.
    pub(crate) cancelled: Lazy<Vec<u32>>,
    /// The exclusive consumer.
    pub(crate) exclusive: Option<u32>,
    /// The single active consumer; it remains active until its messages are settled.
    pub(crate) active: Option<u32>,
    /// The previous active consumer left timed leases, which must end before the next is activated.
    pub(crate) awaits_handover: bool,
    /// The owning connection of an exclusive queue. Boxed because few queues have one.
    pub(crate) owner: Option<Box<ConnId>>,
    /// The consumers of detached connections.
    pub(crate) awaited: Option<Box<Awaited>>,
    /// The end of the last use, for `x-expires`; [`Millis::NEVER`] while a message is in flight.
    pub(crate) used_at: Millis,
    /// Whether the queue is scheduled for delivery.
    pub(crate) runnable: bool,
    /// Whether the queue is scheduled for paging.
    pub(crate) fills_pages: bool,
    /// Whether the queue is scheduled to load a page for an ordering group.
    pub(crate) awaits_page: bool,
    /// Whether the queue is in the list of emptied queues.
    pub(crate) awaits_trim: bool,
    /// Messages and lanes waiting for throttles.
    pub(crate) throttled: Lazy<Throttled>,
    /// Lanes with an unreadable page, with their retry times.
    pub(crate) stalled: Lazy<VecDeque<(Millis, u32)>>,
    /// The value of [`Queue::memory_bytes`] included in the engine's total.
    pub(crate) memory_counted: usize,
    /// Whether `memory_counted` is included in the occupied memory of the virtual host.
    pub(crate) is_counted_occupied: bool,
    pub(crate) charge: Charge,
    /// The number of leases included in the budget of unacknowledged messages.
    pub(crate) leases_counted: u32,
    lane_hot: u32,
    /// The deadline registered with the engine's timers, or [`Millis::NEVER`].
    pub(crate) armed: Millis,
    pub(super) body_lens: Lazy<BodyLens>,
    /// Ended consumers whose messages are still being requeued. Delivery pauses meanwhile to
    /// preserve order.
    pub(crate) returning: u32,
    pub(crate) activity: Option<Box<Activity>>,
    /// The last counted event, or the queue's creation.
    pub(crate) active_at: Millis,
}

impl QueueRole for Queue {
    fn new(state: QueueState, engine: &EngineConfig) -> Self {
        let seed = Seed::of(&engine.hasher());
        let mut queue = Self {
            state,
            policy: QueuePolicy::default(),
            last_lsn: Lsn::ZERO,
            stored_lsn: Lsn::ZERO,
            lanes: Lazy::new(LaneRules::of(engine)),
            groups: Lazy::new(seed),
            leases: Lazy::new(seed),
            expiry: Lazy::default(),
            dead_letters: None,
            pending_dead_letters: Lazy::default(),
            delayed: Lazy::default(),
            paged: Lazy::default(),
            pageable_counted: 0,
            saves_memory: false,
            is_hot: false,
            parking: Lazy::default(),
            deciding: Lazy::default(),
            held_for_redrive: 0,
            windows: Lazy::default(),
            tenants: None,
            hooks: None,
            behind_due: Lazy::default(),
            consumers: Lazy::default(),
            turns: Lazy::default(),
            cancelled: Lazy::default(),
            exclusive: None,
            active: None,
            awaits_empty: false,
            awaits_handover: false,
            owner: None,
            awaited: None,
            used_at: Millis(0),
            runnable: false,
            fills_pages: false,
            awaits_page: false,
            awaits_trim: false,
            throttled: Lazy::default(),
            stalled: Lazy::default(),
            memory_counted: 0,
            leases_counted: 0,
            is_counted_occupied: false,
            charge: Charge::NONE,
            lane_hot: engine.lane_hot.max(1),
            armed: Millis::NEVER,
            body_lens: Lazy::default(),
            returning: 0,
            activity: None,
            active_at: Millis(0),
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
    /// The effective settings: the queue's own under its policies.
    #[inline]
    pub(crate) fn settings(&self) -> &QueueSettings {
        self.policy
            .settings()
            .unwrap_or_else(|| self.own_settings())
    }

    /// Drops at most `budget` deduplication keys whose window has passed.
    pub(crate) fn expire_dedup_keys(&mut self, now: Millis, budget: usize) {
        let window_ms = self.settings().dedup_window_ms;
        self.state.expire_dedup_keys(window_ms, now, budget);
    }

    /// Admits a new message, at the back of its ordering group if it has one.
    pub(crate) fn admit(&mut self, slot: Slot, due: Option<Millis>) {
        self.add_pending(slot);
        self.enter(slot, due);
    }

    /// Places a pending message, stopping it if an unclassified one precedes it.
    fn enter(&mut self, slot: Slot, due: Option<Millis>) {
        if self.is_stopped(self.entries.at(slot).position) {
            return self.stop(slot, due);
        }
        if !self.join_group(slot) {
            self.state.entries.set_location(slot, Location::Behind);
            self.list_expiry(slot, ExpiryLocation::Known);
            return self.keep_due(slot, due);
        }
        self.make_ready_or_delayed(slot, due);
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
            self.list_ready(slot);
        }
    }

    /// Whether a ready message belongs in its lane's ordered set, from which it can move to a mixed
    /// page. A lane page cannot hold an expiry time or a transient message, and needs a long lane.
    #[inline]
    fn avoids_fifo(&self, slot: Slot) -> bool {
        let entry = self.entries.at(slot);
        let needs_mixed_page = || {
            let is_first = self.lanes.at(entry.lane).ready == 0;
            let has_short_key = self.keys.at(entry.lane).name.len() <= pages::sweep::KEY_BYTES_MAX;
            lanes::returned::is_pageable(entry)
                && has_short_key
                && !is_first
                && !self.lanes.is_paging(entry.lane)
        };
        entry.flags.has(Flags::EXPIRES)
            || self.is_spilled(slot)
            || (self.saves_memory && needs_mixed_page())
    }

    /// Delays a pending message that is not in its lane.
    pub(crate) fn postpone(&mut self, slot: Slot, due: Millis) {
        self.state.entries.set_location(slot, Location::Delayed);
        self.delayed.insert(&self.state.entries, due, slot);
        self.list_delayed(slot, due);
    }

    /// After a restart: restores a lease. If the message's group already has a head, the
    /// lease is void and the message waits behind it.
    pub(crate) fn admit_leased(&mut self, slot: Slot, lease: Lease) {
        let lane = self.entries.at(slot).lane;
        self.lanes.open(lane, self.state.keys.at(lane));
        if !self.join_group(slot) {
            self.add_pending(slot);
            self.state.entries.set_location(slot, Location::Behind);
            self.list_expiry(slot, ExpiryLocation::Known);
            return;
        }
        self.state.entries.set_location(slot, Location::Leased);
        self.leases.insert(self.state.entries.at(slot).id, lease);
        if let Some(it) = &mut self.tenants {
            it.on_lease(self.state.key_of(slot));
        }
    }

    /// After a restart: all messages in position order.
    pub(crate) fn slots_in_order(&self) -> Vec<Slot> {
        let entries = &self.state.entries;
        let live = entries.live_slots(0, entries.slots());
        let mut order: Vec<_> = live.map(|slot| (entries.at(slot).position, slot)).collect();
        order.sort_unstable();
        order.into_iter().map(|(_, slot)| slot).collect()
    }

    /// Applies the configuration to the lanes. Ordered queues have no lane pages; redrives,
    /// drop-head and TTLs need the oldest message.
    pub(super) fn set_lane_rules(&mut self) {
        let ttl_ms = self.settings().message_ttl_ms;
        self.dead_letters = DeadLetterRules::of(self.settings());
        self.expiry.set_ttl(ttl_ms);
        let drops_head = self.overflow() == Some(Overflow::DropHead);
        let oldest = [
            (self.is_dead_letter() || drops_head).then_some(Subset::All),
            self.expiry.ttl_ms.map(|_| Subset::QueueTtl),
        ];
        self.delayed.track_oldest(drops_head);
        // Lane pages do not store body lengths, which a byte limit needs.
        let is_paged = self.settings().ordering == Ordering::None && !self.limits_bytes();
        let lane_hot = if is_paged { self.lane_hot } else { u32::MAX };
        self.lanes.set_rules(&self.state.entries, lane_hot, oldest);
    }

    /// Requeues a leased message at its original position.
    pub(crate) fn requeue(&mut self, slot: Slot, due: Option<Millis>) {
        let entry = self.state.entries.at(slot);
        if entry.location == Location::Deciding {
            self.deciding.remove(&slot);
        } else {
            self.end_lease(entry.id);
        }
        self.add_pending(slot);
        self.make_ready_or_delayed(slot, due);
    }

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
        self.unlist_expiry(slot);
        let Entry {
            id,
            position,
            location,
            ..
        } = *self.entries.at(slot);
        match location {
            Location::Free | Location::New | Location::DeadLettering => {}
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

    fn promote(&mut self, group: u32) {
        if let Some(next) = self.groups.advance(&mut self.state.entries, group) {
            let due = self.behind_due.remove(&next);
            self.make_ready_or_delayed(next, due);
        }
    }
}
