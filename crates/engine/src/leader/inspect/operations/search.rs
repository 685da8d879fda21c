//! Searches one queue for a message id, in slices. Only leases are indexed by id.

use tanda_model::ids::QueueIndex;
use tanda_model::{MessageId, ReplyTo};

use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::{Found, PageReader};
use crate::leader::queue::browse::windows::Place;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::storage::Storage;
use crate::storage::fetches::Waiter;

/// A search in progress. Its window follows the message into and out of pages, so one pass misses
/// nothing, and each later slice returns the message's present place.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) id: MessageId,
    owner: ReplyTo,
    stage: Stage,
    has_skipped_page: bool,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Memory(Slot),
    Pages(PageCursor),
    Over,
}

pub(super) enum Searched {
    /// The message, whose content is fetched.
    Found(Found),
    More,
    Absent,
    /// The message may be in a page that cannot be read.
    Unreadable,
}

impl Search {
    /// [`Self::close`] must follow.
    pub(super) fn open(queue: &mut Queue, owner: ReplyTo, id: MessageId) -> Self {
        queue.windows.open_for(owner, id);
        let mut search = Self {
            id,
            owner,
            stage: Stage::Memory(0),
            has_skipped_page: false,
        };
        if let Some(lease) = queue.leases.find(id) {
            search.stage = search.in_memory(queue, lease.slot);
        }
        search
    }

    pub(super) fn close(&self, queue: &mut Queue) {
        queue.windows.close(self.owner);
    }

    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
    ) -> Searched {
        let QueueParts { queue, storage, .. } = store.queue_parts(index);
        if let Stage::Memory(from) = self.stage {
            self.stage = self.in_memory(queue, from);
        }
        if let Stage::Pages(cursor) = self.stage {
            self.stage = self.in_pages(cx, queue, storage, cursor);
        }
        let window = queue.windows.of(self.owner);
        match (window.and_then(|it| it.first(&queue.state)), self.stage) {
            (Some(found), _) => {
                let (fetches, waiter) = (&mut storage.fetches, Waiter::operation(self.owner));
                match found.content_read(queue) {
                    Some(read) if !fetches.fetch(cx.journal, read, waiter) => Searched::More,
                    _ => Searched::Found(found),
                }
            }
            (None, Stage::Over) if self.has_skipped_page => Searched::Unreadable,
            (None, Stage::Over) => Searched::Absent,
            (None, _) => Searched::More,
        }
    }

    fn in_memory(&self, queue: &mut Queue, from: Slot) -> Stage {
        let entries = &queue.state.entries;
        if let Some(slot) = entries
            .live_slots(from, SLICE_SLOTS)
            .find(|it| entries.at(*it).id == self.id)
        {
            if let Some(window) = queue.windows.of(self.owner) {
                window.offer(entries.at(slot).position, Place::Memory(slot));
            }
            return Stage::Over;
        }
        match from.saturating_add(SLICE_SLOTS) {
            next if next < entries.slots() => Stage::Memory(next),
            _ if queue.paged() == 0 => Stage::Over,
            _ => Stage::Pages(PageCursor::default()),
        }
    }

    fn in_pages(
        &mut self,
        cx: &mut Cx<'_>,
        queue: &mut Queue,
        storage: &mut Storage,
        mut cursor: PageCursor,
    ) -> Stage {
        let (mut visits, journal) = (SLICE_SLOTS, &mut *cx.journal);
        let mut reader = PageReader { storage, journal };
        let mut reads = PageReads::new(Waiter::operation(self.owner));
        while reads.left > 0 {
            let before = cursor;
            let Some(page) = queue.next_page(&mut cursor, &mut visits, |it| it.may_hold(self.id))
            else {
                return if visits == 0 {
                    Stage::Pages(cursor)
                } else {
                    Stage::Over
                };
            };
            let fetches = &mut reader.storage.fetches;
            if !reads.take(reader.journal, fetches, queue, cursor.lane, page) {
                return Stage::Pages(before);
            }
            let messages = reader.read(queue, cursor.lane, page);
            self.has_skipped_page |= messages.is_none();
            if let Some(found) = messages
                .iter()
                .flatten()
                .find(|it| it.message.id == self.id)
            {
                if let Some(window) = queue.windows.of(self.owner) {
                    window.offer_paged(*found);
                }
                return Stage::Over;
            }
        }
        Stage::Pages(cursor)
    }
}
