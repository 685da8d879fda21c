//! Takes messages that expire, or that a limit or a purge removes.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::core::LeaderCore;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::lanes::picks::{LaneWalk, Taken};
use crate::leader::queue::retention::expiry::{Expired, Expirer};
use crate::leader::queue::throttled::wait_lists::{Head, ListKey};
use crate::leader::queue::throttled::waking::Waker;
use crate::leader::store::messages::Messages;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::Slot;
use crate::storage::fetches::Waiter;

/// Takes waiting messages without delivering them.
#[derive(derive_more::Constructor)]
pub(crate) struct Evictor<'a> {
    core: &'a mut LeaderCore,
}

impl Evictor<'_> {
    /// Expires a queue's messages that are due by `until`, in at most `budget` steps.
    pub(super) fn expire_messages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        until: Millis,
        budget: usize,
    ) {
        if !self.core.queue(index).has_expired(until) {
            return;
        }
        // Under a new TTL, ready messages would otherwise expire before older ones that wait.
        Expirer(self.core.queue_mut(index)).index_backlog(SLICE_SLOTS);
        let reads = &mut PageReads::new(Waiter::Queue(index));
        let mut slots = Vec::new();
        let room = self.core.queue(index).pending_dead_letters.room();
        for _ in 0..budget.min(room) {
            match Expirer(self.core.queue_mut(index)).take_expired(until) {
                Expired::Message(slot) => {
                    self.core.gate().unwake(cx.now, index, slot);
                    slots.push(slot);
                }
                Expired::InPage(lane) => {
                    let mut pager = self.core.pager(index);
                    if !pager.load_next(cx, lane, Subset::QueueTtl, reads) {
                        break;
                    }
                }
                Expired::InMixedPage(page) => {
                    if !self.core.pager(index).fetch_mixed(cx, page, reads) {
                        break;
                    }
                    self.core.pager(index).load_expired(cx, page);
                }
                Expired::NotNow => {}
                Expired::Nothing => break,
            }
        }
        let queue = self.core.queue_mut(index);
        // Messages from pages were taken after those in memory, so the sort restores the order.
        slots.sort_by_key(|it| {
            (
                queue.expiry.expires_at(queue, *it),
                queue.entries.at(*it).position,
            )
        });
        queue.expiry.on_expired(slots.len());
        Messages::new(self.core).dead_letter_messages(cx, index, &slots, Reason::Expired);
    }

    /// Expires a queue's due messages, unless some still await immediate delivery.
    pub(crate) fn expire_due(&mut self, cx: &mut Cx<'_>, index: QueueIndex, budget: usize) {
        if !self
            .core
            .agenda()
            .instant
            .iter()
            .any(|(of, _)| *of == index)
        {
            self.expire_messages(cx, index, cx.now, budget);
        }
    }

    /// Takes the oldest message that is ready or delayed.
    pub(super) fn take_head(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        reads: &mut PageReads,
    ) -> Option<Slot> {
        self.core.pager(index).load_group_heads(cx, reads);
        let queue = self.core.queue(index);
        if queue.groups.wants_page() || queue.delayed.is_indexing() {
            return None;
        }
        loop {
            let queue = self.core.queue(index);
            let in_memory = queue.delayed.oldest_position().unwrap_or(u64::MAX);
            let paged = queue
                .paged
                .oldest_delayed()
                .filter(|(first, _)| *first < in_memory);
            let limit = paged.map_or(in_memory, |(first, _)| first);
            match self.take_ready(cx, index, limit, &mut Next::Oldest, reads) {
                TakeResult::Message(slot) => return Some(slot),
                TakeResult::OutOfReads => return None,
                TakeResult::Nothing => {}
            }
            let Some((_, page)) = paged else {
                let queue = self.core.queue_mut(index);
                return queue.delayed.take_oldest(&queue.state.entries);
            };
            if !self.core.pager(index).fetch_mixed(cx, page, reads) {
                return None;
            }
            self.core.pager(index).load_mixed(cx, page)?;
        }
    }

    /// Takes a message with a position below `limit` from its lane, reading a page if needed.
    pub(crate) fn take_ready(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        limit: u64,
        next: &mut Next<'_>,
        reads: &mut PageReads,
    ) -> TakeResult {
        loop {
            let queue = self.core.queue_mut(index);
            let (mut fresh, mut all) = (ListKey::default(), u32::MAX);
            let (wait_lists, visits) = match next {
                Next::Oldest => (&mut fresh, &mut all),
                Next::Any(walk) => (&mut walk.wait_lists, &mut walk.visits),
            };
            if queue.throttled.in_wait_lists() > 0
                && let Some(head) =
                    Waker::new(queue).take_from_wait_lists(wait_lists, limit, visits)
            {
                match head {
                    Head::Message(slot) => return TakeResult::Message(slot),
                    Head::InPage(page) => {
                        if !self.core.pager(index).fetch_mixed(cx, page, reads) {
                            return TakeResult::OutOfReads;
                        }
                        self.core.pager(index).load_mixed(cx, page);
                        continue;
                    }
                }
            }
            let taken = match next {
                Next::Oldest => queue.lanes.take_oldest(&queue.state.entries, limit),
                Next::Any(walk) => queue.lanes.take_before(&queue.state.entries, limit, walk),
            };
            match taken {
                Taken::Message(slot) => {
                    self.core.gate().unwake(cx.now, index, slot);
                    return TakeResult::Message(slot);
                }
                Taken::Nothing => return TakeResult::Nothing,
                Taken::InPage(lane) => {
                    let mut pager = self.core.pager(index);
                    if !pager.load_next(cx, lane, Subset::All, reads) {
                        return TakeResult::OutOfReads;
                    }
                }
            }
        }
    }
}

/// Selects the next message to take from a queue's lanes.
pub(crate) enum Next<'a> {
    /// An individually throttled message (it was first in its lane), or else the oldest ready one.
    Oldest,
    /// Any ready message, visiting each once.
    Any(&'a mut LaneWalk),
}

/// The result of taking a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakeResult {
    Message(Slot),
    Nothing,
    /// A page must be read, but it is still being fetched or this step's read budget is exhausted.
    OutOfReads,
}
