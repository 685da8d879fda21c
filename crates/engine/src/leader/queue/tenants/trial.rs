//! Chooses the message with which a key tests the end of its cooldown.
//!
//! The first untried message goes first. Without one, the tried messages take turns in rounds.
//! Both searches go by priority and then by position, over as many steps as they need.

use std::cmp::Reverse;
use std::collections::VecDeque;

use tanda_model::{FrameLimit, Millis};

use crate::leader::queue::Queue;
use crate::leader::queue::lanes::Lanes;
use crate::leader::queue::lanes::cursor::{LaneCursor, Step};
use crate::leader::queue::lanes::peek::LanePage;
use crate::leader::queue::locations::take_slot;
use crate::leader::queue::throttled::waking::Waker;
use crate::state::queue::QueueState;
use crate::state::queue::entries::Slot;
use crate::throttle::entry::Scope;

/// The messages that a search visits before it leaves the queue to the other keys.
const VISITS_MAX: u32 = 256;
const PAUSE_MS: u64 = 1;
const RECENT_MAX: usize = 16;

/// The priority and size class of one of a key's lanes. `None` precedes all lanes.
type SearchOrder = Option<(Reverse<u8>, u8)>;

/// The message that a key delivers instead of its first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trial {
    pub(crate) slot: Slot,
    /// The lane that has the turn. The message can be in another lane of the key.
    turn: u32,
    is_tried: bool,
}

/// Why a trial cannot start yet.
pub(crate) enum TrialWait {
    InPage(LanePage),
    /// The search has spent its budget, and the key cools down until it continues.
    Paused,
}

impl Trial {
    /// A job with its own ticket is taken out of order like a trial.
    pub(crate) const fn of_ticket(slot: Slot, lane: u32) -> Self {
        Self {
            slot,
            turn: lane,
            is_tried: false,
        }
    }

    /// `None` unless the key that has the turn needs a trial.
    #[inline]
    pub(crate) fn choose(
        queue: &mut Queue,
        now: Millis,
        limit: FrameLimit,
    ) -> Option<Result<Self, TrialWait>> {
        let tenants = queue.tenants.as_deref_mut();
        let cooldowns = &mut tenants.filter(|it| !it.cooldowns.is_empty())?.cooldowns;
        let turn = queue.lanes.turn_lane(&queue.state, limit)?;
        let key = &*queue.state.keys.at(turn).name;
        let search = cooldowns.search_of(key)?;
        // The lanes of a key share their buckets, unless a throttle looks at each message.
        let shares_buckets = queue.throttled.applying().all(|it| it.1 != Scope::Message);
        let mut candidates = Vec::new();
        queue.state.keys.visit_lanes(key, |lane, it| {
            if queue.lanes.has_ready_in(lane)
                && queue.lanes.fits_any(lane, &[limit])
                && !queue.lanes.at(lane).is_stalled()
                && (shares_buckets || !queue.lanes.at(lane).is_blocked())
            {
                candidates.push((Some((Reverse(it.priority), it.size_class)), lane));
            }
        });
        candidates.sort_unstable();
        // A throttle may have delayed the last result, and untried messages may have become ready.
        if !search.is_long {
            search.restart();
        }
        let found = search.run(&mut queue.lanes, &queue.state, &candidates);
        search.is_long |= found.is_err();
        let is_tried = search.phase != Phase::Untried;
        if matches!(found, Err(TrialWait::Paused)) {
            cooldowns.extend(key, now.after_ms(PAUSE_MS));
        }
        Some(found.map(|slot| Self {
            slot,
            turn,
            is_tried,
        }))
    }

    /// In place of a tried message, moves an untried one from a throttle's wait list to its lane.
    /// Returns that list's bucket, in which case the search must run again.
    pub(crate) fn wake_untried(
        self,
        queue: &mut Queue,
        has_capacity: impl Fn(u32) -> bool,
    ) -> Option<u32> {
        if !self.is_tried || queue.throttled.in_wait_lists() == 0 {
            return None;
        }
        let key = &*queue.state.keys.at(self.turn).name;
        let search = queue.tenants.as_mut()?.cooldowns.search_of(key)?;
        let mut found = None;
        queue.state.keys.visit_lanes(key, |lane, _| {
            for (throttle, _) in queue.throttled.applying() {
                let lists = queue
                    .throttled
                    .lists
                    .of_lane(throttle, lane)
                    .take(VISITS_MAX as usize);
                let mut waiting = lists
                    .filter(|it| has_capacity(it.0))
                    .flat_map(|(bucket, list)| list.map(move |it| (bucket, it)))
                    .take(VISITS_MAX as usize);
                found = found.or_else(|| waiting.find(|it| !search.is_tried(&queue.state, it.1)));
            }
        });
        let (bucket, slot) = found?;
        search.restart();
        Waker::new(queue).rejoin_lane(slot);
        Some(bucket)
    }

    /// Like [`Queue::take_next`]. A trial uses the whole turn of its key.
    pub(crate) fn take(self, queue: &mut Queue) -> Slot {
        take_slot(queue, self.slot);
        if queue.lanes.at(self.turn).is_on_ring() {
            queue.lanes.block(self.turn);
            queue.lanes.unblock(self.turn);
        }
        self.slot
    }
}

/// The search for one key's next trial, and what it knows of the earlier ones.
#[derive(Debug, Default)]
pub(super) struct TrialSearch {
    phase: Phase,
    lane: SearchOrder,
    cursor: LaneCursor,
    visits: u32,
    /// The search has needed several steps, so it keeps its position.
    is_long: bool,
    /// Where the round of the tried messages continues.
    round_next: (SearchOrder, u64),
    /// Messages from this position on wait for the next round, so that every round ends.
    round_end: u64,
    /// The positions of the last trials, because a release leaves no trace in a message.
    recent: VecDeque<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Untried,
    RestOfRound,
    NewRound,
}

impl TrialSearch {
    /// Call when the message that the search has found is delivered.
    pub(super) fn on_delivery(&mut self, position: u64) {
        if self.phase != Phase::Untried {
            self.round_next = (self.lane, position.saturating_add(1));
        }
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front(position);
        self.restart();
    }

    pub(super) fn forget_last_trial(&mut self) {
        self.recent.pop_front();
    }

    fn restart(&mut self) {
        self.is_long = false;
        self.visits = 0;
        self.begin(Phase::Untried, (None, 0));
    }

    /// `candidates` are the sorted lanes of the key.
    fn run(
        &mut self,
        lanes: &mut Lanes,
        queue: &QueueState,
        candidates: &[(SearchOrder, u32)],
    ) -> Result<Slot, TrialWait> {
        loop {
            let first = self.lane;
            for &(order, lane) in candidates.iter().filter(|it| it.0 >= first) {
                if order != self.lane {
                    self.begin(self.phase, (order, 0));
                }
                if let Some(slot) = self.search_lane(lanes, queue, lane)? {
                    return Ok(slot);
                }
            }
            match self.phase {
                Phase::Untried => self.begin(Phase::RestOfRound, self.round_next),
                Phase::RestOfRound => {
                    self.round_end = queue.next_position();
                    self.begin(Phase::NewRound, (None, 0));
                }
                // The ready messages have changed since the search began.
                Phase::NewRound => self.begin(Phase::Untried, (None, 0)),
            }
            self.count_visit()?;
        }
    }

    fn search_lane(
        &mut self,
        lanes: &mut Lanes,
        queue: &QueueState,
        lane: u32,
    ) -> Result<Option<Slot>, TrialWait> {
        self.cursor.resume(lanes, lane);
        loop {
            match self.cursor.step(lanes, queue, lane) {
                Step::Message(slot) => {
                    let position = queue.entries.at(slot).position;
                    if self.phase != Phase::Untried {
                        return Ok((position < self.round_end).then_some(slot));
                    }
                    if !self.is_tried(queue, slot) {
                        return Ok(Some(slot));
                    }
                    self.cursor.from = position.saturating_add(1);
                }
                Step::InPage(page) => return Err(TrialWait::InPage(page)),
                Step::Again => {}
                Step::End => return Ok(None),
            }
            self.count_visit()?;
        }
    }

    fn is_tried(&self, queue: &QueueState, slot: Slot) -> bool {
        let entry = queue.entries.at(slot);
        entry.has_used_attempt()
            || queue.has_consumer_delay(slot)
            || self.recent.contains(&entry.position)
    }

    fn begin(&mut self, phase: Phase, (lane, from): (SearchOrder, u64)) {
        self.phase = phase;
        self.lane = lane;
        self.cursor = LaneCursor::at(from);
    }

    const fn count_visit(&mut self) -> Result<(), TrialWait> {
        self.visits = (self.visits + 1) % VISITS_MAX;
        match self.visits {
            0 => Err(TrialWait::Paused),
            _ => Ok(()),
        }
    }
}
