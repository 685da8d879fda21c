//! Searches a queue and its dead-letter queue for all messages of a backup's batch in one pass, and
//! then stores those that both lack (ADR 40).

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::BrowseError;
use tanda_model::manage::import::{Reply, RestoreError, RestoreMessages};
use tanda_model::{AdminReply, MessageId, QueueId, ReplyTo};

use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::restore::MessageRestorer;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::PageReader;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::record::saved::SavedBatch;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::storage::Storage;
use crate::storage::fetches::Waiter;

#[derive(Debug)]
pub(crate) struct Restoring {
    request: RestoreMessages,
    owner: ReplyTo,
    passes: Vec<(QueueId, Stage)>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Memory(Slot),
    Pages(PageCursor),
    Over,
}

impl Restoring {
    pub(super) fn start(
        store: &mut QueueStore,
        index: QueueIndex,
        owner: ReplyTo,
        request: RestoreMessages,
    ) -> Result<Self, RestoreError> {
        let source = store.queues().dedup_owner(index);
        if store.queue(source).is_transient() {
            return Err(RestoreError::NotDurable);
        }
        let messages = SavedBatch::decode(&request.batch)?;
        let ids: BTreeSet<_> = messages.iter().map(|it| it.image.id).collect();
        let mut passes = Vec::new();
        for index in store.lookup().with_dead_letters(source) {
            let queue = store.queue_mut(index);
            queue.windows.missing.open(owner, ids.clone());
            passes.push((queue.identity().id, Stage::Memory(0)));
        }
        Ok(Self {
            request,
            owner,
            passes,
        })
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        inbound: &mut Inbound,
        index: QueueIndex,
    ) -> Option<AdminReply> {
        let searched = self.search(cx, core);
        if searched == Ok(false) {
            return None;
        }
        let missing = self.close(core);
        let outcome = searched.map_err(RestoreError::Queue).and_then(|_| {
            MessageRestorer::new(core, inbound, index).restore(cx, &self.request, missing)
        });
        Some(Reply::RestoreMessages(outcome).into())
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

    /// Returns the IDs that neither queue has.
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
    let mut reads = PageReads::new(Waiter::job(owner));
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
