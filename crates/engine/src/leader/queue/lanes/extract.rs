//! Takes messages from the middle of their lanes, for a redrive or a removal. The messages around
//! them stay ready and in order.

use std::collections::BTreeMap;

use super::Lanes;
use super::long_lane::PagedPart;
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::waking::Waker;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Location, NIL, Slot};

/// Links followed in one attempt.
const WALK_MAX: usize = 16 * 1024;

/// Takes messages in position order. A lane's FIFO is singly linked, so the extractor remembers
/// how far it has walked in each: a slot, and the position that it had.
#[derive(Debug, Default)]
pub(crate) struct Extractor(BTreeMap<u32, (Slot, u64)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extracted {
    /// The same step must remove, move or hold the message.
    Taken,
    /// The walk continues with the next attempt.
    Later,
    InUse,
}

impl Extractor {
    pub(crate) fn take(&mut self, queue: &mut Queue, slot: Slot) -> Extracted {
        let entry = *queue.entries.at(slot);
        let entries = &mut queue.state.entries;
        let is_taken = match entry.location {
            Location::Ready if queue.lanes.take_slot(entries, slot) => true,
            Location::Ready if self.unlink(&mut queue.lanes, entries, slot) => {
                queue.lanes.take_slot(entries, slot)
            }
            Location::Ready => return Extracted::Later,
            Location::Delayed => queue.delayed.take(&queue.state, slot),
            Location::Throttled => Waker::new(queue).take_from_wait_list(slot),
            Location::Behind => queue
                .groups
                .take_waiting(entries, entry.group, slot, WALK_MAX),
            Location::New
            | Location::Leased
            | Location::Parked
            | Location::Stopped
            | Location::Deciding
            | Location::DeadLettering
            | Location::HeldForRedrive => false,
        };
        match is_taken {
            true => Extracted::Taken,
            false => Extracted::InUse,
        }
    }

    /// Moves a message from its lane's front or back to the lane's unlinked messages. Returns false
    /// if the walk has not reached it yet.
    fn unlink(&mut self, lanes: &mut Lanes, entries: &mut Entries, slot: Slot) -> bool {
        let entry = *entries.at(slot);
        let walked = self.0.get(&entry.lane).copied();
        let walked = walked.filter(|it| lanes.is_linked(entries, entry.lane, *it) == Some(true));
        let lane = lanes.at_mut(entry.lane);
        let is_in_front = lane.front.head != NIL && entry.position <= lane.front.tail_position;
        let fifo = match lane.paged_part.as_deref_mut() {
            Some(paged_part) if !is_in_front => &mut paged_part.back,
            Some(_) | None => &mut lane.front,
        };
        if fifo.head == slot {
            fifo.head = entry.next;
        } else {
            let ahead = entries.at(fifo.head).position..entry.position;
            let walked = walked.filter(|(_, position)| ahead.contains(position));
            let mut before = walked.map_or(fifo.head, |(slot, _)| slot);
            for _ in 0..WALK_MAX {
                if entries.at(before).next == slot {
                    break;
                }
                before = entries.at(before).next;
            }
            let position = entries.at(before).position;
            self.0.insert(entry.lane, (before, position));
            if entries.at(before).next != slot {
                return false;
            }
            entries.set_next(before, entry.next);
            if fifo.tail == slot {
                (fifo.tail, fifo.tail_position) = (before, position);
            }
        }
        if let Some(paged_part) = lane.paged_part.as_deref_mut() {
            paged_part.back_len -= u32::from(!is_in_front);
        }
        lanes.insert_returned(slot, &entry);
        lanes.drop_empty_paged_part(entry.lane);
        true
    }
}

impl Lanes {
    /// Whether a message is in its lane's front or back; `None` if it is no longer ready there.
    fn is_linked(
        &self,
        entries: &Entries,
        lane: u32,
        (slot, position): (Slot, u64),
    ) -> Option<bool> {
        let entry = entries.live(slot)?;
        if (entry.position, entry.lane, entry.location) != (position, lane, Location::Ready) {
            return None;
        }
        let returned = self.at(lane).returned.as_ref();
        Some(returned.and_then(|set| set.first_from(position)) != Some((position, slot)))
    }

    /// Adds the messages of a loaded page, from anywhere in the lane, to its unlinked messages.
    pub(crate) fn take_any_page(&mut self, queue: &mut QueueState, lane: u32, slots: &[Slot]) {
        for slot in slots {
            queue.entries.set_location(*slot, Location::Ready);
            self.insert_returned(*slot, queue.entries.at(*slot));
        }
        self.paged -= slots.len() as u64;
        self.count_pages(queue, lane, |paged| paged - count(slots));
        if self.at(lane).front.head == NIL {
            self.move_up(lane);
        }
        self.drop_empty_paged_part(lane);
    }

    /// Those of a loaded page's messages that can become a page again; none if they are too few, or
    /// if the lane's front, pages or back have grown into their range.
    pub(crate) fn rest_of_page(
        &self,
        queue: &QueueState,
        lane: u32,
        loaded: &[(Slot, u64)],
    ) -> Vec<Slot> {
        let entries = &queue.entries;
        let is_unlinked =
            |state: &&(Slot, u64)| self.is_linked(entries, lane, **state) == Some(false);
        let rest: Vec<_> = loaded.iter().filter(is_unlinked).collect();
        let (Some(&&(_, first)), Some(&&(_, last))) = (rest.first(), rest.last()) else {
            return Vec::new();
        };
        let (state, pages) = (self.at(lane), queue.keys.at(lane).pages());
        let back = state.paged_part.as_ref().map_or(NIL, |part| part.back.head);
        let next_page = pages.get(pages.partition_point(|page| page.last < first));
        let fits = (state.front.head == NIL || state.front.tail_position < first)
            && next_page.is_none_or(|page| page.first > last)
            && (back == NIL || entries.at(back).position > last);
        let is_worthwhile = self.lane_hot != u32::MAX && count(&rest) >= self.page_messages / 8;
        let slots = rest.iter().map(|(slot, _)| *slot);
        slots.filter(|_| fits && is_worthwhile).collect()
    }

    /// Call before the messages of [`Self::rest_of_page`] leave memory.
    pub(crate) fn release_rest(&mut self, entries: &Entries, slots: &[Slot]) {
        for slot in slots {
            self.remove_returned(entries.at(*slot));
        }
    }

    /// Call after they have become a page.
    pub(crate) fn attach_rest(&mut self, queue: &QueueState, lane: u32, slots: &[Slot]) {
        self.paged += slots.len() as u64;
        self.count_pages(queue, lane, |paged| paged + count(slots));
    }

    fn count_pages(&mut self, queue: &QueueState, lane: u32, paged: impl FnOnce(u32) -> u32) {
        let pages = queue.keys.at(lane).pages();
        let part = &mut self.at_mut(lane).paged_part;
        let part = part.get_or_insert_with(|| Box::new(PagedPart::new()));
        part.paged = paged(part.paged);
        part.first_paged = pages.front().map_or(0, |page| page.first);
        part.last_paged = pages.back().map_or(0, |page| page.last);
    }
}

fn count<T>(items: &[T]) -> u32 {
    u32::try_from(items.len()).unwrap_or(u32::MAX)
}
