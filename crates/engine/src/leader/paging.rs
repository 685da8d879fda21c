//! Pages long backlogs out to disk, and back in when they are next for delivery.
//!
//! Paging out is not logged: until a snapshot references the page, a restart finds its messages in
//! the log. Paging in is logged before the messages can change.

use super::Cx;
use super::queue::Queue;
use super::queue::picks::{LaneWalk, Taken};
use super::queue::wait_lists::WaitListCursor;
use crate::api::ids::QueueIndex;
use crate::record::image::encode_page_loaded;
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::storage::page_ref::PageRef;
use crate::{Engine, PageErrors, PageSlot};

/// Maximum pages read per step; each is one disk read.
pub(crate) const READS_MAX: u32 = 16;

/// Maximum pages written per step.
pub(crate) const WRITES_MAX: u32 = 32;

/// Retry delay for an unreadable page.
const RETRY_MS: u64 = 1_000;

/// Selects the next message to take from a queue's lanes.
pub(crate) enum Next<'a> {
    /// An individually throttled message (it was first in its lane), or else the oldest ready one.
    Oldest,
    /// Any ready message, visiting each once.
    Any(&'a mut LaneWalk),
}

/// The result of taking a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakeResult<T = Slot> {
    Message(T),
    Nothing,
    /// A page must be read, but this step's read budget is exhausted.
    OutOfReads,
}

/// The messages of a page that was loaded out of turn, with their positions.
#[derive(Debug)]
pub(crate) struct LoadedPage {
    lane: u32,
    messages: Vec<(Slot, u64)>,
}

impl Engine {
    /// Failed page reads since startup.
    #[must_use]
    pub const fn page_errors(&self) -> PageErrors {
        self.storage.page_errors
    }

    /// The slots of all pages that the engine needs, unordered.
    pub fn page_slots(&self) -> impl Iterator<Item = PageSlot> {
        let queues = self.state.queues.iter().map(|(_, queue)| queue);
        let queues = queues.chain(self.deleted_queues.queues());
        queues
            .flat_map(|queue| queue.keys.pages())
            .map(|(_, page)| page.slot)
    }

    /// Takes a message with a position below `limit` from its lane, reading a page if needed.
    pub(crate) fn take_ready(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        limit: u64,
        next: &mut Next<'_>,
        reads: &mut u32,
    ) -> TakeResult {
        loop {
            let queue = self.state.queues.at_mut(index);
            let (mut fresh, mut all) = (WaitListCursor::default(), u32::MAX);
            let (wait_lists, visits) = match next {
                Next::Oldest => (&mut fresh, &mut all),
                Next::Any(walk) => (&mut walk.wait_lists, &mut walk.visits),
            };
            if queue.throttled.in_wait_lists > 0
                && let Some(slot) = queue.take_from_wait_lists(wait_lists, limit, visits)
            {
                return TakeResult::Message(slot);
            }
            let taken = match next {
                Next::Oldest => queue.lanes.take_oldest(&queue.state.entries, limit),
                Next::Any(walk) => queue.lanes.take_before(&queue.state.entries, limit, walk),
            };
            match taken {
                Taken::Message(slot) => {
                    self.gate().unwake(cx.now, index, slot);
                    return TakeResult::Message(slot);
                }
                Taken::Nothing => return TakeResult::Nothing,
                Taken::InPage(_) if *reads == 0 => return TakeResult::OutOfReads,
                Taken::InPage(lane) => {
                    *reads -= 1;
                    self.load_page(cx, index, lane);
                }
            }
        }
    }

    /// Loads the first page of a lane whose front is empty. If the page cannot be read, the lane
    /// loses its turns for a while.
    pub(crate) fn load_page(&mut self, cx: &mut Cx<'_>, index: QueueIndex, lane: u32) {
        if self.state.queues.at(index).keys.at(lane).pages().is_empty() {
            return;
        }
        let slots = self.page_in(cx, index, lane, 0);
        let queue = self.state.queues.at_mut(index);
        match slots {
            Some(slots) => queue.lanes.take_page(&mut queue.state, lane, &slots),
            None => queue.stall(lane, cx.now.after_ms(RETRY_MS)),
        }
    }

    /// Loads the page with the message at `position`, wherever it is in its lane. `None` if the
    /// page cannot be read or the lane is stalled.
    pub(crate) fn load_page_of(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        position: u64,
    ) -> Option<LoadedPage> {
        let queue = self.state.queues.at(index);
        if queue.lanes.at(lane).is_stalled() {
            return None;
        }
        let pages = queue.keys.at(lane).pages();
        let number = pages.partition_point(|page| page.last < position);
        let slots = self.page_in(cx, index, lane, number)?;
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.take_any_page(state, lane, &slots);
        let messages = slots.iter().map(|it| (*it, state.entries.at(*it).position));
        let messages = messages.collect();
        Some(LoadedPage { lane, messages })
    }

    /// Brings the messages of a lane's page `number` into memory. The caller adds them to the lane.
    fn page_in(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        number: usize,
    ) -> Option<Vec<Slot>> {
        let queue = self.state.queues.at(index);
        let (id, page) = (
            queue.identity().id,
            queue.keys.at(lane).pages().get(number)?,
        );
        let messages = &self.storage.read_page(cx.journal, id, page)?;
        let (page, page_slot, mut slots) = (page.id, page.slot, Vec::new());
        encode_page_loaded(&mut self.record, id, cx.now, page);
        let end = self.append(cx);
        self.apply(
            index,
            MessageChange::PageLoaded {
                lane,
                page,
                messages,
                slots: &mut slots,
            },
        );
        let queue = self.state.queues.at_mut(index);
        // Even a delivery that needs no recorded lease waits for this record. A restart would
        // otherwise find its message in the page again.
        (queue.stored_lsn, queue.last_lsn) = (end, end);
        queue.windows.on_paged_in(&queue.state.entries, &slots);
        cx.journal.free_page(page_slot);
        Some(slots)
    }

    /// Pages out what remains of a page from [`Self::load_page_of`], if its lane allows that.
    pub(crate) fn page_out_rest(&mut self, cx: &mut Cx<'_>, index: QueueIndex, it: &LoadedPage) {
        let queue = self.state.queues.at(index);
        let slots = queue.lanes.rest_of_page(queue, it.lane, &it.messages);
        // Throttles refer to the messages that they have woken by slot.
        if slots.is_empty() || queue.throttled.has_woken() {
            return;
        }
        let Some(page) = self.write_page(cx, index, it.lane, &slots) else {
            return;
        };
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.release_rest(&state.entries, it.lane, &slots);
        state.page_out(it.lane, &slots, page);
        lanes.attach_rest(state, it.lane, &slots);
    }

    /// Writes at most `most` pages of long lanes. The caller must have finished the open `Stored`
    /// record, because a page holds log addresses.
    pub(crate) fn write_pages(&mut self, cx: &mut Cx<'_>, most: u32) {
        let mut left = most;
        while left > 0
            && let Some(index) = self.agenda.to_page.pop()
        {
            let Some(queue) = self.state.queues.get_mut(index) else {
                continue;
            };
            queue.fills_pages = false;
            while left > 0
                && let Some(lane) = self.state.queues.at_mut(index).lanes.pop_full()
            {
                while left > 0 && self.page_out(cx, index, lane) {
                    left -= 1;
                }
                if left == 0 {
                    self.state.queues.at_mut(index).lanes.push_full(lane);
                }
            }
            self.touch(index);
        }
    }

    /// Writes one page from a lane's back. False if that is too short or the write fails.
    fn page_out(&mut self, cx: &mut Cx<'_>, index: QueueIndex, lane: u32) -> bool {
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        let Some(slots) = lanes.next_page(&state.entries, lane) else {
            return false;
        };
        if slots.is_empty() {
            lanes.add_page(&state.entries, lane, None);
            return true;
        }
        let Some(page) = self.write_page(cx, index, lane, &slots) else {
            return false;
        };
        let Queue { state, lanes, .. } = self.state.queues.at_mut(index);
        lanes.add_page(&state.entries, lane, Some(&page));
        state.page_out(lane, &slots, page);
        true
    }

    /// Writes messages of a lane to a page. The caller replaces them by it.
    fn write_page(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        lane: u32,
        slots: &[Slot],
    ) -> Option<PageRef> {
        // The last id may come from a record.
        let id = self.storage.last_page_id.checked_add(1)?;
        let Queue { state, windows, .. } = self.state.queues.at_mut(index);
        let messages: Vec<_> = slots
            .iter()
            .map(|it| state.entries.at(*it).into())
            .collect();
        let queue = state.identity().id;
        let page = self.storage.write_page(cx.journal, queue, id, &messages)?;
        windows.on_paged_out(lane, &messages);
        Some(page)
    }
}
