//! Adds ready messages to lanes and picks the next one by priority, turn and position.

use tanda_model::FrameLimit;

use super::Lanes;
use super::long_lane::Fifo;
use super::oldest::Subset;
use crate::leader::queue::throttled::wait_lists::ListKey;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Flags, NIL, Slot};

/// Progress of [`Lanes::take_before`].
#[derive(Debug, Default)]
pub(crate) struct LaneWalk {
    /// The next lane to visit.
    lane: u32,
    /// Remaining budget of lanes and wait lists to visit.
    pub(crate) visits: u32,
    /// Progress through the throttle wait lists.
    pub(crate) wait_lists: ListKey,
}

/// The result of taking a message from the lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Taken {
    Message(Slot),
    /// The lane's next page must be loaded first.
    InPage(u32),
    Nothing,
}

/// A lane's first message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct First {
    pub(super) position: u64,
    /// `None` while the message is in a page.
    pub(super) slot: Option<Slot>,
}

impl Lanes {
    /// Inserts a message into its lane in position order.
    pub(crate) fn push(&mut self, entries: &mut Entries, slot: Slot) {
        entries.set_next(slot, NIL);
        let entry = entries.at(slot);
        let lane = entry.lane;
        let is_transient = entry.flags.has(Flags::TRANSIENT);
        let hot = self.lane_hot;
        let state = self.at_mut(lane);
        // Transient messages and oversized lanes are never paged, so only one lane per key has
        // pages.
        let stays = is_transient || state.size_class != 0;
        if state.paged_part.is_none() && (stays || state.ready < hot) {
            self.push_front(entries, slot);
        } else {
            self.push_long(entries, slot);
        }
        self.count_ready(entries, lane);
    }

    /// Reinserts a message at an arbitrary position of its lane.
    pub(crate) fn push_returned(&mut self, entries: &Entries, slot: Slot) {
        let entry = entries.at(slot);
        let lane = entry.lane;
        self.insert_returned(slot, entry);
        self.count_ready(entries, lane);
    }

    /// Counts an added message and schedules its lane.
    fn count_ready(&mut self, entries: &Entries, lane: u32) {
        self.ready += 1;
        let state = self.at_mut(lane);
        state.ready += 1;
        let (blocked, held) = (state.blocked, state.held);
        if blocked {
            self.blocked_ready += 1;
            self.held_ready += u64::from(held);
        }
        if !blocked && !self.at(lane).is_on_ring() && self.may_join(entries, lane) {
            self.join_ring(lane);
        }
        self.note_first(entries, lane);
    }

    /// Whether an unscheduled lane can deliver. A stall ends if the first message is in memory.
    fn may_join(&mut self, entries: &Entries, lane: u32) -> bool {
        if self.at(lane).stalled {
            self.at_mut(lane).stalled = self.is_first_paged(entries, lane);
        }
        !self.at(lane).stalled
    }

    /// Adds a message ahead of the pages and back. The caller updates the counts.
    pub(super) fn push_front(&mut self, entries: &mut Entries, slot: Slot) {
        let entry = entries.at(slot);
        let (lane, position) = (entry.lane, entry.position);
        let state = self.at_mut(lane);
        if state.front.head == NIL || position > state.front.tail_position {
            state.front.push(entries, slot, position);
        } else {
            self.insert_returned(slot, entry);
        }
    }

    /// `None` if the lane has no ready message.
    pub(super) fn first(&self, entries: &Entries, lane: u32) -> Option<First> {
        self.first_in_subset(entries, lane, Subset::All)
    }

    /// Like [`Self::first`], for a subset of the lane's messages.
    pub(super) fn first_in_subset(
        &self,
        entries: &Entries,
        lane: u32,
        subset: Subset,
    ) -> Option<First> {
        let state = self.at(lane);
        let first = |position, slot| First { position, slot };
        let back = state.returned.as_ref().and_then(|set| {
            let in_memory = set
                .first_in(subset)
                .map(|(position, slot)| first(position, Some(slot)));
            if in_memory.is_some_and(|first| set.precedes_pages(first.position)) {
                return in_memory;
            }
            let paged = set
                .has_pages()
                .then(|| self.returned.first_paged(lane, subset));
            let paged = paged.flatten().map(|(position, _)| first(position, None));
            in_memory.into_iter().chain(paged).min()
        });
        let front = if state.front.head == NIL {
            let paged_part = state.paged_part.as_ref().filter(|it| it.paged > 0);
            paged_part.map(|it| first(it.first_paged, None))
        } else {
            let head = state.front.head;
            Some(first(entries.at(head).position, Some(head)))
        };
        match (front, back) {
            (Some(front), Some(back)) => Some(front.min(back)),
            (front, back) => front.or(back),
        }
    }

    /// Takes a lane's first message, leaving the lane on its ring.
    fn pop_first(&mut self, entries: &Entries, lane: u32) -> Option<Slot> {
        let state = self.at(lane);
        let slot = if state.returned.is_none() {
            (state.front.head != NIL).then_some(state.front.head)?
        } else {
            self.first(entries, lane)?.slot?
        };
        self.pop_slot(entries, lane, slot).then_some(slot)
    }

    /// Takes a message that is the head of its lane's FIFO or not in the FIFO.
    #[inline]
    fn pop_slot(&mut self, entries: &Entries, lane: u32, slot: Slot) -> bool {
        let state = self.at_mut(lane);
        if state.front.head == slot {
            state.front.head = entries.at(slot).next;
            if state.front.head == NIL && state.paged_part.is_some() {
                self.move_up(lane);
            }
        } else if !self.remove_returned(entries.at(slot)) {
            return false;
        }
        self.count_taken(lane);
        self.note_first(entries, lane);
        true
    }

    /// Picks the next message by priority, turn and position for a consumer with this frame limit.
    pub(crate) fn pick(&mut self, queue: &QueueState, limit: FrameLimit) -> Taken {
        let entries = &queue.entries;
        let Some((ring, lane)) = self.turn(queue, limit) else {
            return Taken::Nothing;
        };
        if self.is_first_paged(entries, lane) {
            return Taken::InPage(lane);
        }
        let (quantum, weight_max) = (self.quantum, self.weight_max);
        let state = self.at_mut(lane);
        if state.deficit <= 0 {
            let weight = queue.weight_of(lane).min(weight_max).max(1);
            state.deficit += i64::from(weight).saturating_mul(quantum);
        }
        state.deficit -= 1;
        let turn_over = state.deficit <= 0;
        let Some(slot) = self.pop_first(entries, lane) else {
            return Taken::Nothing;
        };
        let state = self.at(lane);
        let (next, is_empty) = (state.next, state.ready == 0);
        self.chosen_ring = None;
        if turn_over || is_empty {
            self.end_turn(ring);
        }
        if is_empty {
            self.leave_ring(ring, lane);
        } else if turn_over && let Some(ring) = self.rings.get_mut(ring) {
            ring.current = next;
        }
        Taken::Message(slot)
    }

    fn is_first_paged(&self, entries: &Entries, lane: u32) -> bool {
        let state = self.at(lane);
        let has_mixed_pages = state.returned.as_ref().is_some_and(|set| set.has_pages());
        (has_mixed_pages || (state.front.head == NIL && state.paged_part.is_some()))
            && self
                .first(entries, lane)
                .is_some_and(|it| it.slot.is_none())
    }

    /// The mixed page that a subset of a lane needs next; `None` if it needs the lane's own first
    /// page, or none.
    pub(crate) fn next_mixed_page(&self, lane: u32, subset: Subset) -> Option<u64> {
        let (position, page) = self.returned.first_paged(lane, subset)?;
        let state = self.at(lane);
        let own = state
            .paged_part
            .as_ref()
            .filter(|part| part.paged > 0 && state.front.head == NIL);
        own.is_none_or(|part| position < part.first_paged)
            .then_some(page)
    }

    /// Peeks at a lane's first message.
    pub(crate) fn head_of(&self, entries: &Entries, lane: u32) -> Taken {
        match self.first(entries, lane) {
            Some(first) => first.slot.map_or(Taken::InPage(lane), Taken::Message),
            None => Taken::Nothing,
        }
    }

    /// Takes the first message of a lane without using up the lane's turn.
    pub(crate) fn take_first(&mut self, entries: &Entries, lane: u32) -> Taken {
        if self.is_first_paged(entries, lane) {
            return Taken::InPage(lane);
        }
        let Some(slot) = self.pop_first(entries, lane) else {
            return Taken::Nothing;
        };
        self.leave_if_empty(lane);
        Taken::Message(slot)
    }

    /// Unschedules a lane emptied out of turn.
    fn leave_if_empty(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        if state.ready == 0 {
            (state.blocked, state.held, state.stalled) = (false, false, false);
            if !state.is_on_ring() {
                state.front = Fifo::EMPTY;
            } else if let Some(ring) = self.ring_of(lane) {
                self.leave_ring(ring, lane);
            }
        }
    }

    /// Takes a message out of its lane, out of turn. Returns false for one in the middle of the
    /// lane's FIFO, which stays.
    pub(crate) fn take_slot(&mut self, entries: &Entries, slot: Slot) -> bool {
        let lane = entries.at(slot).lane;
        let found = self.pop_slot(entries, lane, slot);
        if found {
            self.leave_if_empty(lane);
        }
        found
    }

    /// Whether a ready message is in a lane that takes turns, and [`Self::take_slot`] finds it.
    pub(crate) fn can_take(&self, entries: &Entries, slot: Slot) -> bool {
        let entry = entries.at(slot);
        let lane = self.at(entry.lane);
        let returned = lane
            .returned
            .as_ref()
            .and_then(|it| it.first_from(entry.position));
        lane.is_on_ring() && (lane.front.head == slot || returned.is_some_and(|it| it.1 == slot))
    }

    fn count_taken(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        state.ready -= 1;
        if state.blocked {
            self.held_ready -= u64::from(state.held);
            self.blocked_ready -= 1;
        }
        self.ready -= 1;
    }

    /// Takes any ready message with a position below `limit`, visiting each lane once within the
    /// budget of `walk`. Does not affect turns; skips stalled lanes.
    pub(crate) fn take_before(
        &mut self,
        entries: &Entries,
        limit: u64,
        walk: &mut LaneWalk,
    ) -> Taken {
        while walk.visits > 0
            && let Some(state) = self.lane(walk.lane)
        {
            walk.visits -= 1;
            let (lane, may_take) = (walk.lane, state.has_first() && !state.is_stalled());
            let first = may_take.then(|| self.first(entries, lane)).flatten();
            if first.is_some_and(|first| first.position < limit) {
                return self.take_first(entries, lane);
            }
            walk.lane += 1;
        }
        Taken::Nothing
    }

    /// Counts the messages ahead of `position` in a lane, up to `most`.
    pub(crate) fn ahead(&self, queue: &QueueState, lane: u32, position: u64, most: u64) -> u64 {
        let (entries, it) = (&queue.entries, self.at(lane));
        let mut ahead = self.returned_before(lane, position, most);
        let mut count = |mut walk: Slot| {
            while walk != NIL && entries.at(walk).position < position && ahead < most {
                ahead += 1;
                walk = entries.at(walk).next;
            }
        };
        count(it.front.head);
        if let Some(paged_part) = &it.paged_part {
            count(paged_part.back.head);
            let pages = queue.keys.at(lane).pages();
            let before = pages.iter().filter(|it| it.last < position);
            ahead += before.map(|page| u64::from(page.count)).sum::<u64>();
        }
        ahead.min(most)
    }
}
