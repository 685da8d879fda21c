//! Scheduling rings: circular lists of lanes, one per priority and size class.

use tanda_model::FrameLimit;

use super::Lanes;
use super::long_lane::Fifo;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, NIL, Slot};

/// The lanes of one priority and size class that have ready messages.
#[derive(Debug)]
pub(crate) struct Ring {
    pub(in crate::leader::queue) priority: u8,
    pub(in crate::leader::queue) size_class: u8,
    /// The lane whose turn it is; `NIL` = empty.
    pub(in crate::leader::queue) current: u32,
    pub(in crate::leader::queue) lanes: u32,
    /// Completed rounds; among rings of one priority, the lowest goes next. Counted only while size
    /// classes exist.
    rounds: u64,
    /// Turns left in this round.
    left: u32,
}

impl Lanes {
    /// Adds a lane at the end of the round, so it waits at most one turn of every other lane.
    pub(super) fn join_ring(&mut self, lane: u32) {
        if let Some(changes) = &mut self.changes {
            changes.moved.push(lane);
        }
        let state = self.at(lane);
        let (priority, size_class) = (state.priority, state.size_class);
        let index = match self.find_ring(priority, size_class) {
            Ok(index) => index,
            Err(index) => {
                let ring = Ring {
                    priority,
                    size_class,
                    current: NIL,
                    lanes: 0,
                    rounds: self.newest_round(priority),
                    left: 0,
                };
                self.rings.insert(index, ring);
                index
            }
        };
        let Some(ring) = self.rings.get_mut(index) else {
            return;
        };
        ring.lanes += 1;
        self.on_rings += 1;
        let current = ring.current;
        if current == NIL {
            ring.current = lane;
            let state = self.at_mut(lane);
            (state.prev, state.next) = (lane, lane);
            return;
        }
        let last = self.at(current).prev;
        let state = self.at_mut(lane);
        (state.prev, state.next) = (last, current);
        self.at_mut(last).next = lane;
        self.at_mut(current).prev = lane;
    }

    /// Removes a lane with no ready messages in memory from its ring.
    pub(super) fn leave_ring(&mut self, ring: usize, lane: u32) {
        self.at_mut(lane).front = Fifo::EMPTY;
        self.unlink(ring, lane);
    }

    /// Unlinks a lane and resets its deficit.
    pub(in crate::leader::queue) fn unlink(&mut self, ring: usize, lane: u32) {
        if let Some(changes) = &mut self.changes {
            changes.moved.push(lane);
        }
        let state = self.at_mut(lane);
        state.deficit = 0;
        let (prev, next) = (state.prev, state.next);
        (state.prev, state.next) = (NIL, NIL);
        self.on_rings -= 1;
        let index = ring;
        let Some(ring) = self.rings.get_mut(index) else {
            return;
        };
        ring.lanes -= 1;
        if ring.lanes == 0 {
            ring.current = NIL;
            // Keep the default rings: priorities are few and recur.
            if ring.size_class != 0 {
                self.rings.remove(index);
            }
            return;
        }
        if ring.current == lane {
            ring.current = next;
        }
        self.at_mut(prev).next = next;
        self.at_mut(next).prev = prev;
    }

    /// The next lane for a consumer with this frame limit.
    pub(crate) fn turn_lane(&self, queue: &QueueState, limit: FrameLimit) -> Option<u32> {
        self.turn(queue, limit).map(|(_, lane)| lane)
    }

    /// Whether any lane can serve a consumer with this frame limit.
    pub(crate) fn has_turn(&self, limit: FrameLimit) -> bool {
        if self.size_classes.is_empty() {
            return self.on_rings > 0;
        }
        self.rings.iter().any(|ring| self.may_turn(ring, limit))
    }

    fn may_turn(&self, ring: &Ring, limit: FrameLimit) -> bool {
        ring.lanes > 0 && self.size_classes.fits(ring.size_class, limit)
    }

    /// The next ring and lane for a consumer with this frame limit.
    pub(in crate::leader::queue) fn turn(
        &self,
        queue: &QueueState,
        limit: FrameLimit,
    ) -> Option<(usize, u32)> {
        let is_open = |at: &usize| (self.rings.get(*at)).is_some_and(|it| self.may_turn(it, limit));
        let ring = if let Some(ring) = self.chosen_ring.filter(is_open) {
            ring
        } else if self.size_classes.is_empty() {
            self.rings.iter().position(|ring| ring.lanes > 0)?
        } else {
            self.ring_for(queue, limit)?
        };
        Some((ring, self.rings.get(ring)?.current))
    }

    /// Makes a lane the next, whatever its priority is.
    pub(in crate::leader::queue) fn give_turn_to(&mut self, lane: u32) {
        self.chosen_ring = self.ring_of(lane);
        if let Some(ring) = self.chosen_ring.and_then(|it| self.rings.get_mut(it)) {
            ring.current = lane;
        }
    }

    pub(in crate::leader::queue) const fn has_size_classes(&self) -> bool {
        !self.size_classes.is_empty()
    }

    /// The size classes that a consumer with this frame limit can take.
    pub(in crate::leader::queue) fn size_classes_for(
        &self,
        limit: FrameLimit,
    ) -> impl Iterator<Item = u8> {
        let all = self.size_classes.iter().map(|(size_class, _)| size_class);
        core::iter::once(0).chain(all.filter(move |it| self.size_classes.fits(*it, limit)))
    }

    /// Chooses among the highest-priority rings that fit `limit`. They alternate by rounds, so that
    /// every lane gets equally many turns. If they all hold the same single fairness key, position
    /// order decides.
    fn ring_for(&self, queue: &QueueState, limit: FrameLimit) -> Option<usize> {
        let may_turn = |ring: &&Ring| self.may_turn(ring, limit);
        let priority = self.rings.iter().find(may_turn)?.priority;
        let rings = || {
            let all = self.rings.iter().enumerate();
            all.filter(|(_, ring)| ring.priority == priority && may_turn(ring))
        };
        let key = |ring: &Ring| &queue.keys.at(ring.current).name;
        let (_, first) = rings().next()?;
        let is_one_key = rings().all(|(_, ring)| ring.lanes == 1 && key(ring) == key(first));
        let next = if is_one_key {
            rings().min_by_key(|(_, ring)| self.first(&queue.entries, ring.current))
        } else {
            // A ring that was long unservable catches up by one round at most.
            let least = rings()
                .map(|(_, ring)| ring.rounds)
                .max()?
                .saturating_sub(1);
            rings().min_by_key(|(_, ring)| ring.rounds.max(least))
        };
        next.map(|(index, _)| index)
    }

    /// Counts a finished turn if a priority may have several rings.
    pub(super) fn end_turn(&mut self, ring: usize) {
        if self.size_classes.is_empty() {
            return;
        }
        let Some(priority) = self.rings.get(ring).map(|ring| ring.priority) else {
            return;
        };
        let newest = self.newest_round(priority);
        if let Some(ring) = self.rings.get_mut(ring) {
            ring.left = ring.left.min(ring.lanes).saturating_sub(1);
            if ring.left == 0 {
                ring.rounds = ring.rounds.max(newest.saturating_sub(1)) + 1;
                ring.left = ring.lanes;
            }
        }
    }

    fn newest_round(&self, priority: u8) -> u64 {
        let rings = self.rings.iter().filter(|ring| ring.priority == priority);
        rings.map(|ring| ring.rounds).max().unwrap_or(0)
    }

    /// Counts messages in any state that exceed all `limits`, and returns the first ready one if it
    /// is in memory.
    pub(crate) fn oversized(
        &self,
        entries: &Entries,
        limits: &[FrameLimit],
    ) -> (u64, Option<Slot>) {
        let exceeds_all = |size_class: u8| {
            limits
                .iter()
                .all(|it| !self.size_classes.fits(size_class, *it))
        };
        let all = self
            .size_classes
            .iter()
            .filter(|(size_class, _)| exceeds_all(*size_class));
        let messages = all.map(|(_, messages)| messages).sum();
        let rings = self.rings.iter().filter(|it| it.lanes > 0);
        let first = rings
            .filter(|it| exceeds_all(it.size_class))
            .filter_map(|it| self.first(entries, it.current))
            .min();
        (messages, first.and_then(|first| first.slot))
    }

    /// Whether a lane's messages fit any of `limits`.
    pub(crate) fn fits_any(&self, lane: u32, limits: &[FrameLimit]) -> bool {
        let size_class = self.at(lane).size_class;
        limits
            .iter()
            .any(|it| self.size_classes.fits(size_class, *it))
    }

    /// Whether a lane's messages are oversized for some consumers.
    pub(crate) fn has_size_class(&self, lane: u32) -> bool {
        self.at(lane).size_class != 0
    }

    /// Takes a lane off its ring until it is unblocked.
    pub(crate) fn block(&mut self, lane: u32) {
        let state = self.at(lane);
        let (on_ring, ready) = (state.is_on_ring(), state.ready);
        if state.blocked {
            return;
        }
        if on_ring && let Some(ring) = self.ring_of(lane) {
            self.unlink(ring, lane);
        }
        self.at_mut(lane).blocked = true;
        self.set_held_back(lane);
        self.blocked_ready += u64::from(ready);
    }

    /// Reschedules a lane if a throttle blocks it.
    pub(crate) fn unblock(&mut self, lane: u32) {
        let Some(state) = self.lanes.get_mut(lane).filter(|it| it.blocked && !it.held) else {
            return;
        };
        state.blocked = false;
        self.blocked_ready -= u64::from(state.ready);
        if state.ready > 0 && !state.stalled {
            self.join_ring(lane);
        }
    }

    /// Blocks a lane that is on its ring until [`Self::end_hold`].
    pub(in crate::leader::queue) fn hold(&mut self, lane: u32) {
        self.block(lane);
        self.at_mut(lane).held = true;
        self.held_ready += u64::from(self.at(lane).ready);
    }

    pub(in crate::leader::queue) fn end_hold(&mut self, lane: u32) {
        if let Some(state) = self.lanes.get_mut(lane).filter(|it| it.held) {
            state.held = false;
            self.held_ready -= u64::from(state.ready);
            self.unblock(lane);
        }
    }

    /// Blocked lanes with their ready counts.
    pub(crate) fn blocked(&self) -> impl Iterator<Item = (u32, u32)> {
        let lanes = self.lanes.iter().filter(|(_, it)| it.blocked);
        lanes.map(|(lane, it)| (lane, it.ready))
    }

    /// A lane's ready count if it is blocked, otherwise 0.
    pub(crate) fn blocked_in(&self, lane: u32) -> u64 {
        let lane = self.lane(lane).filter(|it| it.blocked && !it.held);
        lane.map_or(0, |it| u64::from(it.ready))
    }

    /// The lanes on all rings.
    pub(crate) fn on_rings(&self) -> impl Iterator<Item = u32> {
        self.rings.iter().flat_map(|ring| {
            let next = |lane: &u32| self.lane(*lane).map(|it| it.next);
            core::iter::successors(Some(ring.current), next).take(ring.lanes as usize)
        })
    }

    /// The lane whose turn is next on each ring.
    pub(crate) fn ring_fronts(&self) -> impl Iterator<Item = u32> {
        let rings = self.rings.iter().filter(|ring| ring.lanes > 0);
        rings.map(|ring| ring.current)
    }

    /// A lane's ready count, unless its key's pause, limit or cooldown holds it.
    pub(crate) fn unheld_ready(&self, lane: u32) -> u64 {
        let lane = self.lane(lane).filter(|it| !it.held);
        lane.map_or(0, |it| u64::from(it.ready))
    }

    pub(crate) fn has_ready_in(&self, lane: u32) -> bool {
        self.lane(lane).is_some_and(|it| it.ready > 0)
    }

    /// The index of a lane's ring, if it exists.
    pub(super) fn ring_of(&self, lane: u32) -> Option<usize> {
        let state = self.at(lane);
        self.find_ring(state.priority, state.size_class).ok()
    }

    /// Binary-searches for a ring.
    fn find_ring(&self, priority: u8, size_class: u8) -> Result<usize, usize> {
        let location = |ring: &Ring| {
            let by_priority = priority.cmp(&ring.priority);
            by_priority.then(ring.size_class.cmp(&size_class))
        };
        self.rings.binary_search_by(location)
    }
}
