//! Finds a queue's oldest ready message, for drop-head, redrives, expiry and peeks.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Queue;
use super::lanes::{Lane, Lanes};
use super::picks::Taken;
use crate::state::queue::entries::{Entries, Slot};

/// The subset in which to find the oldest message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subset {
    All,
    /// Messages that expire by the queue's TTL; the oldest expires first.
    QueueTtl,
}

const BOTH: [Subset; 2] = [Subset::All, Subset::QueueTtl];

/// A min-heap of lanes by the position of their first message.
type LaneHeap = BinaryHeap<Reverse<(u64, u32)>>;

/// One heap per subset that the queue needs.
///
/// A lane is pushed when it gets a new first message. When that message is removed, the entry goes
/// stale and is corrected on reaching the top. Every lane on a ring, or blocked, thus has an entry
/// at or below its first position.
#[derive(Debug, Default)]
pub(crate) struct Oldest {
    all: Option<LaneHeap>,
    queue_ttl: Option<LaneHeap>,
}

impl Oldest {
    const fn heap(&self, subset: Subset) -> Option<&LaneHeap> {
        match subset {
            Subset::All => self.all.as_ref(),
            Subset::QueueTtl => self.queue_ttl.as_ref(),
        }
    }

    const fn heap_mut(&mut self, subset: Subset) -> &mut Option<LaneHeap> {
        match subset {
            Subset::All => &mut self.all,
            Subset::QueueTtl => &mut self.queue_ttl,
        }
    }
}

impl Queue {
    /// The lane of the oldest ready message, and its slot unless paged. The heap is built on first
    /// use and kept until the configuration changes.
    pub(crate) fn oldest_ready(&mut self) -> Option<(u32, Option<Slot>)> {
        if self.lanes.oldest.all.is_none() {
            self.lanes.note_all(&self.state.entries, Subset::All);
        }
        self.lanes.peek_oldest(&self.state.entries, Subset::All)
    }
}

impl Lanes {
    /// Pushes a lane's first position onto the heaps.
    pub(super) fn note_first(&mut self, entries: &Entries, lane: u32) {
        for subset in BOTH {
            self.note(entries, lane, subset);
        }
    }

    /// Pushes the lane if the message just added at `position` is its first.
    #[inline]
    pub(super) fn note_if_first(&mut self, entries: &Entries, lane: u32, position: u64) {
        for subset in BOTH {
            if self.oldest.heap(subset).is_some()
                && (self.first_in_subset(entries, lane, subset)).is_some_and(|it| it.0 == position)
            {
                self.note(entries, lane, subset);
            }
        }
    }

    fn note(&mut self, entries: &Entries, lane: u32, subset: Subset) {
        let Some(len) = self.oldest.heap(subset).map(LaneHeap::len) else {
            return;
        };
        if len > 2 * self.lanes.len() + 1024 {
            return self.note_all(entries, subset);
        }
        let first = self.first_in_subset(entries, lane, subset);
        if let (Some(heap), Some((position, _))) = (self.oldest.heap_mut(subset), first) {
            heap.push(Reverse((position, lane)));
        }
    }

    /// Rebuilds a heap with one entry per lane.
    pub(super) fn note_all(&mut self, entries: &Entries, subset: Subset) {
        let turns = (0..)
            .zip(self.lanes.iter())
            .filter(|(_, it)| it.has_first());
        let heap = turns.filter_map(|(lane, _)| {
            let (position, _) = self.first_in_subset(entries, lane, subset)?;
            Some(Reverse((position, lane)))
        });
        *self.oldest.heap_mut(subset) = Some(heap.collect());
    }

    /// Takes the oldest ready message if its position is below `limit`. Skips stalled lanes.
    pub(crate) fn take_oldest(&mut self, entries: &Entries, limit: u64) -> Taken {
        let oldest = self.peek_oldest(entries, Subset::All);
        let below = |lane| self.first(entries, lane).is_some_and(|it| it.0 < limit);
        match oldest.filter(|(lane, _)| below(*lane)) {
            Some((lane, _)) => self.take_first(entries, lane),
            None => Taken::Nothing,
        }
    }

    /// The lane of the oldest ready message, and its slot unless paged. Skips stalled lanes.
    pub(super) fn peek_oldest(
        &mut self,
        entries: &Entries,
        subset: Subset,
    ) -> Option<(u32, Option<Slot>)> {
        loop {
            let Reverse((noted, lane)) = self.oldest.heap(subset)?.peek().copied()?;
            let first = self.lane(lane).filter(|it| it.is_waiting());
            let first = first.and_then(|_| self.first_in_subset(entries, lane, subset));
            if let Some((position, slot)) = first
                && position == noted
            {
                return Some((lane, slot));
            }
            self.oldest.heap_mut(subset).as_mut()?.pop();
            if first.is_some() {
                self.note(entries, lane, subset);
            }
        }
    }

    /// Like [`Self::peek_oldest`], among the first `lanes_max` lanes. It needs no heap, whose
    /// upkeep would slow down every publish.
    pub(crate) fn scan_for_oldest(
        &self,
        entries: &Entries,
        lanes_max: u32,
    ) -> Option<(u32, Option<Slot>)> {
        let lanes = self.some(0, lanes_max).0.filter(|(_, it)| it.is_waiting());
        let firsts = lanes.filter_map(|(lane, _)| Some((self.first(entries, lane)?, lane)));
        firsts.min().map(|((_, slot), lane)| (lane, slot))
    }

    /// Panics if a lane is missing from a heap.
    pub(super) fn assert_oldest(&self, entries: &Entries) {
        for subset in BOTH {
            let Some(heap) = self.oldest.heap(subset) else {
                continue;
            };
            let heap: std::collections::BTreeSet<_> = heap.iter().map(|it| it.0).collect();
            let lanes = (0..).zip(self.lanes.iter());
            for (lane, _) in lanes.filter(|(_, it)| it.is_waiting()) {
                let Some((first, _)) = self.first_in_subset(entries, lane, subset) else {
                    continue;
                };
                let mut below = heap.range(..=(first, lane));
                assert!(
                    below.any(|(_, other)| *other == lane),
                    "lane {lane} has no heap entry at or below {first} for {subset:?}"
                );
            }
        }
    }
}

impl Lane {
    /// Whether the lane has readable ready messages.
    fn is_waiting(&self) -> bool {
        self.has_first() && !self.is_stalled()
    }
}
