//! Fair scheduling: one lane per fairness key and priority, served in turns by rings.
//!
//! A lane delivers in position order from a FIFO (mostly paged out when long, see
//! [`self::long_lane`]) and an ordered set ([`self::returned`]). Rings use deficit round
//! robin, counted in messages: a turn adds `weight * quantum`, a delivery costs 1, and an emptied
//! lane leaves its ring and loses its deficit. Every step is O(1) in the number of keys.

pub(crate) mod backlogs;
pub(super) mod cursor;
pub(crate) mod extract;
mod invariants;
mod long_lane;
mod min_tree;
pub(crate) mod oldest;
pub(crate) mod peek;
pub(crate) mod picks;
pub(super) mod returned;
pub(super) mod rings;
mod size_classes;

use tanda_base::collections::{ShrinkIfSparse, SparseVec};
use tanda_model::{EngineConfig, FrameLimit};

use self::backlogs::Backlogs;
use self::long_lane::{Fifo, PagedPart};
use self::oldest::{Oldest, Subset};
use self::returned::{Returned, ReturnedIndex};
use self::rings::Ring;
use self::size_classes::SizeClasses;
use crate::state::lazy::Lazy;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Entry, NIL, Slot};
use crate::state::queue::keys::{FairnessKey, FairnessKeys};

/// One fairness key at one priority.
#[derive(Debug)]
pub(crate) struct Lane {
    front: Fifo,
    /// The pages and back of a long lane.
    paged_part: Option<Box<PagedPart>>,
    /// Deliveries left in the current turn.
    pub(in crate::leader::queue) deficit: i64,
    /// Ready messages, including paged ones.
    pub(super) ready: u32,
    /// Neighbours on the ring; `NIL` if not on a ring.
    prev: u32,
    next: u32,
    /// Ready messages outside of the FIFO.
    pub(super) returned: Option<Box<Returned>>,
    /// Pending messages: ready, delayed, behind, throttled.
    pub(in crate::leader::queue) pending: u32,
    pub(in crate::leader::queue) priority: u8,
    /// The frame sizes that the lane's messages exceed; 0 = none.
    pub(super) size_class: u8,
    /// A blocked lane gets no turns.
    pub(in crate::leader::queue) blocked: bool,
    /// The lane is blocked by its key's pause or limit, not by a throttle.
    pub(in crate::leader::queue) held: bool,
    /// A page was unreadable, so the lane is off its ring until the retry.
    stalled: bool,
    /// The next message has waited behind another one, or for a pause, limit or ordering group.
    is_held_back: bool,
}

impl Lane {
    const IDLE: Self = Self {
        front: Fifo::EMPTY,
        paged_part: None,
        deficit: 0,
        ready: 0,
        prev: NIL,
        next: NIL,
        returned: None,
        pending: 0,
        priority: 0,
        size_class: 0,
        blocked: false,
        held: false,
        stalled: false,
        is_held_back: false,
    };

    pub(super) const fn is_on_ring(&self) -> bool {
        self.next != NIL
    }

    /// Whether the lane is on a ring, or will be when unblocked.
    const fn has_first(&self) -> bool {
        self.is_on_ring() || self.blocked
    }

    pub(crate) const fn ready(&self) -> u32 {
        self.ready
    }

    pub(crate) const fn pending(&self) -> u32 {
        self.pending
    }

    pub(crate) const fn deficit(&self) -> i64 {
        self.deficit
    }

    pub(crate) const fn is_blocked(&self) -> bool {
        self.blocked
    }

    /// Whether a throttle blocks the lane, rather than its key's pause or limit.
    pub(crate) const fn is_throttled(&self) -> bool {
        self.blocked && !self.held
    }

    /// Whether the lane is waiting to retry an unreadable page.
    pub(crate) const fn is_stalled(&self) -> bool {
        self.stalled
    }
}

/// The schedule of all lanes of a queue, numbered as in [`FairnessKeys`].
#[derive(Debug)]
pub(crate) struct Lanes {
    pub(in crate::leader::queue) lanes: SparseVec<Lane>,
    /// Highest priority first, then by size class.
    pub(super) rings: Vec<Ring>,
    size_classes: SizeClasses,
    ready: u64,
    quantum: i64,
    /// Weights are clamped to this.
    pub(super) weight_max: u32,
    /// Lanes with pending messages.
    active: u64,
    /// Lanes on rings.
    pub(super) on_rings: u32,
    /// Ready messages of blocked lanes.
    blocked_ready: u64,
    /// Those of them in held lanes.
    pub(super) held_ready: u64,
    /// The ring that a ranking has chosen for the next delivery.
    pub(super) chosen_ring: Option<usize>,
    /// Only with `drop-largest`.
    backlogs: Option<Box<Backlogs>>,
    /// Only with a ranking.
    pub(super) changes: Option<Box<LaneChanges>>,
    page_messages: u32,
    /// Lane length from which paging starts; `u32::MAX` disables paging.
    pub(super) lane_hot: u32,
    /// Lanes whose back is long enough for a page.
    full: Vec<u32>,
    /// Messages in lane pages.
    paged: u64,
    pub(super) returned: ReturnedIndex,
    oldest: Oldest,
}

/// What has happened to the lanes since they were ranked.
#[derive(Debug)]
pub(super) struct LaneChanges {
    /// Lanes that have joined or left a ring.
    pub(super) moved: Vec<u32>,
    /// Lanes whose last message has left.
    pub(super) released: Vec<u32>,
}

/// The settings from which [`Lanes`] is created.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LaneRules {
    quantum: u32,
    weight_max: u32,
    page_messages: u32,
    lane_hot: u32,
    oldest: [Option<Subset>; 2],
    tracks_backlogs: bool,
}

impl LaneRules {
    pub(super) fn of(config: &EngineConfig) -> Self {
        Self {
            quantum: config.quantum.max(1),
            weight_max: config.limits.weight_max,
            page_messages: config.page_messages.max(1),
            lane_hot: u32::MAX,
            oldest: [None; 2],
            tracks_backlogs: false,
        }
    }
}

impl Lazy<Lanes> {
    /// Sets the paging threshold and which indexes to maintain.
    pub(super) fn set_rules(
        &mut self,
        entries: &Entries,
        lane_hot: u32,
        oldest: [Option<Subset>; 2],
        tracks_backlogs: bool,
    ) {
        self.args.tracks_backlogs = tracks_backlogs;
        (self.args.lane_hot, self.args.oldest) = (lane_hot, oldest);
        let rules = self.args;
        if let Some(lanes) = self.allocated_mut() {
            lanes.follow(entries, rules);
        }
    }
}

impl Lanes {
    /// The lane numbers in use are below this.
    pub(crate) fn end(&self) -> usize {
        self.lanes.end() as usize
    }

    pub(super) fn new(rules: LaneRules) -> Self {
        let mut lanes = Self {
            lanes: SparseVec::new(),
            rings: Vec::new(),
            size_classes: SizeClasses::default(),
            ready: 0,
            quantum: i64::from(rules.quantum),
            weight_max: rules.weight_max,
            active: 0,
            on_rings: 0,
            blocked_ready: 0,
            held_ready: 0,
            chosen_ring: None,
            backlogs: None,
            changes: None,
            page_messages: rules.page_messages,
            lane_hot: u32::MAX,
            returned: ReturnedIndex::default(),
            full: Vec::new(),
            paged: 0,
            oldest: Oldest::default(),
        };
        lanes.follow(&Entries::default(), rules);
        lanes
    }

    fn follow(&mut self, entries: &Entries, rules: LaneRules) {
        self.lane_hot = rules.lane_hot;
        self.keep_indexes(entries, rules.oldest);
        let backlogs = self.backlogs.take();
        self.backlogs = rules.tracks_backlogs.then(|| backlogs.unwrap_or_default());
    }

    /// Approximate memory of all lanes, excluding the entries of their messages.
    pub(crate) fn memory_bytes(&self, keys: &FairnessKeys) -> usize {
        let backlogs = self.backlogs.as_deref().map_or(0, Backlogs::memory_bytes);
        let indexes = self.returned.memory_bytes() + self.oldest.memory_bytes() + backlogs;
        keys.len() * size_of::<Lane>() + indexes
    }

    /// Adds a message to its lane's ordered set. The caller updates the counts.
    pub(super) fn insert_returned(&mut self, slot: Slot, entry: &Entry) {
        if let Some(lane) = self.lanes.get_mut(entry.lane) {
            self.returned.insert(&mut lane.returned, slot, entry);
        }
    }

    /// Returns whether the message was in its lane's ordered set.
    pub(super) fn remove_returned(&mut self, entry: &Entry) -> bool {
        let lane = self.lanes.get_mut(entry.lane);
        lane.is_some_and(|lane| self.returned.remove(&mut lane.returned, entry))
    }

    /// Counts the messages outside of a lane's FIFO before `position`. A mixed page counts whole.
    /// The count may stop at `most`.
    fn returned_before(&self, lane: u32, position: u64, most: u64) -> u64 {
        let set = self.at(lane).returned.as_ref();
        set.map_or(0, |set| set.count_before(position, most) as u64)
            + self.returned.paged_before(lane, position)
    }

    pub(crate) fn lane(&self, lane: u32) -> Option<&Lane> {
        (lane < self.lanes.end()).then(|| self.at(lane))
    }

    pub(crate) const fn ready(&self) -> u64 {
        self.ready
    }

    /// Ready messages in lanes that a throttle blocks.
    pub(super) const fn throttled_ready(&self) -> u64 {
        self.blocked_ready - self.held_ready
    }

    pub(crate) const fn held_ready(&self) -> u64 {
        self.held_ready
    }

    /// Messages per weight unit in one turn.
    pub(crate) const fn quantum(&self) -> i64 {
        self.quantum
    }

    /// Lanes with pending messages.
    pub(crate) const fn active(&self) -> u64 {
        self.active
    }

    /// Number of lanes sharing turns with `lane`.
    pub(crate) fn ring_lanes(&self, lane: u32) -> u32 {
        let priority = self.at(lane).priority;
        let rings = self.rings.iter().filter(|ring| ring.priority == priority);
        rings.map(|ring| ring.lanes).sum()
    }

    /// A lane without messages reads as an idle one.
    #[inline]
    pub(crate) fn at(&self, lane: u32) -> &Lane {
        static IDLE: Lane = Lane::IDLE;
        self.lanes.get(lane).unwrap_or(&IDLE)
    }

    #[inline]
    pub(super) fn at_mut(&mut self, lane: u32) -> &mut Lane {
        self.lanes.get_or_insert_with(lane, || Lane::IDLE)
    }

    /// At most `budget` lanes from `next` on, and the lane to continue at if there are more.
    pub(crate) fn some(
        &self,
        next: u32,
        budget: u32,
    ) -> (impl Iterator<Item = (u32, &Lane)>, Option<u32>) {
        let end = next.saturating_add(budget);
        let some = (next..end).map_while(|lane| Some((lane, self.lane(lane)?)));
        (some, (end < self.lanes.end()).then_some(end))
    }

    /// Returns whether the message just delivered was held back, and notes that of the next.
    #[inline]
    pub(crate) fn pass_held_back(&mut self, lane: u32) -> bool {
        let state = self.lanes.get_mut(lane);
        state.is_some_and(|it| core::mem::replace(&mut it.is_held_back, it.ready > 0))
    }

    pub(crate) fn set_held_back(&mut self, lane: u32) {
        self.at_mut(lane).is_held_back = true;
    }

    pub(crate) fn has_other_priority(&self, priority: u8) -> bool {
        self.rings.iter().any(|it| it.priority != priority)
    }

    /// Prepares a lane for messages.
    pub(crate) fn open(&mut self, lane: u32, key: &FairnessKey) {
        let state = self.at_mut(lane);
        (state.priority, state.size_class) = (key.priority, key.size_class);
    }

    /// Call before a message leaves its lane in `keys`. The last one resets the lane.
    pub(crate) fn release(&mut self, lane: u32, keys: &FairnessKeys) {
        let key = keys.at(lane);
        self.size_classes.remove_message(key.size_class);
        if key.held > 1 {
            return;
        }
        if let Some(changes) = &mut self.changes {
            changes.released.push(lane);
        }
        if key.size_class != 0 {
            self.size_classes.remove_lane(key.size_class);
        }
        if let Some(state) = self.lanes.remove(lane) {
            assert!(
                state.ready == 0 && state.pending == 0,
                "lane {lane} is released with messages in it"
            );
        }
        if let Some(it) = &mut self.backlogs {
            it.on_release(lane, keys);
        }
        if keys.len() == 1 {
            self.lanes = SparseVec::new();
            self.full = Vec::new();
            self.oldest.clear();
            if let Some(it) = &mut self.backlogs {
                **it = Backlogs::default();
            }
        }
    }

    /// Counts one more pending message in a lane.
    pub(crate) fn add_pending(&mut self, lane: u32, keys: &FairnessKeys) {
        if self.lane(lane).is_none_or(|it| it.pending == 0) {
            self.open(lane, keys.at(lane));
            self.active += 1;
        }
        self.at_mut(lane).pending += 1;
        if let Some(it) = &mut self.backlogs {
            it.on_growth(lane);
        }
    }

    pub(crate) fn remove_pending(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        state.pending -= 1;
        if state.pending == 0 {
            self.active -= 1;
        }
    }

    /// Moves a leased message that exceeds `limit` to a lane for consumers with larger frames.
    pub(crate) fn set_oversized(&mut self, state: &mut QueueState, slot: Slot, limit: FrameLimit) {
        let lane = state.entries.at(slot).lane;
        let before = state.keys.at(lane).size_class;
        let size_class = self.size_classes.over(before, limit);
        if size_class == before {
            return;
        }
        // Counted first, or releasing the old lane would free the unused size class.
        self.size_classes.add_lane(size_class);
        self.size_classes.add_message(size_class);
        self.release(lane, &state.keys);
        let lane = state.set_size_class(slot, size_class);
        if state.keys.at(lane).held > 1 {
            self.size_classes.remove_lane(size_class);
        }
    }
}

impl ShrinkIfSparse for Lanes {
    fn shrink_if_sparse(&mut self) {
        self.full.shrink_if_sparse();
        if let Some(changes) = &mut self.changes {
            changes.moved.shrink_if_sparse();
            changes.released.shrink_if_sparse();
        }
    }
}
