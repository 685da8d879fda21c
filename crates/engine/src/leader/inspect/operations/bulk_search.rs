//! Searches a queue and its automatic dead-letter queue for many IDs in one pass (ADR 40).

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::BrowseError;
use tanda_model::{MessageId, QueueId, ReplyTo};

use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::PageReader;
use crate::leader::queue::browse::missing::WantedIds;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::storage::Storage;
use crate::storage::fetches::Waiter;

#[derive(Debug)]
pub(super) struct BulkSearch {
    owner: ReplyTo,
    passes: Vec<(QueueId, Stage)>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Memory(Slot),
    Pages(PageCursor),
    Over,
}

impl BulkSearch {
    pub(super) fn start(
        store: &mut QueueStore,
        source: QueueIndex,
        owner: ReplyTo,
        wanted: &WantedIds,
    ) -> Self {
        let mut passes = Vec::new();
        for index in store.lookup().with_dead_letters(source) {
            let queue = store.queue_mut(index);
            queue.windows.missing.open(owner, wanted.clone());
            passes.push((queue.identity().id, Stage::Memory(0)));
        }
        Self { owner, passes }
    }

    /// Runs one slice. After the last, returns the IDs that neither queue has.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
    ) -> Option<Result<BTreeSet<MessageId>, BrowseError>> {
        let searched = self.search(cx, store);
        if searched == Ok(false) {
            return None;
        }
        let missing = self.close(store);
        Some(searched.map(|_| missing))
    }

    /// Returns true when both queues have been searched.
    fn search(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore) -> Result<bool, BrowseError> {
        for (id, stage) in &mut self.passes {
            let index = store.index_of(*id).ok_or(BrowseError::NotFound)?;
            let QueueParts { queue, storage, .. } = store.queue_parts(index);
            *stage = match *stage {
                Stage::Memory(from) => search_memory(queue, from),
                Stage::Pages(cursor) => search_pages(cx, queue, storage, self.owner, cursor)?,
                Stage::Over => continue,
            };
            return Ok(false);
        }
        Ok(true)
    }

    fn close(&self, store: &mut QueueStore) -> BTreeSet<MessageId> {
        let each = self.passes.iter().filter_map(|(id, _)| {
            let index = store.index_of(*id)?;
            Some(store.queue_mut(index).windows.missing.close(self.owner))
        });
        each.reduce(|a, b| &a & &b).unwrap_or_default()
    }
}

fn search_memory(queue: &mut Queue, from: Slot) -> Stage {
    let Queue { state, windows, .. } = queue;
    for slot in state.entries.live_slots(from, SLICE_SLOTS) {
        windows.missing.on_seen(state.entries.at(slot).id);
    }
    match from.saturating_add(SLICE_SLOTS) {
        next if next < state.entries.slots() => Stage::Memory(next),
        _ => Stage::Pages(PageCursor::default()),
    }
}

fn search_pages(
    cx: &mut Cx<'_>,
    queue: &mut Queue,
    storage: &mut Storage,
    owner: ReplyTo,
    mut cursor: PageCursor,
) -> Result<Stage, BrowseError> {
    let mut visits = SLICE_SLOTS;
    let mut reads = PageReads::new(Waiter::operation(owner));
    while reads.left > 0 {
        let before = cursor;
        let missing = &queue.windows.missing;
        let next = queue.next_page(&mut cursor, &mut visits, |it| missing.may_be_in(owner, it));
        let page = match next {
            Some(page) => page,
            None if visits == 0 => break,
            None => return Ok(Stage::Over),
        };
        if !reads.take(cx.journal, &mut storage.fetches, queue, cursor.lane, page) {
            return Ok(Stage::Pages(before));
        }
        let journal = &mut *cx.journal;
        let messages = PageReader { storage, journal }.read(queue, cursor.lane, page);
        for found in messages.ok_or(BrowseError::Unreadable)? {
            queue.windows.missing.on_seen(found.message.id);
        }
    }
    Ok(Stage::Pages(cursor))
}
