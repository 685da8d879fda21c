//! Blocks and wakes the messages, lanes and queues that wait for throttles.

use tanda_model::{MessageId, Millis};

use super::wait::Wait;
use super::wait_lists::{Head, ListKey};
use super::wait_pages::place_of;
use super::{BucketRef, Throttled};
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::Lanes;
use crate::leader::queue::lanes::returned::is_pageable;
use crate::leader::queue::pages::sweep::KEY_BYTES_MAX;
use crate::leader::queue::retention::expiry::{Expiry, ExpiryLocation};
use crate::state::lazy::Lazy;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Location, NIL, Slot};
use crate::throttle::entry::Scope;

/// How a bucket wakes the wait lists of a queue.
#[derive(Clone, Copy)]
pub(crate) struct Waking {
    pub(crate) hold: BucketRef,
    /// How many woken messages may reserve capacity.
    pub(crate) room: u64,
    /// Woken messages stay in memory, so from this number on a list gets only an equal share.
    pub(crate) woken_max: usize,
    pub(crate) counts_cost: bool,
}

/// Moves messages and lanes between a queue's rings and its waits for throttles.
pub(crate) struct Waker<'a> {
    state: &'a mut QueueState,
    lanes: &'a mut Lazy<Lanes>,
    throttled: &'a mut Lazy<Throttled>,
    expiry: &'a mut Lazy<Expiry>,
}

impl<'a> Waker<'a> {
    pub(crate) const fn new(queue: &'a mut Queue) -> Self {
        Self {
            state: &mut queue.state,
            lanes: &mut queue.lanes,
            throttled: &mut queue.throttled,
            expiry: &mut queue.expiry,
        }
    }

    /// Adds a message, already out of its lane, to a bucket's wait list.
    pub(crate) fn add_to_wait_list(&mut self, hold: BucketRef, slot: Slot, signature: Option<u64>) {
        let lane = self.state.entries.at(slot).lane;
        let priority = self.state.keys.priority(lane);
        let list = self.throttled.lists.open(ListKey::of(hold, lane), priority);
        self.place(list, slot);
        self.throttled.count_added(list, signature);
    }

    /// Adds a message to the part of its list that is in memory.
    pub(super) fn place(&mut self, list: u32, slot: Slot) {
        self.state.entries.set_location(slot, Location::Throttled);
        self.state.entries.set_next(slot, list);
        self.expiry.list(self.state, slot, ExpiryLocation::Known);
        let entry = self.state.entries.at(slot);
        let key = self.state.keys.at(entry.lane);
        let may_page = is_pageable(entry) && key.size_class == 0 && key.name.len() <= KEY_BYTES_MAX;
        self.throttled.lists.insert(place_of(entry), slot, may_page);
    }

    /// Blocks a lane on a bucket.
    pub(crate) fn block_lane(&mut self, hold: BucketRef, lane: u32) {
        self.lanes.block(lane);
        let priority = self.state.keys.priority(lane);
        if let Some(wait) = self.throttled.wait_mut(hold, priority)
            && !wait.lanes.contains(&lane)
        {
            wait.lanes.push(lane);
        }
    }

    /// Wakes a job whose own ticket fits.
    pub(crate) fn offer(&mut self, hold: BucketRef, job @ (slot, _): (Slot, MessageId)) {
        for priority in Vec::from_iter(self.throttled.priorities(hold)) {
            self.unblock(hold, priority);
        }
        let entry = self.state.entries.at(slot);
        if entry.location == Location::Throttled && self.throttled.lists.get(entry.next).is_some() {
            self.wake_message(entry.next, slot);
        }
        self.throttled.offers.push(job);
        self.open_for_offer();
    }

    /// Opens the queue and the lane for the first offered job, since the job that has blocked them
    /// may wait behind its tickets.
    #[inline]
    pub(crate) fn open_for_offer(&mut self) {
        let Some(&(slot, _)) = self.throttled.offers.jobs.front() else {
            return;
        };
        if let Some(entry) = self.state.entries.live(slot) {
            self.lanes.unblock(entry.lane);
        }
        let unkeyed = (self.throttled.active.iter()).filter(|it| it.scope == Scope::Queue);
        let waits = unkeyed.filter_map(|it| self.throttled.first_wait_of(it.throttle));
        for (hold, _) in Vec::from_iter(waits) {
            self.unblock(hold, 0);
        }
    }

    /// Unblocks what waits with the queue's ticket, and returns waiting messages to their lanes.
    /// Returns the messages woken and the lists suspended, which are at most `steps_max`.
    pub(crate) fn wake(&mut self, waking: Waking, steps_max: u64) -> u64 {
        let mut steps = 0;
        for priority in Vec::from_iter(self.throttled.priorities(waking.hold).rev()) {
            self.unblock(waking.hold, priority);
            while steps < steps_max && self.wake_next(waking, priority).is_some() {
                steps += 1;
            }
        }
        steps
    }

    /// Lets the lanes choose among the first messages of up to `most` lists, because the message
    /// that was woken in its turn may belong to a tenant that is far ahead.
    pub(crate) fn wake_heads(&mut self, hold: BucketRef, most: usize) {
        let lists = &self.throttled.lists;
        let first = (self.throttled.waits_of(hold).map(|it| it.1.current)).rfind(|it| *it != NIL);
        let next = |it: &u32| Some(lists.at(*it).next).filter(|it| Some(*it) != first);
        for list in Vec::from_iter(core::iter::successors(first, next).take(most)) {
            if self.throttled.lists.at(list).woken == 0
                && let Some((_, Head::Message(slot))) = self.throttled.lists.first(list)
            {
                self.wake_message(list, slot);
            }
        }
    }

    /// Wakes a message of the list that has the turn, or suspends that list.
    fn wake_next(&mut self, waking: Waking, priority: u8) -> Option<()> {
        let Waking { hold, room, .. } = waking;
        let wait = self.throttled.wait(hold, priority)?;
        if wait.reserved >= room || self.throttled.is_outranked(hold, priority) {
            return None;
        }
        let (list, lists) = (wait.current, &self.throttled.lists);
        let (_, head) = lists.first(list)?;
        let wait_list = lists.at(list);
        let has_enough = u64::from(wait_list.woken) >= room
            || self.throttled.woken() >= waking.woken_max
                && wait_list.woken as usize > waking.woken_max / lists.len();
        match head {
            Head::Message(slot) if !has_enough => {
                if !waking.counts_cost {
                    self.use_turn(list);
                }
                self.wake_message(list, slot);
            }
            _ if has_enough && wait_list.unreserved > 0 => self.throttled.suspend(list),
            Head::InPage(page) if lists.is_unreadable(page) => self.throttled.suspend(list),
            // The list keeps its turn until a woken message has left or the page is loaded.
            Head::Message(_) | Head::InPage(_) => return None,
        }
        Some(())
    }

    /// Releases the queue, the lanes and the lists of other buckets that wait for a bucket.
    pub(crate) fn unblock(&mut self, hold: BucketRef, priority: u8) {
        let Some(wait) = self.throttled.wait_mut(hold, priority) else {
            return;
        };
        let opens = core::mem::take(&mut wait.closed);
        for lane in core::mem::take(&mut wait.lanes) {
            self.lanes.unblock(lane);
        }
        for list in core::mem::take(&mut wait.suspended) {
            self.throttled.resume(list);
            self.throttled.wake_again(list);
        }
        self.throttled.closed -= u32::from(opens);
        if (self.throttled.wait(hold, priority)).is_some_and(Wait::is_empty) {
            self.throttled.waits.remove(&(hold, priority));
        }
    }

    fn use_turn(&mut self, list: u32) {
        let wait_list = self.throttled.lists.at_mut(list);
        let (lane, next) = (wait_list.key.lane, wait_list.next);
        if wait_list.deficit <= 0 {
            let weight = self.state.weight_of(lane).max(1);
            wait_list.deficit = i64::from(weight).saturating_mul(self.lanes.quantum());
        }
        wait_list.deficit -= 1;
        if wait_list.deficit <= 0 {
            self.throttled.change_wait(list, |wait| wait.current = next);
        }
    }

    /// Wakes a message of a list.
    pub(crate) fn wake_message(&mut self, list: u32, slot: Slot) {
        let lane = self.throttled.lists.at(list).key.lane;
        // Messages in a blocked or oversized lane do not use up capacity that others could take.
        let reserves = !self.lanes.at(lane).blocked && !self.lanes.has_size_class(lane);
        self.throttled.add_woken(list, slot, reserves);
        self.rejoin_lane(slot);
    }

    /// Moves a message from its wait list to its lane.
    pub(crate) fn rejoin_lane(&mut self, slot: Slot) {
        self.take_from_wait_list(slot);
        self.state.entries.set_location(slot, Location::Ready);
        self.lanes.push_returned(&self.state.entries, slot);
        self.expiry.list_ready(self.state, slot);
    }

    /// Takes a throttled message from anywhere in its wait list; false if it was already taken.
    pub(crate) fn take_from_wait_list(&mut self, slot: Slot) -> bool {
        let at = place_of(self.state.entries.at(slot));
        if at.list != NIL {
            self.throttled.take(at);
            self.state.entries.set_next(slot, NIL);
        }
        at.list != NIL
    }

    /// Takes any waiting message with a position below `limit`, or names its page. Visits each wait
    /// list once within the budget.
    pub(crate) fn take_from_wait_lists(
        &mut self,
        cursor: &mut ListKey,
        limit: u64,
        visits: &mut u32,
    ) -> Option<Head> {
        while *visits > 0 {
            *visits -= 1;
            let lists = &self.throttled.lists;
            let (key, list) = lists.from(*cursor).next()?;
            match lists.first(list).filter(|(position, _)| *position < limit) {
                Some((_, head @ Head::Message(slot))) => {
                    return self.take_from_wait_list(slot).then_some(head);
                }
                Some((_, head @ Head::InPage(page))) if !lists.is_unreadable(page) => {
                    return Some(head);
                }
                Some(_) | None => {
                    *cursor = ListKey {
                        bucket: key.bucket + 1,
                        ..key
                    }
                }
            }
        }
        None
    }

    /// Releases at most `budget` messages that wait for withdrawn throttles. Returns false if it
    /// is done, or must wait for a page.
    pub(crate) fn drain_throttled(&mut self, budget: usize) -> bool {
        let mut left = budget;
        for throttle in self.throttled.withdrawn().collect::<Vec<_>>() {
            let lists_of = |waker: &Self, most| -> Vec<_> {
                let lists = waker.throttled.lists.from(ListKey {
                    throttle,
                    ..ListKey::default()
                });
                lists
                    .take_while(|(key, _)| key.throttle == throttle)
                    .take(most)
                    .collect()
            };
            for (_, list) in lists_of(self, left) {
                self.drain_list(list, &mut left);
            }
            if lists_of(self, 1).is_empty() {
                self.drain_waits(throttle, &mut left);
            }
        }
        left < budget && self.throttled.withdrawn().next().is_some()
    }

    fn drain_list(&mut self, list: u32, left: &mut usize) {
        let wait_list = self.throttled.lists.at(list);
        let (hold, priority) = (wait_list.key.hold(), wait_list.priority);
        while *left > 0
            && let Some((_, Head::Message(slot))) = self.throttled.lists.first(list)
        {
            self.rejoin_lane(slot);
            *left -= 1;
        }
        if let Some(wait_list) = self.throttled.lists.get(list).filter(|it| it.len == 0) {
            let reserved = u64::from(wait_list.woken - wait_list.unreserved);
            self.throttled
                .change_wait(list, |wait| wait.reserved -= reserved);
            self.throttled.lists.detach(list);
            *left = left.saturating_sub(1);
        }
        self.unblock(hold, priority);
    }

    /// Removes the waits of a withdrawn throttle that has no lists, and then the throttle.
    fn drain_waits(&mut self, throttle: u32, left: &mut usize) {
        while *left > 0 {
            *left -= 1;
            let Some((hold, priority)) = self.throttled.first_wait_of(throttle) else {
                return self.throttled.active.retain(|it| it.throttle != throttle);
            };
            self.unblock(hold, priority);
            self.throttled.waits.remove(&(hold, priority));
        }
    }

    /// Ends the waits of lanes for bucket memory, and of a worker for a job.
    pub(crate) fn end_holds(&mut self, now: Millis) {
        if (self.throttled.offers.awaited.as_ref()).is_some_and(|it| it.until <= now) {
            self.throttled.offers.awaited = None;
        }
        while let Some((_, lane)) = self.throttled.held.pop_front_if(|(at, _)| *at <= now) {
            self.lanes.unblock(lane);
        }
    }
}

pub(crate) fn assert_invariants(queue: &Queue) {
    let throttled = &queue.throttled;
    let name = &queue.identity().name;
    let slots = queue.entries.live_slots(0, queue.entries.slots());
    let parked = slots.filter(|slot| queue.entries.at(*slot).location == Location::Throttled);
    assert_eq!(
        parked.count(),
        throttled.lists.in_memory(),
        "{name}: parked messages"
    );
    let waits = || throttled.waits.values();
    let sum = waits().map(|it| it.in_wait_lists).sum::<u64>();
    assert_eq!(
        sum, throttled.in_wait_lists,
        "{name}: messages that wait for buckets"
    );
    let closed = waits().filter(|it| it.closed).count();
    assert_eq!(
        closed, throttled.closed as usize,
        "{name}: buckets that block the queue"
    );
    throttled.lists.assert_invariants();
    let lists = || {
        throttled
            .lists
            .from(ListKey::default())
            .map(|(_, id)| (id, throttled.lists.at(id)))
    };
    let in_lists = lists().map(|(_, list)| u64::from(list.len)).sum::<u64>();
    assert_eq!(
        in_lists, throttled.in_wait_lists,
        "{name}: messages in wait lists"
    );
    for (id, list) in lists().filter(|(_, list)| list.next == NIL && list.woken == 0) {
        let resumes =
            throttled.lists.has_unreadable() || waits().any(|it| it.suspended.contains(&id));
        assert!(resumes, "{name}: {list:?} is never resumed");
    }
    assert_eq!(
        waits().map(|it| it.reserved).sum::<u64>(),
        lists()
            .map(|(_, it)| u64::from(it.woken - it.unreserved))
            .sum::<u64>(),
        "{name}: reserved capacity"
    );
    for (lane, slot) in throttled.reserved.keys().chain(throttled.unreserved.keys()) {
        let entry = queue.entries.at(*slot);
        assert_eq!(
            (entry.lane, entry.location),
            (*lane, Location::Ready),
            "{name}: {} is woken",
            entry.id
        );
    }
    for (lane, _) in queue.lanes.blocked() {
        let waits = queue.lanes.at(lane).held
            || waits().any(|it| it.lanes.contains(&lane))
            || throttled.sorting.contains(&lane)
            || throttled.held.iter().any(|(_, held)| *held == lane);
        assert!(waits, "{name}: lane {lane} is blocked without a waker");
    }
}
