//! Fairness: one lane per fairness key and priority, and the rings that give each its turn.
//!
//! A lane's ready messages go in position order: a FIFO of those that came in order (a long one is
//! mostly pages, see [`super::long_lane`]), and a small ordered set of those that came back. Rings
//! are deficit round robin in messages: a turn adds
//! `weight * quantum`, a delivery costs 1, an emptied lane leaves its ring and loses its deficit.
//! Every step is O(1) in the number of keys.

use super::long_lane::{Behind, Fifo};
use super::oldest::{Among, Oldest};
use super::returned::Returned;
use super::rings::Ring;
use super::widths::Widths;
use crate::EngineConfig;
use crate::collections::chunks::Chunks;
use crate::state::queue::entries::{Entries, NIL};
use crate::state::queue::keys::{FairnessKey, FairnessKeys};

/// One fairness key at one priority.
#[derive(Debug)]
pub(crate) struct Lane {
    pub(crate) front: Fifo,
    /// Only a long lane has anything behind its front.
    pub(crate) behind: Option<Box<Behind>>,
    /// What is left of its turn.
    pub(crate) deficit: i64,
    /// Ready messages, wherever in the lane they are.
    pub(super) ready: u32,
    /// Its neighbours on the ring; `NIL` = it is on none.
    pub(super) prev: u32,
    pub(super) next: u32,
    /// Messages that came back to an old position, or that have an expiry time of their own.
    pub(super) returned: Option<Box<Returned>>,
    /// Pending messages: ready, delayed, behind, throttled.
    pub(crate) pending: u32,
    pub(crate) priority: u8,
    /// Which frames its messages do not fit, see [`super::widths`].
    pub(super) width: u8,
    /// It has no turns until something unblocks it.
    pub(crate) blocked: bool,
}

impl Lane {
    const IDLE: Self = Self {
        front: Fifo::EMPTY,
        behind: None,
        deficit: 0,
        ready: 0,
        prev: NIL,
        next: NIL,
        returned: None,
        pending: 0,
        priority: 0,
        width: 0,
        blocked: false,
    };

    /// It has turns.
    pub(super) const fn is_on_ring(&self) -> bool {
        self.next != NIL
    }

    /// It has turns, or will have them when it is unblocked.
    pub(super) const fn has_first(&self) -> bool {
        self.is_on_ring() || self.blocked
    }

    /// Its first page could not be read, and it has no turns until that is tried again.
    pub(super) fn is_stalled(&self) -> bool {
        self.behind.as_ref().is_some_and(|behind| behind.stalled)
    }

    /// Messages that came back to a position before this one.
    pub(crate) fn returned_before(&self, position: u64) -> u64 {
        let set = self.returned.as_ref();
        set.map_or(0, |set| set.count_before(position) as u64)
    }
}

/// The schedule of all lanes of a queue, numbered as in [`FairnessKeys`].
#[derive(Debug)]
pub(crate) struct Lanes {
    pub(crate) lanes: Chunks<Lane>,
    /// Highest priority first, then by width.
    pub(super) rings: Vec<Ring>,
    pub(super) widths: Widths,
    pub(super) ready: u64,
    pub(super) quantum: i64,
    /// A larger weight counts as this.
    pub(super) weight_max: u32,
    /// Lanes with pending messages.
    pub(super) active: u64,
    /// Lanes on rings.
    pub(super) on_rings: u32,
    /// Ready messages of blocked lanes.
    pub(super) blocked_ready: u64,
    pub(super) page_messages: u32,
    /// A lane is long from this many messages on; `u32::MAX` where none is to be.
    pub(super) lane_hot: u32,
    /// With so many in memory, lanes are long from a page on.
    pub(super) queue_hot: u64,
    /// Lanes whose back is long enough for a page.
    pub(super) full: Vec<u32>,
    /// Messages in pages.
    pub(super) paged: u64,
    pub(super) oldest: Oldest,
}

impl Lanes {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        Self {
            lanes: Chunks::new(),
            rings: Vec::new(),
            widths: Widths::default(),
            ready: 0,
            quantum: i64::from(config.quantum.max(1)),
            weight_max: config.limits.weight_max,
            active: 0,
            on_rings: 0,
            blocked_ready: 0,
            page_messages: config.page_messages.max(1),
            lane_hot: u32::MAX,
            queue_hot: config.queue_hot,
            full: Vec::new(),
            paged: 0,
            oldest: Oldest::default(),
        }
    }

    /// What the queue asks of its lanes.
    pub(super) fn set_rules(
        &mut self,
        entries: &Entries,
        lane_hot: u32,
        oldest: impl IntoIterator<Item = Among>,
    ) {
        self.lane_hot = lane_hot;
        self.oldest = Oldest::default();
        for among in oldest {
            self.note_all(entries, among);
        }
    }

    /// A lane becomes long from this many messages on.
    pub(super) fn hot(&self) -> u32 {
        let in_memory = self.ready.saturating_sub(self.paged);
        if self.lane_hot == u32::MAX || in_memory < self.queue_hot {
            self.lane_hot
        } else {
            self.lane_hot.min(self.page_messages)
        }
    }

    /// Rough memory of all lanes but for their messages.
    pub(crate) const fn memory_bytes(&self) -> usize {
        self.lanes.len() * size_of::<Lane>()
    }

    pub(crate) fn lane(&self, lane: u32) -> Option<&Lane> {
        self.lanes.get(lane as usize)
    }

    /// Ready messages.
    pub(crate) const fn ready(&self) -> u64 {
        self.ready
    }

    /// Those of them that are in blocked lanes.
    pub(crate) const fn blocked_ready(&self) -> u64 {
        self.blocked_ready
    }

    /// Messages per weight unit in one turn.
    pub(crate) const fn quantum(&self) -> i64 {
        self.quantum
    }

    /// Lanes with pending messages.
    pub(crate) const fn active(&self) -> u64 {
        self.active
    }

    /// Lanes that take turns with `lane`.
    pub(crate) fn ring_lanes(&self, lane: u32) -> u32 {
        let priority = self.at(lane).priority;
        let rings = self.rings.iter().filter(|ring| ring.priority == priority);
        rings.map(|ring| ring.lanes).sum()
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "lane numbers come from hold and stay valid"
    )]
    pub(crate) fn at(&self, lane: u32) -> &Lane {
        &self.lanes[lane as usize]
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "lane numbers come from hold and stay valid"
    )]
    pub(super) fn at_mut(&mut self, lane: u32) -> &mut Lane {
        &mut self.lanes[lane as usize]
    }

    /// At most `budget` lanes from `next` on, and the lane to continue at if there are more.
    pub(crate) fn some(
        &self,
        next: u32,
        budget: u32,
    ) -> (impl Iterator<Item = (u32, &Lane)>, Option<u32>) {
        let end = next.saturating_add(budget);
        let some = (next..end).map_while(|lane| Some((lane, self.lane(lane)?)));
        (some, ((end as usize) < self.lanes.len()).then_some(end))
    }

    /// Prepares a lane for messages.
    pub(crate) fn open(&mut self, lane: u32, key: &FairnessKey) {
        while self.lanes.len() <= lane as usize {
            self.lanes.push(Lane::IDLE);
        }
        let it = self.at_mut(lane);
        (it.priority, it.width) = (key.priority, key.size_class);
    }

    /// Call before a message leaves its lane in `keys`. The last one resets the lane.
    pub(crate) fn release(&mut self, lane: u32, keys: &FairnessKeys) {
        let key = keys.at(lane);
        self.widths.remove_message(key.size_class);
        if key.held > 1 {
            return;
        }
        if key.size_class != 0 {
            self.widths.remove_lane(key.size_class);
        }
        if let Some(it) = self.lanes.get_mut(lane as usize) {
            assert!(
                it.ready == 0 && it.pending == 0,
                "lane {lane} is released with messages in it"
            );
            *it = Lane::IDLE;
        }
        if keys.len() == 1 {
            self.lanes = Chunks::new();
            self.full = Vec::new();
        }
    }

    /// Counts one more pending message in a lane.
    pub(crate) fn add_pending(&mut self, lane: u32, keys: &FairnessKeys) {
        if self.lane(lane).is_none_or(|it| it.pending == 0) {
            self.open(lane, keys.at(lane));
            self.active += 1;
        }
        self.at_mut(lane).pending += 1;
    }

    /// A message of the lane is no longer pending.
    pub(crate) fn remove_pending(&mut self, lane: u32) {
        let it = self.at_mut(lane);
        it.pending -= 1;
        if it.pending == 0 {
            self.active -= 1;
        }
    }
}
