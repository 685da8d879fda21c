//! The operations of a queue's restore, which find the messages of a backup's batch and store
//! those that are missing (ADR 40).

use std::collections::BTreeSet;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::import::{FindMessages, KnownJob, Reply, RestoreError, RestoreMessages};
use tanda_model::{AdminReply, DepartureReason, MessageId, ReplyTo};

use super::bulk_search::BulkSearch;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::message_ids::{TAIL_MASK, letter_tail};
use crate::leader::enqueue::restore::MessageRestorer;
use crate::leader::queue::browse::missing::WantedIds;
use crate::leader::store::QueueStore;
use crate::record::saved::SavedMessageBatch;

#[derive(Debug)]
pub(crate) struct Restoring {
    request: RestoreMessages,
    search: BulkSearch,
}

#[derive(Debug)]
pub(crate) struct Finding {
    /// Each requested ID, with the known bits of the ID that its message has in this queue.
    ids: Vec<(MessageId, MessageId)>,
    search: BulkSearch,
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
        let mut ids = BTreeSet::from_iter(SavedMessageBatch::ids(&request.batch)?);
        for id in &request.found {
            ids.remove(id);
        }
        let mask = u128::MAX;
        let search = BulkSearch::start(store, source, owner, &WantedIds { mask, ids });
        Ok(Self { request, search })
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        inbound: &mut Inbound,
        index: QueueIndex,
    ) -> Option<AdminReply> {
        let searched = self.search.slice(cx, core)?;
        let outcome = searched.map_err(RestoreError::Queue).and_then(|missing| {
            MessageRestorer::new(core, inbound, index).restore(cx, &self.request, missing)
        });
        Some(Reply::RestoreMessages(outcome).into())
    }
}

impl Finding {
    pub(super) fn start(
        store: &mut QueueStore,
        index: QueueIndex,
        owner: ReplyTo,
        request: FindMessages,
    ) -> Self {
        let source = store.queues().dedup_owner(index);
        let queue = store.queue(source).identity().id;
        let with_bits = |id| match request.as_dead_letters {
            true => (id, MessageId(letter_tail(id, queue).into())),
            false => (id, id),
        };
        let ids: Vec<_> = request.ids.into_iter().map(with_bits).collect();
        let wanted = WantedIds {
            mask: if request.as_dead_letters {
                TAIL_MASK
            } else {
                u128::MAX
            },
            ids: ids.iter().map(|(_, bits)| *bits).collect(),
        };
        let search = BulkSearch::start(store, source, owner, &wanted);
        Self { ids, search }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore) -> Option<AdminReply> {
        let found = self.search.slice(cx, store)?.map(|missing| {
            let found = self.ids.iter().filter(|(_, bits)| !missing.contains(bits));
            found.map(|(id, _)| *id).collect()
        });
        Some(Reply::FindMessages(found).into())
    }
}

/// The messages of a batch that a queue knows by their deduplication keys. In doubt, a message is
/// unknown.
pub(super) fn known_jobs(
    store: &QueueStore,
    index: QueueIndex,
    batch: &[u8],
) -> Result<Vec<(MessageId, KnownJob)>, RestoreError> {
    let keys = &store.queue(store.queues().dedup_owner(index)).dedup;
    let known = SavedMessageBatch::decode(batch)?
        .into_iter()
        .filter_map(|saved| {
            let (id, holder) = (saved.image.id, keys.image_of(saved.dedup?)?);
            let is_completed = holder.outcome.is_some_and(|it| {
                matches!(
                    it.reason(),
                    DepartureReason::Acknowledged | DepartureReason::DeliveredNoAck
                ) && !it.is_from_dead_letter_queue()
            });
            let is_successor = holder.id > id && holder.belongs_to(saved.image.key) == Some(true);
            let known = match (holder.id == id, holder.left) {
                (true, None) => KnownJob::Present,
                (true, Some(_)) if is_completed => KnownJob::Completed,
                (false, None) => KnownJob::SentAgain,
                (false, Some(_)) if is_completed && is_successor => KnownJob::SentAgain,
                (_, Some(_)) => return None,
            };
            Some((id, known))
        });
    Ok(known.collect())
}
