//! Peeks at the next messages without taking them.

use std::collections::VecDeque;

use super::Lanes;
use super::oldest::Subset;
use super::returned::Returned;
use crate::leader::queue::tenants::Tenants;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, NIL, Slot};
use crate::storage::page_ref::PageRef;

/// The result of a peek.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeekResult {
    Done,
    /// The lane's next page must be loaded first.
    InPage(u32),
}

/// A page with ready messages of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LanePage {
    pub(crate) lane: u32,
    /// `None` for the first of the lane's own pages.
    pub(crate) mixed: Option<u64>,
}

impl LanePage {
    /// The page that a subset of a lane needs next.
    pub(crate) fn next(lanes: &Lanes, lane: u32, subset: Subset) -> Self {
        let mixed = lanes.next_mixed_page(lane, subset);
        Self { lane, mixed }
    }

    pub(crate) fn find(self, state: &QueueState) -> Option<&PageRef> {
        match self.mixed {
            Some(id) => state.mixed.get(id),
            None => state.keys.at(self.lane).pages().front(),
        }
    }
}

/// A peek's cursor in one lane.
struct Reader<'a> {
    /// The next message of the in-memory FIFO.
    chain: Slot,
    /// The head of the back, if no pages lie in between.
    back: Slot,
    returned: Option<&'a Returned>,
    /// The next position to visit in `returned`.
    returned_from: u64,
    /// The first position in a mixed page.
    paged_from: u64,
    /// Deliveries left in the simulated turn.
    deficit: i64,
}

impl Lanes {
    /// At most `most` lanes that will probably have the next turns.
    pub(crate) fn upcoming_lanes(&self, tenants: Option<&Tenants>, most: usize) -> Vec<u32> {
        if let Some(ranked) = tenants.and_then(|it| it.ranked_lanes()) {
            let is_ready = |lane: &u32| self.lane(*lane).is_some_and(|it| it.is_on_ring());
            return ranked.take(most).filter(is_ready).collect();
        }
        let rings = self.rings.iter().filter(|ring| ring.lanes > 0);
        let lanes = rings.take(1).flat_map(|ring| {
            core::iter::successors(Some(ring.current), |lane| Some(self.at(*lane).next))
                .take(ring.lanes as usize)
        });
        lanes.take(most).collect()
    }

    /// The page that a subset of a lane needs next.
    pub(crate) fn page_to_load<'a>(
        &self,
        state: &'a QueueState,
        lane: u32,
        subset: Subset,
    ) -> Option<&'a PageRef> {
        LanePage::next(self, lane, subset).find(state)
    }

    /// The next messages of a lane, up to its first page.
    pub(crate) fn upcoming(&self, entries: &Entries, lane: u32) -> impl Iterator<Item = Slot> {
        let mut reader = self.reader(lane);
        core::iter::from_fn(move || {
            let next = reader.next(entries);
            next.filter(|slot| entries.at(*slot).position < reader.paged_from)
        })
    }

    /// Finds at most `most` ready messages in delivery order. A lane is skipped once its in-memory
    /// messages are exhausted, even if it has lane pages.
    /// With a ranking, only the order of the first turns is known.
    pub(crate) fn peek(
        &self,
        queue: &QueueState,
        tenants: Option<&Tenants>,
        most: u32,
        found: &mut Vec<Slot>,
    ) -> PeekResult {
        let entries = &queue.entries;
        let lanes: Vec<_> = match tenants.and_then(|it| it.ranked_lanes()) {
            Some(_) => self.upcoming_lanes(tenants, most as usize),
            None => self.on_rings().take(most as usize).collect(),
        };
        for ring in lanes.chunk_by(|a, b| self.ring_of(*a) == self.ring_of(*b)) {
            let mut turns: VecDeque<_> = ring.iter().map(|it| (*it, self.reader(*it))).collect();
            while let Some(&mut (lane, ref mut reader)) = turns.front_mut() {
                if found.len() >= most as usize {
                    return PeekResult::Done;
                }
                if self
                    .first(entries, lane)
                    .is_some_and(|it| it.slot.is_none())
                {
                    return PeekResult::InPage(lane);
                }
                if reader.deficit <= 0 {
                    let weight = queue.weight_of(lane).min(self.weight_max).max(1);
                    reader.deficit += i64::from(weight).saturating_mul(self.quantum);
                }
                let next = reader.next(entries);
                if next.map_or(u64::MAX, |slot| entries.at(slot).position) > reader.paged_from {
                    return PeekResult::InPage(lane);
                }
                let Some(slot) = next else {
                    turns.pop_front();
                    continue;
                };
                found.push(slot);
                reader.deficit -= 1;
                if reader.deficit <= 0 {
                    turns.rotate_left(1);
                }
            }
        }
        PeekResult::Done
    }

    fn reader(&self, lane: u32) -> Reader<'_> {
        let state = self.at(lane);
        let paged_part = state.paged_part.as_ref().filter(|it| it.paged == 0);
        Reader {
            chain: state.front.head,
            back: paged_part.map_or(NIL, |it| it.back.head),
            returned: state.returned.as_deref(),
            returned_from: 0,
            paged_from: self.first_in_mixed_page(lane).unwrap_or(u64::MAX),
            deficit: state.deficit,
        }
    }
}

impl Reader<'_> {
    /// The next message of the lane, by position.
    fn next(&mut self, entries: &Entries) -> Option<Slot> {
        if self.chain == NIL {
            self.chain = core::mem::replace(&mut self.back, NIL);
        }
        let returned = self
            .returned
            .and_then(|set| set.first_from(self.returned_from));
        let linked = (self.chain != NIL).then(|| entries.at(self.chain));
        if let Some((position, slot)) = returned
            && linked.is_none_or(|entry| position < entry.position)
        {
            self.returned_from = position.saturating_add(1);
            return Some(slot);
        }
        Some(core::mem::replace(&mut self.chain, linked?.next))
    }
}
