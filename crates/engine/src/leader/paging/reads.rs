//! Decides whether a page may be read now, and what a queue may do while it waits for a read.

use tanda_model::Millis;
use tanda_model::ids::QueueIndex;

use super::READS_MAX;
use super::prefetch::Prefetcher;
use crate::Journal;
use crate::leader::queue::Queue;
use crate::storage::fetches::{Fetches, Read, Waiter};
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;

const FEW_LANES: u64 = 4;

/// The page reads that one slice of work has left.
#[derive(Debug)]
pub(crate) struct PageReads {
    pub(crate) left: u32,
    pub(crate) waiter: Waiter,
}

impl PageReads {
    pub(crate) const fn new(waiter: Waiter) -> Self {
        let left = READS_MAX;
        Self { left, waiter }
    }

    /// Spends one read on a page of `lane`, or on a mixed page. False if none is left, or if the
    /// page is still being fetched.
    pub(crate) fn take(
        &mut self,
        journal: &mut dyn Journal,
        fetches: &mut Fetches,
        queue: &Queue,
        lane: u32,
        page: &PageRef,
    ) -> bool {
        if self.left == 0 {
            return false;
        }
        let is_fetched = fetches.fetch(journal, Read::Page(page.slot), self.waiter);
        // Many lanes or groups take turns, so their later pages would leave the cache unused.
        let is_ready = matches!(page.kind, PageKind::Lane | PageKind::Ready);
        if matches!(self.waiter, Waiter::Operation(..))
            || is_ready && queue.lanes.active() <= FEW_LANES
        {
            Prefetcher { journal, queue }.pages_after(lane, page);
        }
        self.left -= u32::from(is_fetched);
        is_fetched
    }
}

/// The work of a queue that is not scheduled until a read completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadWait {
    None,
    /// Timers, and the pages of ordering groups.
    Timers,
    /// Deliveries too.
    All,
}

impl ReadWait {
    #[inline]
    pub(crate) fn of(fetches: &Fetches, index: QueueIndex, queue: &Queue, now: Millis) -> Self {
        if fetches.is_empty() {
            return Self::None;
        }
        let waits = |waiter: fn(QueueIndex) -> Waiter| fetches.is_waiting(waiter(index));
        // Expiry needs room for its dead letters, and deliveries follow expiry.
        let holds_timers = waits(Waiter::Release)
            || queue.pending_dead_letters.room() == 0 && waits(Waiter::DeadLetters);
        if waits(Waiter::Queue) || waits(Waiter::Overflow) || holds_timers && queue.has_expired(now)
        {
            Self::All
        } else if holds_timers {
            Self::Timers
        } else {
            Self::None
        }
    }
}
