//! Removes the messages that debounce has replaced. Their successors are logged first, so a crash
//! can keep both but never lose both. The new jobs of a blocked batch are removed here too, so that
//! they cause no overflow.

use std::collections::BTreeMap;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{DepartureReason, MessageId};

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::extract::{Extracted, Extractor};
use crate::leader::queue::ordering::debounce::{Debounced, is_replaceable};
use crate::leader::store::QueueStore;
use crate::leader::store::dedup_keys::{DedupKeys, KeyFate};
use crate::leader::store::job_batches::JobBatchLog;
use crate::leader::store::recorder::Recorder;
use crate::state::queue::entries::{Location, Slot};

/// The replaced messages of the open record or atomic step.
#[derive(Debug, Default)]
pub(crate) struct Replacements(BTreeMap<(QueueIndex, MessageId), Slot>);

impl Replacements {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The message of which a new one is a duplicate. A replaced message counts as removed.
    #[inline]
    pub(crate) fn original(
        &self,
        cx: &Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
        dedup: Option<u128>,
    ) -> Option<MessageId> {
        let id = store.remembered(cx, index, dedup)?;
        let queue = store.queue(index);
        let is_freed = (self.0.get(&(index, id)))
            .is_some_and(|it| queue.settings().frees_replaced_keys() || is_cancelled(queue, *it));
        (!is_freed).then_some(id)
    }

    /// Call after the new message is admitted. One that waits for a script is in no group yet.
    #[cold]
    pub(super) fn add(&mut self, index: QueueIndex, queue: &mut Queue, new: Slot, it: Debounced) {
        let new = queue.state.entries.at(new);
        if new.location == Location::Behind && !it.replaced.is_empty() {
            queue.groups.bursts.on_replaced(new, it.began_at);
            self.insert(index, queue, &it.replaced);
        }
    }

    pub(super) fn insert(&mut self, index: QueueIndex, queue: &Queue, replaced: &[Slot]) {
        for &slot in replaced {
            self.0.insert((index, queue.entries.at(slot).id), slot);
        }
    }

    #[cold]
    pub(super) fn remove(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore) {
        let all = core::mem::take(&mut self.0).into_iter();
        let all: Vec<_> = all.map(|((index, id), slot)| (index, slot, id)).collect();
        for run in all.chunk_by(|a, b| a.0 == b.0) {
            let Some(&(index, ..)) = run.first() else {
                continue;
            };
            let store = &mut *store.changing(index);
            let (queue, mut extractor) = (store.queue_mut(index), Extractor::default());
            // All are taken first, because removing a head promotes the next message. The
            // settlements of a transaction may have promoted one already.
            let taken = run.iter().filter_map(|&(_, slot, id)| {
                queue.entries.live(slot).filter(|it| it.id == id)?;
                (is_replaceable(queue, slot) && extractor.take(queue, slot) == Extracted::Taken)
                    .then_some(slot)
            });
            let mut slots: Vec<_> = taken.collect();
            let cancelled = Vec::from_iter(slots.extract_if(.., |it| is_cancelled(queue, *it)));
            let fate = match queue.settings().frees_replaced_keys() {
                true => KeyFate::Forget,
                false => KeyFate::Remember,
            };
            if !cancelled.is_empty() {
                DedupKeys(store).cancel_messages(cx, index, &cancelled, KeyFate::Forget);
            }
            Recorder::new(store, index).record(&slots, EventKind::Replaced);
            let queue = store.queue(index);
            let batches = Vec::from_iter(slots.iter().filter_map(|it| queue.job_batch_of(*it)));
            DedupKeys(store).remove_messages(cx, index, &slots, (DepartureReason::Replaced, fate));
            JobBatchLog::new(store, index).count_replaced(cx, &batches);
            // A successor must not overtake a message that a crash would restore.
            let queue = store.queue_mut(index);
            queue.stored_lsn = queue.last_lsn;
        }
    }
}

fn is_cancelled(queue: &Queue, slot: Slot) -> bool {
    (queue.job_batches.as_ref()).is_some_and(|it| it.is_cancelled(slot))
}
