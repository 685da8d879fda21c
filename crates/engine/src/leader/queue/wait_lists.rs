//! Blocks and wakes the messages, lanes and queues that wait for throttles.

use super::Queue;
use super::expiry::ExpiryLocation;
use super::throttled::BucketRef;
use crate::Millis;
use crate::state::queue::entries::{Location, NIL, Slot};

/// Progress of a scan of the wait lists.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WaitListCursor {
    from: (u32, u32),
}

/// The result of waking.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Woken {
    /// Messages returned to their lanes.
    pub(crate) moved: u64,
    /// Whether more could be woken.
    pub(crate) more: bool,
}

impl Queue {
    /// Adds a message, already out of its lane, to a bucket's wait list. Returns true if
    /// the queue must register with the bucket.
    pub(crate) fn add_to_wait_list(&mut self, hold: BucketRef, slot: Slot) -> bool {
        self.state.entries.set_location(slot, Location::Throttled);
        self.state.entries.set_next(slot, NIL);
        let entry = self.state.entries.at(slot);
        let (lane, position) = (entry.lane, entry.position);
        let priority = self.keys.priority(lane);
        let wait_list = self.throttled.wait_list_of(hold, lane, priority);
        let expires = self.expires_at(slot).is_some();
        self.list_expiry(slot, ExpiryLocation::InWaitList(hold));
        let it = self.throttled.wait_list_mut(wait_list);
        if !expires && (it.fifo.head == NIL || position > it.fifo.tail_position) {
            it.fifo.push(&mut self.state.entries, slot, position);
        } else {
            it.returned.insert(position, slot);
        }
        self.throttled.in_wait_lists += 1;
        if let Some(wait) = self.throttled.wait_mut(hold, priority) {
            wait.in_wait_lists += 1;
        }
        self.throttled.list(hold, priority)
    }

    /// Blocks a lane on a bucket. Returns true if the queue must register with the bucket.
    pub(crate) fn block_lane(&mut self, hold: BucketRef, lane: u32) -> bool {
        self.lanes.block(lane);
        let priority = self.keys.priority(lane);
        if let Some(wait) = self.throttled.wait_mut(hold, priority)
            && !wait.lanes.contains(&lane)
        {
            wait.lanes.push(lane);
        }
        self.throttled.list(hold, priority)
    }

    /// Handles a bucket regaining capacity. Unblocks the waiting lanes and queue, and
    /// returns waiting messages to their lanes until `room` are woken.
    pub(crate) fn wake(&mut self, hold: BucketRef, priority: u8, room: u64) -> Woken {
        let Some(wait) = self.throttled.wait_mut(hold, priority) else {
            return Woken::default();
        };
        let opens = core::mem::take(&mut wait.closed);
        let lanes = core::mem::take(&mut wait.lanes);
        let most = room.saturating_sub(wait.woken).min(wait.in_wait_lists);
        self.throttled.closed -= u32::from(opens);
        for lane in lanes {
            self.lanes.unblock(lane);
        }
        let (mut woken, mut moved) = (0, 0);
        while woken < most
            && moved < room
            && let Some(slot) = self.next_waiting(hold, priority)
        {
            moved += 1;
            let lane = self.entries.at(slot).lane;
            // Messages in a blocked or oversized lane do not use up capacity that others could
            // take.
            if !self.lanes.at(lane).blocked && !self.lanes.has_size_class(lane) {
                woken += 1;
                self.throttled.woken.insert((lane, slot), hold);
                if let Some(wait) = self.throttled.wait_mut(hold, priority) {
                    wait.woken += 1;
                }
            }
            self.rejoin_lane(slot);
        }
        Woken {
            moved,
            more: woken < most && moved == room,
        }
    }

    /// Makes a message taken from a wait list ready again.
    pub(crate) fn rejoin_lane(&mut self, slot: Slot) {
        self.state.entries.set_location(slot, Location::Ready);
        self.state.entries.set_next(slot, NIL);
        self.lanes.push_returned(&self.state.entries, slot);
        self.list_ready(slot);
    }

    /// Takes the next waiting message, by turn and position.
    fn next_waiting(&mut self, hold: BucketRef, priority: u8) -> Option<Slot> {
        let wait_list = self.throttled.wait(hold, priority)?.current;
        if wait_list == NIL {
            return None;
        }
        let quantum = self.lanes.quantum();
        let it = self.throttled.wait_list_mut(wait_list);
        let weight = self.state.weight_of(it.lane).max(1);
        if it.deficit <= 0 {
            it.deficit = i64::from(weight).saturating_mul(quantum);
        }
        it.deficit -= 1;
        let (turn_over, next) = (it.deficit <= 0, it.next);
        let slot = self.pop_wait_list(hold, priority, wait_list);
        if turn_over
            && let Some(wait) = self.throttled.wait_mut(hold, priority)
            && wait.current == wait_list
        {
            wait.current = next;
        }
        slot
    }

    /// Takes the first message of a wait list.
    fn pop_wait_list(&mut self, hold: BucketRef, priority: u8, wait_list: u32) -> Option<Slot> {
        let it = self.throttled.wait_list_mut(wait_list);
        let head = it.fifo.head;
        let first = it.returned.first_key_value();
        let returned = first.filter(|(position, _)| {
            head == NIL || **position < self.state.entries.at(head).position
        });
        let slot = if let Some((position, slot)) = returned.map(|(a, b)| (*a, *b)) {
            it.returned.remove(&position);
            slot
        } else if head == NIL {
            return None;
        } else {
            it.fifo.head = self.state.entries.at(head).next;
            head
        };
        self.on_left_wait_list(hold, priority, wait_list);
        Some(slot)
    }

    /// Uncounts a message taken from a wait list, and removes the list if it is empty.
    fn on_left_wait_list(&mut self, hold: BucketRef, priority: u8, wait_list: u32) {
        let it = self.throttled.wait_list(wait_list);
        let is_empty = it.fifo.head == NIL && it.returned.is_empty();
        self.throttled.in_wait_lists -= 1;
        if let Some(wait) = self.throttled.wait_mut(hold, priority) {
            wait.in_wait_lists -= 1;
        }
        if is_empty {
            self.throttled.remove_wait_list(hold, priority, wait_list);
        }
    }

    /// Takes an expiring message from anywhere in its wait list.
    pub(super) fn take_from_wait_list(&mut self, hold: BucketRef, slot: Slot) -> bool {
        let entry = self.entries.at(slot);
        let (lane, position) = (entry.lane, entry.position);
        let wait_list = self.throttled.by_lane.get(&(hold.bucket, lane)).copied();
        let Some(wait_list) = wait_list else {
            return false;
        };
        let found = self
            .throttled
            .wait_list_mut(wait_list)
            .returned
            .remove(&position);
        if found.is_some() {
            self.on_left_wait_list(hold, self.keys.priority(lane), wait_list);
        }
        found.is_some()
    }

    /// Takes any waiting message with a position below `limit`, visiting each wait list
    /// once within the budget.
    pub(crate) fn take_from_wait_lists(
        &mut self,
        cursor: &mut WaitListCursor,
        limit: u64,
        visits: &mut u32,
    ) -> Option<Slot> {
        while *visits > 0 {
            *visits -= 1;
            let next = self.throttled.by_lane.range(cursor.from..).next();
            let ((bucket, lane), wait_list) = next.map(|(key, wait_list)| (*key, *wait_list))?;
            let it = self.throttled.wait_list(wait_list);
            let hold = BucketRef {
                throttle: it.throttle,
                bucket,
            };
            let returned = it.returned.first_key_value().map(|(position, _)| *position);
            let head = (it.fifo.head != NIL).then(|| self.entries.at(it.fifo.head).position);
            if [returned, head].into_iter().flatten().any(|it| it < limit) {
                return self.pop_wait_list(hold, self.keys.priority(lane), wait_list);
            }
            cursor.from = (bucket, lane.saturating_add(1));
        }
        None
    }

    /// Releases at most `budget` messages waiting for throttles that no longer apply.
    /// Buckets to deregister from are added to `out`. Returns true when done.
    pub(crate) fn drain_throttled(&mut self, budget: u64, out: &mut Vec<(u32, u8)>) -> bool {
        let mut left = budget;
        while let Some(at) = self
            .throttled
            .active
            .iter()
            .position(|it| it.subscribers == 0)
        {
            let Some(it) = self.throttled.active.get_mut(at) else {
                break;
            };
            let throttle = it.throttle;
            let Some((bucket, priority)) = it.waits.keys().next().copied() else {
                self.throttled.active.remove(at);
                continue;
            };
            let hold = BucketRef { throttle, bucket };
            if left == 0 {
                return false;
            }
            left -= 1;
            let before = self.throttled.in_wait_lists;
            let parked = self
                .throttled
                .wait(hold, priority)
                .map_or(0, |it| it.in_wait_lists);
            while left > 0
                && let Some(slot) = self.next_waiting(hold, priority)
            {
                self.rejoin_lane(slot);
                left -= 1;
            }
            if before - self.throttled.in_wait_lists < parked {
                return false;
            }
            self.wake(hold, priority, 0);
            let it = self.throttled.active.get_mut(at);
            let wait = it.and_then(|it| it.waits.remove(&(bucket, priority)));
            if wait.is_some_and(|it| it.listed) {
                out.push((bucket, priority));
            }
        }
        let throttled = &mut *self.throttled;
        throttled.woken.retain(|_, hold| {
            let mut active = throttled.active.iter();
            active.any(|it| it.throttle == hold.throttle)
        });
        true
    }

    /// Number of messages waiting for a bucket at a priority.
    pub(crate) fn waiting_for(&self, hold: BucketRef, priority: u8) -> u64 {
        let Some(wait) = self.throttled.wait(hold, priority) else {
            return 0;
        };
        if wait.closed {
            return self.lanes.ready();
        }
        let lanes = wait.lanes.iter().map(|lane| self.lanes.blocked_in(*lane));
        wait.in_wait_lists + lanes.sum::<u64>()
    }

    /// The first messages of the wait lists: up to two of each, of which one is its oldest.
    pub(crate) fn wait_list_heads(&self) -> impl Iterator<Item = Slot> {
        self.throttled.by_lane.values().flat_map(|wait_list| {
            let it = self.throttled.wait_list(*wait_list);
            let head = Some(it.fifo.head).filter(|head| *head != NIL);
            head.into_iter().chain(it.returned.values().next().copied())
        })
    }

    /// Unblocks lanes that were waiting for bucket memory.
    pub(crate) fn end_holds(&mut self, now: Millis) {
        while let Some((_, lane)) = self.throttled.held.pop_front_if(|(at, _)| *at <= now) {
            self.lanes.unblock(lane);
        }
    }

    pub(crate) fn assert_throttled(&self) {
        let it = &self.throttled;
        let name = &self.identity().name;
        let slots = self.entries.live_slots(0, self.entries.slots());
        let parked = slots.filter(|slot| self.entries.at(*slot).location == Location::Throttled);
        assert_eq!(
            parked.count() as u64,
            it.in_wait_lists,
            "{name}: parked messages"
        );
        let waits = || it.active.iter().flat_map(|it| it.waits.values());
        let sum = waits().map(|it| it.in_wait_lists).sum::<u64>();
        assert_eq!(
            sum, it.in_wait_lists,
            "{name}: messages that wait for buckets"
        );
        let closed = waits().filter(|it| it.closed).count();
        assert_eq!(
            closed, it.closed as usize,
            "{name}: buckets that block the queue"
        );
        let wait_lists = waits().map(|it| it.wait_lists as usize).sum::<usize>();
        assert_eq!(wait_lists, it.by_lane.len(), "{name}: lines");
        for wait in waits() {
            assert!(
                wait.listed || !wait.waits(),
                "{name}: a waiter is not registered with its bucket"
            );
        }
        let woken = waits().map(|it| it.woken).sum::<u64>();
        let known = it.woken.values().filter(|hold| {
            let mut active = it.active.iter();
            active.any(|it| it.throttle == hold.throttle)
        });
        assert!(woken <= known.count() as u64, "{name}: woken messages");
        for (lane, slot) in it.woken.keys() {
            let entry = self.entries.at(*slot);
            assert_eq!(
                (entry.lane, entry.location),
                (*lane, Location::Ready),
                "{name}: {} is woken",
                entry.id
            );
        }
        for (lane, _) in self.lanes.blocked() {
            let waits = self.lanes.at(lane).held
                || waits().any(|it| it.lanes.contains(&lane))
                || it.held.iter().any(|(_, held)| *held == lane);
            assert!(waits, "{name}: lane {lane} is blocked without a waker");
        }
    }
}
