//! Takes messages out of their lanes and lists, from memory or from pages.

use tanda_model::ReplyTo;
use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::READS_MAX;
use crate::leader::paging::pager::LoadedPage;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::browse::found::Found;
use crate::leader::queue::lanes::extract::{Extracted, Extractor};
use crate::leader::store::QueueStore;
use crate::state::queue::entries::{Location, Slot};
use crate::storage::fetches::Waiter;

const LOADED_PAGES_MAX: usize = 256;

/// Serves one request. It loads only pages with a wanted message, and pages the others out again.
#[derive(Debug)]
pub(super) struct Taker {
    index: QueueIndex,
    owner: ReplyTo,
    extractor: Extractor,
    loaded: Vec<LoadedPage>,
}

/// Why a message has not been taken.
#[derive(Clone, Copy, Debug)]
pub(super) enum NotTaken {
    /// Its page has been loaded; ask again with its new place.
    Loaded,
    /// The walk to it continues in the next slice.
    Walking,
    /// The operation continues when a background read has completed.
    Fetching,
    /// The request may load no more pages.
    PageLimit,
    InUse,
    Unreadable,
}

impl Taker {
    pub(super) fn new(index: QueueIndex, owner: ReplyTo) -> Self {
        Self {
            index,
            owner,
            extractor: Extractor::default(),
            loaded: Vec::new(),
        }
    }

    /// The same slice must remove, move or hold the message.
    pub(super) fn take(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        found: &Found,
    ) -> Result<Slot, NotTaken> {
        let slot = self.load(cx, core, found)?;
        // A letter that is on its way to another group can no longer be stopped.
        let (queue, position) = (core.queue_mut(self.index), found.message.position);
        let waiter = queue.pending_dead_letters.waiting.at(position);
        let is_local =
            waiter.is_some_and(|it| it.is_tried() && !it.is_in_doubt && it.kind.reason().is_some());
        let is_letter = is_local && found.location == Location::DeadLettering;
        let extracted = if matches!(found.location, Location::Parked | Location::Stopped)
            || is_letter
                && queue
                    .pending_dead_letters
                    .waiting
                    .remove(position)
                    .is_some()
        {
            Extracted::Taken
        } else {
            self.extractor.take(queue, slot)
        };
        match extracted {
            Extracted::Taken => {
                core.gate().unwake(cx.now, self.index, slot);
                Ok(slot)
            }
            Extracted::Later => Err(NotTaken::Walking),
            Extracted::InUse => Err(NotTaken::InUse),
        }
    }

    /// Returns the slot of a message in memory, and otherwise loads its page.
    pub(super) fn load(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        found: &Found,
    ) -> Result<Slot, NotTaken> {
        if let Some(slot) = found.slot {
            return Ok(slot);
        }
        if self.loaded.len() >= LOADED_PAGES_MAX {
            return Err(NotTaken::PageLimit);
        }
        let (queues, storage) = store.queues_and_storage();
        let (queue, fetches) = (queues.at(self.index), &mut storage.fetches);
        let mut reads = PageReads::new(Waiter::operation(self.owner));
        if let Some(page) = found.page(queue)
            && !reads.take(cx.journal, fetches, queue, found.lane, page)
        {
            return Err(NotTaken::Fetching);
        }
        let mut pager = store.pager(self.index);
        let loaded = match found.mixed_page {
            Some(page) => pager.load_mixed(cx, page).map(drop),
            None => pager
                .load_page_of(cx, found.lane, found.message.position)
                .map(|it| self.loaded.push(it)),
        };
        Err(loaded.map_or(NotTaken::Unreadable, |()| NotTaken::Loaded))
    }

    /// Runs one slice of paging out. Returns true after the last.
    pub(super) fn finish(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore) -> bool {
        for _ in 0..READS_MAX {
            let Some(page) = self.loaded.pop() else {
                return true;
            };
            store.pager(self.index).page_out_rest(cx, &page);
        }
        false
    }
}
