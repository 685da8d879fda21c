//! Ends deduplication keys, when they expire or earlier, and logs that for the replicas.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{DepartureReason, MessageId, Millis};

use super::QueueStore;
use super::messages::Messages;
use super::recorder::Recorder;
use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::record::dedup_key::KeyImage;
use crate::record::image::{begin_counted, finish_counted};
use crate::record::{Kind, POSITIONS_MAX};
use crate::state::messages::{MessageChange, outcome_of};
use crate::state::queue::dedup::{Dedup, FORGOTTEN};
use crate::state::queue::entries::{Flags, Slot};

/// A key as the queue that holds it knows it, with its message.
pub(crate) type HeldKey = (u128, MessageId);

/// What a removal does with the deduplication keys of its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyFate {
    /// Their windows start.
    Remember,
    Forget,
}

pub(crate) struct DedupKeys<'a>(pub(crate) &'a mut QueueStore);

impl DedupKeys<'_> {
    /// Like [`Messages::remove_all`].
    pub(crate) fn remove_messages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        (reason, fate): (DepartureReason, KeyFate),
    ) {
        if fate == KeyFate::Remember {
            return Messages::new(self.0).remove_all(cx, index, slots, reason);
        }
        for slots in slots.chunks(POSITIONS_MAX) {
            let keys = Vec::from_iter(slots.iter().filter_map(|it| self.of_message(index, *it)));
            self.0.atomically(cx, &[index], |store, cx| {
                Messages::new(store).remove_all(cx, index, slots, reason);
                DedupKeys(store).forget(cx, index, &keys);
            });
        }
    }

    /// Removes cancelled messages that no consumer holds.
    pub(crate) fn cancel_messages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slots: &[Slot],
        fate: KeyFate,
    ) {
        Recorder::new(self.0, index).record(slots, EventKind::Cancelled);
        self.remove_messages(cx, index, slots, (DepartureReason::Cancelled, fate));
        let queue = self.0.queue_mut(index);
        // The next message of an ordering group must not overtake one that a crash would restore.
        queue.stored_lsn = queue.last_lsn;
        Activity::rare_mut(queue, cx.now).cancelled += slots.len() as u64;
    }

    fn of_message(&self, index: QueueIndex, slot: Slot) -> Option<HeldKey> {
        let entry = self.0.queue(index).entries.at(slot);
        let id = entry.flags.has(Flags::DEDUP).then_some(entry.id)?;
        let owner = self.0.queue(self.0.queues().dedup_owner(index));
        Some((owner.dedup.key_of(id)?, id))
    }

    /// The keys of queued messages, as they will be once the messages have left.
    pub(super) fn after_departure(
        &self,
        index: QueueIndex,
        slots: &[Slot],
        now: Millis,
        reason: DepartureReason,
    ) -> Vec<KeyImage> {
        let image = |&slot| {
            let (key, id) = self.of_message(index, slot)?;
            let outcome = outcome_of(self.0.queues(), index, slot, reason);
            Some(KeyImage {
                key,
                id,
                left: Some(now),
                outcome,
            })
        };
        slots.iter().filter_map(image).collect()
    }

    pub(crate) fn forget(&mut self, cx: &mut Cx<'_>, index: QueueIndex, keys: &[HeldKey]) {
        let images = keys.iter().map(|&(key, id)| KeyImage {
            left: Some(FORGOTTEN),
            ..KeyImage::held(key, id)
        });
        self.write(cx, index, &Vec::from_iter(images));
    }

    /// Drops at most `budget` keys whose window has passed by `until`.
    pub(crate) fn expire(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        until: Millis,
        budget: usize,
    ) {
        let queue = self.0.queue_mut(index);
        let window_ms = queue.settings().dedup_window_ms;
        if let Some(dedup) = queue.state.dedup.allocated_mut() {
            dedup.expire(window_ms, until, budget);
        }
        if queue.dedup.should_log_expiry() {
            self.log_expiry(cx, index);
        }
    }

    /// Lets the replicas drop the keys that the leader has dropped. No reply waits for the record.
    pub(crate) fn log_expiry(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let dedup = self.0.queue_mut(index).state.dedup.allocated_mut();
        if let Some(before) = dedup.and_then(Dedup::take_expiry) {
            self.log_expiry_before(cx, index, before);
        }
    }

    /// The leader must have no key whose window started before this time.
    pub(crate) fn log_expiry_before(&mut self, cx: &mut Cx<'_>, index: QueueIndex, before: Millis) {
        let store = &mut *self.0;

        let queue = store.queue(index).identity().id;
        begin_counted(&mut store.record, Kind::Remembered, queue, cx.now);
        finish_counted(&mut store.record, 0);
        store.record.extend_from_slice(&before.0.to_be_bytes());
        store.append(cx);
    }

    pub(super) fn write(&mut self, cx: &mut Cx<'_>, index: QueueIndex, keys: &[KeyImage]) {
        if keys.is_empty() {
            return;
        }
        let store = &mut *self.0;
        let owner = store.queues().dedup_owner(index);
        let queue = store.queue(owner).identity().id;
        begin_counted(&mut store.record, Kind::Remembered, queue, cx.now);
        finish_counted(&mut store.record, keys.len().try_into().unwrap_or(u32::MAX));
        for &image in keys {
            image.encode(&mut store.record);
            store.apply(owner, MessageChange::Remembered(image));
        }
        store.queue_mut(owner).last_lsn = store.append(cx);
    }
}
