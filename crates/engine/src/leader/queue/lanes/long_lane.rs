//! Long lanes: an in-memory front, pages on disk, and an in-memory back.
//!
//! Positions increase from front to pages to back. Pages are written from the start of the back and
//! loaded when the front is empty. Without pages, the back becomes the front.

use super::Lanes;
use super::oldest::Subset;
use super::returned::lane_of;
use crate::leader::queue::pages::bookmarks::{ListPosition, by_list};
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Flags, Location, NIL, Slot};
use crate::storage::page_ref::PageRef;

/// Messages in memory, linked in position order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fifo {
    pub(crate) head: Slot,
    pub(crate) tail: Slot,
    pub(super) tail_position: u64,
}

impl Fifo {
    pub(crate) const EMPTY: Self = Self {
        head: NIL,
        tail: NIL,
        tail_position: 0,
    };

    pub(crate) fn push(&mut self, entries: &mut Entries, slot: Slot, position: u64) {
        if self.head == NIL {
            self.head = slot;
        } else {
            entries.set_next(self.tail, slot);
        }
        (self.tail, self.tail_position) = (slot, position);
    }
}

/// The pages and back of a long lane; never both empty.
#[derive(Debug)]
pub(crate) struct PagedPart {
    /// The first and last position in pages, while there are any.
    pub(super) first_paged: u64,
    pub(super) last_paged: u64,
    pub(crate) paged: u32,
    pub(super) back: Fifo,
    /// Messages in the back.
    pub(super) back_len: u32,
}

impl PagedPart {
    pub(crate) const fn new() -> Self {
        Self {
            first_paged: 0,
            last_paged: 0,
            paged: 0,
            back: Fifo::EMPTY,
            back_len: 0,
        }
    }

    /// The first position after the front.
    pub(crate) fn first(&self, entries: &Entries) -> u64 {
        if self.paged > 0 {
            self.first_paged
        } else {
            entries.at(self.back.head).position
        }
    }

    const fn last(&self) -> u64 {
        if self.back.head != NIL {
            return self.back.tail_position;
        }
        self.last_paged
    }

    const fn is_empty(&self) -> bool {
        self.paged == 0 && self.back.head == NIL
    }
}

impl Lanes {
    /// Adds a message to a lane that is or becomes long. The caller updates the counts.
    pub(super) fn push_long(&mut self, entries: &mut Entries, slot: Slot) {
        let entry = entries.at(slot);
        let (lane, position) = (entry.lane, entry.position);
        let page_messages = self.page_messages;
        let state = self.at_mut(lane);
        let starts = state.front.head != NIL && position > state.front.tail_position;
        if state.paged_part.is_none() && starts {
            state.paged_part = Some(Box::new(PagedPart::new()));
        }
        let Some(paged_part) = state.paged_part.as_deref_mut() else {
            return self.push_front(entries, slot);
        };
        let fresh = paged_part.is_empty();
        if !fresh && position < paged_part.first(entries) {
            return self.push_front(entries, slot);
        }
        if !fresh && position < paged_part.last() {
            return self.insert_returned(slot, entry);
        }
        paged_part.back.push(entries, slot, position);
        paged_part.back_len += 1;
        let enough = paged_part.back_len >= 2 * page_messages;
        // Repeats for every further page's worth, in case pages cannot be written.
        if enough && paged_part.back_len.is_multiple_of(page_messages) {
            self.full.push(lane);
        }
    }

    /// Replaces an empty front with the back if there are no pages.
    pub(super) fn move_up(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        if let Some(paged_part) = state.paged_part.take_if(|paged_part| paged_part.paged == 0) {
            state.front = paged_part.back;
        }
    }

    /// A lane whose back is long enough for a page.
    pub(crate) fn pop_full(&mut self) -> Option<u32> {
        self.full.pop()
    }

    /// Queues a lane for paging again.
    pub(crate) fn push_full(&mut self, lane: u32) {
        self.full.push(lane);
    }

    pub(crate) const fn has_full(&self) -> bool {
        !self.full.is_empty()
    }

    /// The durable messages for the next page of a lane; `None` if its back is too short.
    pub(crate) fn next_page(&self, entries: &Entries, lane: u32) -> Option<Vec<Slot>> {
        let paged_part = self.lane(lane)?.paged_part.as_deref()?;
        // A policy may have ended paging since the lane became long.
        if paged_part.back_len < 2 * self.page_messages || self.lane_hot == u32::MAX {
            return None;
        }
        let mut slots = Vec::with_capacity(self.page_messages as usize);
        let mut walk = paged_part.back.head;
        while walk != NIL && slots.len() < self.page_messages as usize {
            let entry = entries.at(walk);
            if !entry.flags.has(Flags::TRANSIENT) {
                slots.push(walk);
            }
            walk = entry.next;
        }
        Some(slots)
    }

    /// Unlinks the messages of a new page from the back; `None` if the whole back is transient.
    /// Transient messages between them stay in memory, outside of the FIFO.
    pub(crate) fn add_page(&mut self, entries: &Entries, lane: u32, page: Option<&PageRef>) {
        let limit = page.map_or(u64::MAX, |page| page.last);
        while let Some(paged_part) = self.at_mut(lane).paged_part.as_deref_mut()
            && paged_part.back.head != NIL
        {
            let slot = paged_part.back.head;
            let entry = entries.at(slot);
            if entry.position > limit {
                break;
            }
            paged_part.back.head = entry.next;
            paged_part.back_len -= 1;
            if entry.flags.has(Flags::TRANSIENT) {
                self.insert_returned(slot, entry);
            }
        }
        if let Some(page) = page {
            self.attach(lane, page);
        }
        self.drop_empty_paged_part(lane);
    }

    /// Counts a page as the newest of its lane.
    pub(crate) fn attach(&mut self, lane: u32, page: &PageRef) {
        self.paged += u64::from(page.count);
        let paged_part = self
            .at_mut(lane)
            .paged_part
            .get_or_insert_with(|| Box::new(PagedPart::new()));
        if paged_part.paged == 0 {
            paged_part.first_paged = page.first;
        }
        paged_part.last_paged = page.last;
        paged_part.paged += page.count;
    }

    /// At the start: counts `count` paged messages of an open lane as ready.
    pub(crate) fn count_paged(&mut self, lane: u32, count: u32) {
        self.ready += u64::from(count);
        let state = self.at_mut(lane);
        state.ready += count;
        let idle = state.pending == 0;
        state.pending += count;
        self.active += u64::from(idle);
    }

    /// At the start: gives turns to a lane whose next message is in a page.
    pub(crate) fn schedule_paged(&mut self, entries: &Entries, lane: u32) {
        if !self.at(lane).is_on_ring() {
            self.join_ring(lane);
        }
        self.note_first(entries, lane);
    }

    /// At the start: counts messages in a mixed page as ready. `None` if too few are pending.
    pub(crate) fn count_mixed_ready(&mut self, lane: u32, count: u32) -> Option<()> {
        let lane = self.lanes.get_mut(lane)?;
        let ready = lane.ready.checked_add(count);
        lane.ready = ready.filter(|ready| *ready <= lane.pending)?;
        self.ready += u64::from(count);
        Some(())
    }

    /// Notes that a mixed page holds `count` messages of a list, from `first` on.
    pub(crate) fn add_bookmark(&mut self, page: u64, first: ListPosition, count: u32) {
        let index = &mut self.returned;
        index.bookmarks.add(page, first, count);
        if let Some(lane) = self.lanes.get_mut(lane_of(first.list)) {
            index.add_paged(&mut lane.returned, first.position, count);
        }
    }

    /// Call after the sorted `messages` of a mixed page have returned to their lanes.
    pub(crate) fn remove_mixed_page(&mut self, entries: &Entries, messages: &[ListPosition]) {
        self.returned.bookmarks.remove(messages);
        for (first, count) in by_list(messages) {
            let lane = lane_of(first.list);
            if let Some(state) = self.lanes.get_mut(lane) {
                self.returned.remove_paged(&mut state.returned, lane, count);
            }
            self.end_stall(entries, lane);
        }
    }

    /// The mixed pages with ready messages of a lane, each with their number.
    pub(crate) fn mixed_pages(&self, lane: u32) -> impl Iterator<Item = (u64, u32)> {
        let lists = [false, true].map(|it| super::returned::list_number(lane, it));
        lists
            .into_iter()
            .flat_map(|it| self.returned.bookmarks.pages(it))
    }

    /// The position of a lane's first message in a mixed page.
    pub(crate) fn first_in_mixed_page(&self, lane: u32) -> Option<u64> {
        self.returned
            .first_paged(lane, Subset::All)
            .map(|(position, _)| position)
    }

    /// Whether new messages of a lane go to its own pages.
    pub(in crate::leader::queue) fn is_paging(&self, lane: u32) -> bool {
        self.lane_hot != u32::MAX && self.at(lane).paged_part.is_some()
    }

    /// Makes the messages of a lane's first page, which has been loaded, its front.
    pub(crate) fn take_page(&mut self, queue: &mut QueueState, lane: u32, front: &[Slot]) {
        let state = self.at_mut(lane);
        debug_assert!(
            state.front.head == NIL,
            "a page was loaded into a non-empty front"
        );
        for slot in front {
            let position = queue.entries.at(*slot).position;
            queue.entries.set_location(*slot, Location::Ready);
            state.front.push(&mut queue.entries, *slot, position);
        }
        if let Some(paged_part) = &mut state.paged_part {
            paged_part.paged -= u32::try_from(front.len()).unwrap_or(u32::MAX);
            let next = queue.keys.at(lane).pages().front();
            paged_part.first_paged = next.map_or(0, |page| page.first);
        }
        self.paged -= front.len() as u64;
        self.drop_empty_paged_part(lane);
    }

    /// Makes a lane short again if it has no pages and no back.
    pub(super) fn drop_empty_paged_part(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        state.paged_part.take_if(|paged_part| paged_part.is_empty());
    }

    /// Takes a lane with an unreadable page off its ring until [`Lanes::end_stall`].
    pub(crate) fn stall(&mut self, lane: u32) {
        let state = self.at_mut(lane);
        state.stalled = true;
        let on_ring = state.is_on_ring();
        if on_ring && let Some(ring) = self.ring_of(lane) {
            self.unlink(ring, lane);
        }
    }

    /// Resumes a lane if it is stalled.
    pub(crate) fn end_stall(&mut self, entries: &Entries, lane: u32) {
        let Some(state) = self.lanes.get_mut(lane).filter(|it| it.stalled) else {
            return;
        };
        state.stalled = false;
        if !state.blocked {
            self.join_ring(lane);
        }
        self.note_first(entries, lane);
    }
}
