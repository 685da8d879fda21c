//! Pages long backlogs out to disk, and back in when they are needed.
//!
//! Both directions are logged, so that replay needs no more memory than the leader did.

pub(crate) mod agenda;
pub(crate) mod pager;
pub(crate) mod recovery;
pub(crate) mod relocate;

use tanda_model::ids::QueueIndex;

use self::pager::Pager;
use crate::leader::context::Cx;
use crate::leader::queue::oldest::Subset;
use crate::leader::queue::picks::{LaneWalk, Taken};
use crate::leader::queue::wait_lists::WaitListCursor;
use crate::state::queue::entries::Slot;
use crate::{Engine, PageErrors, PageSlot};

/// Maximum pages read per step; each is one disk read.
pub(crate) const READS_MAX: u32 = 16;

/// Maximum pages written per step.
pub(crate) const WRITES_MAX: u32 = 32;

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
        queues.flat_map(|queue| queue.page_slots())
    }

    pub(crate) const fn pager(&mut self) -> Pager<'_> {
        Pager {
            config: &self.config,
            state: &mut self.state,
            storage: &mut self.storage,
            record: &mut self.record,
        }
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

    /// Loads the page with the next message of a lane.
    pub(crate) fn load_page(&mut self, cx: &mut Cx<'_>, index: QueueIndex, lane: u32) {
        self.pager().load_next(cx, index, lane, Subset::All);
    }

    /// Loads the pages that ordering groups wait for, and writes about `most` pages. The caller
    /// must have finished the open `Stored` record, because a page holds log addresses.
    #[inline]
    pub(crate) fn run_paging(&mut self, cx: &mut Cx<'_>, most: u32) {
        let earned = self.agenda.paging.take_earned(self.store.stored);
        if !self.agenda.paging.has_work() {
            return;
        }
        let mut reads = READS_MAX;
        while reads > 0
            && let Some(index) = self.agenda.paging.to_load.pop_front()
        {
            if let Some(queue) = self.state.queues.get_mut(index) {
                queue.awaits_page = false;
                self.pager().load_for_groups(cx, index, &mut reads);
                self.touch(index);
            }
        }
        let mut left = most;
        while left > 0
            && let Some(index) = self.agenda.paging.long_lanes.pop()
        {
            if let Some(queue) = self.state.queues.get_mut(index) {
                queue.fills_pages = false;
                self.pager().write_lane_pages(cx, index, &mut left);
                self.touch(index);
            }
        }
        // Long lanes must not use up the budget of the other queues.
        let mut left = most.saturating_add(earned);
        while left > 0
            && let Some((size, index)) = self.agenda.paging.largest_if_over()
        {
            let is_there = self.state.queues.get(index).is_some();
            match is_there
                .then(|| self.pager().write_mixed(cx, index))
                .flatten()
            {
                Some(cost) => {
                    left = left.saturating_sub(cost);
                    self.touch(index);
                }
                None => {
                    left -= 1;
                    self.agenda.paging.forget(size, index);
                }
            }
        }
    }
}
