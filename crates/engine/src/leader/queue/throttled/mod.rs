//! A queue's messages that wait for throttle capacity.
//!
//! The throttle's key decides what waits: the whole queue (no key), a lane (the fairness key), or a
//! single message. A single message leaves its lane for a wait list per bucket and lane; a bucket's
//! wait lists take weighted turns like lanes. When the queue's ticket fits, their next messages
//! are *woken*: returned to their lanes at their positions. A list whose messages could not be
//! delivered is *suspended*: it takes no turns, so that its backlog stays in its pages.

pub(crate) mod list_turns;
pub(crate) mod offers;
mod wait;
pub(crate) mod wait_lists;
pub(crate) mod wait_pages;
pub(crate) mod waking;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::throttle::faults::AboveLimitJob;
use tanda_model::{MessageId, Millis};

use self::offers::Offers;
use self::wait::Wait;
use self::wait_lists::{ListKey, WaitLists};
use super::lanes::Lanes;
use super::pages::bookmarks::ListPosition;
use crate::state::queue::entries::{NIL, Slot};
use crate::throttle::entry::Scope;

/// A bucket and the throttle it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BucketRef {
    pub(crate) throttle: u32,
    pub(crate) bucket: u32,
}

/// A queue's throttle state.
#[derive(Debug, Default)]
pub(crate) struct Throttled {
    /// Throttles that apply to the queue or still have waiting messages.
    active: Vec<Active>,
    /// By bucket and priority.
    waits: BTreeMap<(BucketRef, u8), Wait>,
    pub(crate) lists: WaitLists,
    pub(crate) offers: Offers,
    /// The lists of the woken messages that reserve capacity, by lane and slot.
    reserved: BTreeMap<(u32, Slot), u32>,
    /// The same for the other woken messages.
    unreserved: BTreeMap<(u32, Slot), u32>,
    /// Buckets with a list that can go on, although their capacity has not changed.
    pub(in crate::leader::queue) to_wake: BTreeSet<BucketRef>,
    /// The throttled messages that the scheduler has met in a row.
    pub(crate) skipped: usize,
    /// Lanes that are blocked while their throttled messages move to wait lists; may be stale.
    pub(crate) sorting: VecDeque<u32>,
    /// Whether the lists or the sorter wait for a background read.
    pub(in crate::leader::queue) is_fetching: bool,
    /// Whether the queue is in the agenda for its wait lists.
    pub(in crate::leader::queue) is_scheduled: bool,
    /// Messages waiting individually.
    pub(in crate::leader::queue) in_wait_lists: u64,
    /// Number of buckets that block the whole queue.
    pub(in crate::leader::queue) closed: u32,
    /// The last job that has had to wait because it costs more than a limit.
    pub(crate) above_limit: Option<Box<AboveLimitWait>>,
    /// A bucket whose capacity the queue has left unused for lack of a free worker; may be stale.
    pub(crate) lapsed: Option<BucketRef>,
    /// Lanes waiting for bucket memory, with their retry times.
    pub(crate) held: VecDeque<(Millis, u32)>,
}

#[derive(Debug)]
pub(crate) struct AboveLimitWait {
    pub(crate) job: AboveLimitJob,
    pub(crate) slot: Slot,
    /// The job may be in a page until then.
    pub(crate) until: Millis,
}

/// A throttle on this queue.
#[derive(Debug)]
struct Active {
    throttle: u32,
    scope: Scope,
    /// Subscribers of this queue that declare the throttle; 0 = it no longer applies.
    subscribers: u32,
}

impl ShrinkIfSparse for Throttled {
    fn shrink_if_sparse(&mut self) {
        self.sorting.shrink_if_sparse();
        self.held.shrink_if_sparse();
        self.offers.jobs.shrink_if_sparse();
    }
}

impl Throttled {
    /// Whether a throttle blocks the whole queue.
    pub(crate) const fn is_closed(&self) -> bool {
        self.closed > 0
    }

    pub(crate) const fn in_wait_lists(&self) -> u64 {
        self.in_wait_lists
    }

    /// Whether the wait lists have work, but the queue is not in the agenda.
    pub(crate) fn must_be_scheduled(&self) -> bool {
        self.has_work() && !self.is_scheduled
    }

    pub(crate) const fn set_scheduled(&mut self, is_scheduled: bool) {
        self.is_scheduled = is_scheduled;
    }

    pub(crate) const fn is_fetching(&self) -> bool {
        self.is_fetching
    }

    pub(crate) const fn set_fetching(&mut self, is_fetching: bool) {
        self.is_fetching = is_fetching;
    }

    pub(crate) fn pop_to_wake(&mut self) -> Option<BucketRef> {
        self.to_wake.pop_first()
    }

    pub(crate) fn applying(&self) -> impl Iterator<Item = (u32, Scope)> {
        let applying = self.active.iter().filter(|it| it.subscribers > 0);
        applying.map(|it| (it.throttle, it.scope))
    }

    /// The buckets and priorities that have a wait; those of one bucket are consecutive.
    pub(crate) fn waits(&self) -> impl Iterator<Item = (BucketRef, u8)> {
        self.waits.keys().copied()
    }

    /// The lanes that wait for a bucket, and some that no longer do.
    pub(crate) fn blocked_lanes(&self) -> impl Iterator<Item = u32> {
        self.waits.values().flat_map(|it| it.lanes.iter().copied())
    }

    /// Number of messages waiting for a bucket at a priority.
    pub(crate) fn waiting_for(&self, lanes: &Lanes, hold: BucketRef, priority: u8) -> u64 {
        let Some(wait) = self.wait(hold, priority) else {
            return 0;
        };
        if wait.closed {
            return lanes.ready();
        }
        let blocked = wait.lanes.iter().map(|lane| lanes.blocked_in(*lane));
        wait.in_wait_lists + blocked.sum::<u64>()
    }

    /// Whether anything waits for a bucket, or has been woken by it. The queue then has a ticket.
    pub(crate) fn waits_for(&self, hold: BucketRef) -> bool {
        self.priorities(hold).next().is_some()
    }

    /// Whether only a waiting ticket can release the queue, a lane or a list of another bucket.
    pub(crate) fn is_blocked_by(&self, hold: BucketRef, priority: u8) -> bool {
        let wait = self.wait(hold, priority);
        wait.is_some_and(|it| it.closed || !it.lanes.is_empty() || !it.suspended.is_empty())
    }

    pub(crate) fn has_reserved(&self, hold: BucketRef) -> bool {
        self.waits_of(hold).any(|(_, it)| it.reserved > 0)
    }

    pub(crate) fn priorities(&self, hold: BucketRef) -> impl DoubleEndedIterator<Item = u8> {
        self.waits_of(hold).map(|it| it.0)
    }

    fn waits_of(&self, hold: BucketRef) -> impl DoubleEndedIterator<Item = (u8, &Wait)> {
        let waits = self.waits.range((hold, 0)..=(hold, u8::MAX));
        waits.map(|(key, wait)| (key.1, wait))
    }

    fn first_wait_of(&self, throttle: u32) -> Option<(BucketRef, u8)> {
        let bucket = 0;
        let (first, _) = (self.waits.range((BucketRef { throttle, bucket }, 0)..)).next()?;
        (first.0.throttle == throttle).then_some(*first)
    }

    /// Whether a throttle applies or still has waiting messages.
    pub(crate) const fn is_any(&self) -> bool {
        !self.active.is_empty()
    }

    #[inline]
    pub(crate) fn has_work(&self) -> bool {
        !self.to_wake.is_empty() || self.has_reads() && !self.is_fetching
    }

    /// Whether a lane must be sorted, or the first page of a list loaded.
    #[inline]
    pub(crate) fn has_reads(&self) -> bool {
        !self.sorting.is_empty() || self.lists.wanted().len() > 0
    }

    pub(crate) fn declare(&mut self, throttle: u32, scope: Scope) {
        let known = self.active.iter_mut().find(|it| it.throttle == throttle);
        if let Some(active) = known {
            active.subscribers += 1;
            // The index of a dropped throttle may have been reused.
            active.scope = scope;
            return;
        }
        self.active.push(Active {
            throttle,
            scope,
            subscribers: 1,
        });
    }

    /// Removes one subscriber's declaration. Returns true if the throttle no longer applies.
    pub(crate) fn withdraw(&mut self, throttle: u32) -> bool {
        let known = self.active.iter_mut().find(|it| it.throttle == throttle);
        let Some(active) = known else { return false };
        active.subscribers -= 1;
        active.subscribers == 0
    }

    fn wait(&self, hold: BucketRef, priority: u8) -> Option<&Wait> {
        self.waits.get(&(hold, priority))
    }

    /// Finds or adds a wait. `None` if its throttle is gone.
    fn wait_mut(&mut self, hold: BucketRef, priority: u8) -> Option<&mut Wait> {
        let is_active = self.active.iter().any(|it| it.throttle == hold.throttle);
        is_active.then(|| self.waits.entry((hold, priority)).or_default())
    }

    /// Whether the messages that wait for the bucket at a priority need all of `room`.
    pub(crate) fn is_needed(&self, hold: BucketRef, priority: u8, room: u64) -> bool {
        let wait = self.wait(hold, priority);
        wait.is_some_and(|it| it.in_wait_lists.saturating_add(it.reserved) >= room)
    }

    pub(crate) fn bucket_of_list(&self, list: u32) -> Option<u32> {
        Some(self.lists.get(list)?.key.bucket)
    }

    /// Whether a message of the lane before `position` waits for the bucket.
    pub(crate) fn has_earlier(&self, hold: BucketRef, lane: u32, position: u64) -> bool {
        let list = self.lists.find(ListKey::of(hold, lane));
        list.and_then(|it| self.lists.first(it))
            .is_some_and(|(first, _)| first < position)
    }

    /// Whether a list of a higher priority takes turns at the bucket.
    pub(crate) fn is_outranked(&self, hold: BucketRef, priority: u8) -> bool {
        (self.waits_of(hold)).any(|(other, wait)| other > priority && wait.current != NIL)
    }

    /// A bucket of a withdrawn throttle that still has a list for the lane.
    pub(crate) fn withdrawn_bucket(&self, lane: u32) -> Option<BucketRef> {
        self.withdrawn()
            .find_map(|throttle| Some(self.lists.lists_of(throttle, lane).next()?.0.hold()))
    }

    pub(crate) fn withdrawn(&self) -> impl Iterator<Item = u32> {
        self.active
            .iter()
            .filter(|it| it.subscribers == 0)
            .map(|it| it.throttle)
    }

    /// The list of a message that was woken and not yet picked.
    pub(crate) fn woken_from(&self, lane: u32, slot: Slot) -> Option<u32> {
        let key = &(lane, slot);
        self.reserved
            .get(key)
            .or_else(|| self.unreserved.get(key))
            .copied()
    }

    pub(crate) fn is_woken(&self, lane: u32, slot: Slot) -> bool {
        self.woken_from(lane, slot).is_some()
    }

    fn woken(&self) -> usize {
        self.reserved.len() + self.unreserved.len()
    }

    pub(crate) fn has_woken(&self) -> bool {
        self.woken() > 0
    }

    /// Tracks a message that is about to return from `list` to its lane.
    fn add_woken(&mut self, list: u32, slot: Slot, reserves: bool) {
        let wait_list = self.lists.at_mut(list);
        let key = (wait_list.key.lane, slot);
        wait_list.woken += 1;
        if reserves {
            self.reserved.insert(key, list);
            self.change_wait(list, |wait| wait.reserved += 1);
        } else {
            wait_list.unreserved += 1;
            self.unreserved.insert(key, list);
        }
    }

    /// Untracks a woken message that left its lane and returns its bucket, which may wake another.
    pub(crate) fn unwake(&mut self, lane: u32, slot: Slot) -> Option<BucketRef> {
        let list = self.woken_from(lane, slot)?;
        let wait_list = self.lists.at_mut(list);
        let hold = wait_list.key.hold();
        wait_list.woken -= 1;
        if self.unreserved.remove(&(lane, slot)).is_some() {
            wait_list.unreserved -= 1;
        } else {
            self.reserved.remove(&(lane, slot));
            self.change_wait(list, |wait| wait.reserved -= 1);
        }
        self.resume(list);
        self.lists.close_if_unused(list);
        Some(hold)
    }

    /// Ends a reservation of a lane that is being blocked, and returns its bucket.
    pub(crate) fn unreserve_next(&mut self, lane: u32) -> Option<BucketRef> {
        let (&key, &list) = self.reserved.range((lane, 0)..=(lane, NIL)).next()?;
        self.reserved.remove(&key);
        self.unreserved.insert(key, list);
        self.change_wait(list, |wait| wait.reserved -= 1);
        let wait_list = self.lists.at_mut(list);
        wait_list.unreserved += 1;
        Some(wait_list.key.hold())
    }

    /// Blocks the whole queue on a bucket.
    pub(crate) fn close(&mut self, hold: BucketRef) {
        let wait = self.wait_mut(hold, 0);
        let is_new = wait.is_some_and(|it| !core::mem::replace(&mut it.closed, true));
        self.closed += u32::from(is_new);
    }

    /// Drops some waits of a deleted queue. Returns true when done.
    pub(crate) fn forget_some(&mut self, budget: usize) -> bool {
        (0..budget.min(self.waits.len())).for_each(|_| _ = self.waits.pop_last());
        self.active.retain(|_| !self.waits.is_empty());
        self.active.is_empty()
    }

    pub(super) fn is_unused(&self) -> bool {
        !self.is_any() && self.closed == 0 && self.held.is_empty() && !self.has_woken()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.lists.memory_bytes()
            + self.waits.len() * (size_of::<((BucketRef, u8), Wait)>() + 8)
            + self.woken() * (size_of::<((u32, Slot), u32)>() + 8)
            + self.offers.jobs.len() * size_of::<(Slot, MessageId)>()
            + self.held.len() * size_of::<(Millis, u32)>()
    }

    /// Changes the wait that a list belongs to, unless the list is detached.
    fn change_wait(&mut self, list: u32, change: impl FnOnce(&mut Wait)) {
        let wait_list = self.lists.at(list);
        let (hold, priority) = (wait_list.key.hold(), wait_list.priority);
        if let Some(wait) = self.wait_mut(hold, priority) {
            change(wait);
            if wait.is_empty() {
                self.waits.remove(&(hold, priority));
            }
        }
    }

    /// Counts a new message of a list. A list that it may let go on joins the end of the round.
    pub(super) fn count_added(&mut self, list: u32, signature: Option<u64>) {
        let wait_list = self.lists.at_mut(list);
        let joins = wait_list.len == 0 || wait_list.signature != signature;
        wait_list.signature =
            signature.filter(|_| wait_list.len == 0 || wait_list.signature == signature);
        wait_list.len += 1;
        let joins = joins && wait_list.next == NIL;
        self.in_wait_lists += 1;
        self.change_wait(list, |wait| wait.in_wait_lists += 1);
        if joins {
            self.link(list);
        }
    }

    /// Takes a message in memory from anywhere in its list.
    pub(super) fn take(&mut self, at: ListPosition) {
        self.lists.remove(at);
        let wait_list = self.lists.at_mut(at.list);
        wait_list.len -= 1;
        if wait_list.len == 0 {
            wait_list.deficit = 0;
            self.suspend(at.list);
        }
        self.in_wait_lists -= 1;
        self.change_wait(at.list, |wait| wait.in_wait_lists -= 1);
        self.lists.want_first(at.list);
        self.lists.close_if_unused(at.list);
    }

    /// A message with this signature has found the bucket `full`. If all the messages of its former
    /// list need the same buckets, they stay there instead of following it one by one.
    pub(crate) fn suspend_for(&mut self, list: u32, full: BucketRef, signature: u64) {
        if let Some(wait_list) = self.lists.get(list)
            && wait_list.signature == Some(signature)
            && wait_list.key.hold() != full
            && let Some(wait) = self.wait_mut(full, wait_list.priority)
        {
            if wait.suspended.last() != Some(&list) {
                wait.suspended.push(list);
            }
            self.suspend(list);
        }
    }

    /// Takes a list off its bucket's ring.
    fn suspend(&mut self, list: u32) {
        let wait_list = self.lists.at_mut(list);
        let (prev, next) = (wait_list.prev, wait_list.next);
        if next == NIL {
            return;
        }
        self.lists.at_mut(prev).next = next;
        self.lists.at_mut(next).prev = prev;
        let wait_list = self.lists.at_mut(list);
        (wait_list.prev, wait_list.next) = (NIL, NIL);
        self.change_wait(list, |wait| {
            if wait.current == list {
                wait.current = if next == list { NIL } else { next };
            }
        });
    }

    /// Gives a suspended list the turn that it has missed.
    fn resume(&mut self, list: u32) {
        if self
            .lists
            .get(list)
            .is_some_and(|it| it.len > 0 && it.next == NIL)
        {
            self.link(list);
            self.change_wait(list, |wait| wait.current = list);
        }
    }

    fn wake_again(&mut self, list: u32) {
        self.to_wake
            .extend(self.lists.get(list).map(|it| it.key.hold()));
    }

    fn link(&mut self, list: u32) {
        let mut next = list;
        self.change_wait(list, |wait| match wait.current {
            NIL => wait.current = list,
            current => next = current,
        });
        let prev = if next == list {
            list
        } else {
            self.lists.at(next).prev
        };
        let wait_list = self.lists.at_mut(list);
        (wait_list.prev, wait_list.next) = (prev, next);
        self.lists.at_mut(prev).next = list;
        self.lists.at_mut(next).prev = list;
    }
}
