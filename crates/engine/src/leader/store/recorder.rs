//! Decides which events enter the history of a queue's messages.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::{EventConsumer, EventKind, HistoryEvent, MessageHistory};
use tanda_model::settings::HistoryMode;
use tanda_model::{DeadLetterReason, DeliveryBatch, MessageId};

use super::QueueStore;
use crate::leader::history::Tenant;
use crate::leader::inspect::activity::Activity;
use crate::leader::queue::Queue;
use crate::leader::queue::leases::error_text;
use crate::state::queue::entries::Slot;

/// Writes and reads the history of one queue. An automatic dead-letter queue uses its source's,
/// because a message keeps its id between the two.
#[derive(derive_more::Constructor)]
pub(crate) struct Recorder<'a> {
    store: &'a mut QueueStore,
    index: QueueIndex,
}

impl Recorder<'_> {
    /// Whether a queue may record events that are no failure. Cheap enough for every message.
    #[inline(always)]
    pub(crate) fn may_record_all(queue: &Queue) -> bool {
        queue.settings().history == HistoryMode::All || queue.is_dead_letter()
    }

    /// Call while the messages are in the queue.
    #[inline(never)]
    pub(crate) fn record(&mut self, slots: &[Slot], kind: EventKind) {
        for slot in slots {
            self.record_by(*slot, kind, None, &[]);
        }
    }

    /// Records what a consumer has done with a message.
    #[inline(never)]
    pub(crate) fn record_by(
        &mut self,
        slot: Slot,
        kind: EventKind,
        consumer: Option<EventConsumer>,
        error: &[u8],
    ) {
        let entry = self.store.queue(self.index).entries.at(slot);
        if !self.wants(entry.id, kind) {
            return;
        }
        let event = HistoryEvent {
            at: self.store.metrics.now,
            kind,
            attempt: entry.deliveries,
            consumer,
            error: (!error.is_empty()).then(|| error_text(error).into()),
        };
        let key = &self.store.queue(self.index).keys.at(entry.lane).name;
        self.push(self.store.histories.tenant(key.as_bytes()), entry.id, event);
    }

    #[cold]
    pub(crate) fn record_deliveries(
        &mut self,
        batch: &DeliveryBatch,
        consumer: Option<&EventConsumer>,
    ) {
        let (at, kind) = (self.store.metrics.now, EventKind::Delivered);
        for item in &batch.items {
            if self.wants(item.id, kind) {
                self.push(
                    self.store
                        .histories
                        .tenant(item.fairness_key.of(&batch.keys)),
                    item.id,
                    HistoryEvent {
                        at,
                        kind,
                        attempt: item.deliveries,
                        consumer: consumer.cloned(),
                        error: None,
                    },
                );
            }
        }
    }

    pub(crate) fn read(&self, id: MessageId) -> MessageHistory {
        let owner = self.owner();
        let timeline = self
            .store
            .histories
            .of(owner.identity().id, id)
            .cloned()
            .unwrap_or_default();
        let since = owner
            .activity
            .as_ref()
            .map_or(self.store.metrics.now, |it| it.history_since());
        MessageHistory {
            since: (owner.settings().history != HistoryMode::Off).then_some(since),
            omitted: timeline.omitted,
            events: timeline.events,
        }
    }

    fn wants(&self, id: MessageId, kind: EventKind) -> bool {
        let owner = self.owner();
        let mode = owner.settings().history;
        if mode != HistoryMode::Failures {
            return mode == HistoryMode::All;
        }
        // These are routine, but they tell how a message that has failed left the queue.
        if matches!(
            kind,
            EventKind::Acked
                | EventKind::Replaced
                | EventKind::Dropped(DeadLetterReason::MaxLength)
        ) {
            return self.store.histories.of(owner.identity().id, id).is_some();
        }
        !matches!(kind, EventKind::Published | EventKind::Delivered)
    }

    fn push(&mut self, tenant: Tenant, id: MessageId, event: HistoryEvent) {
        let queues = &mut self.store.state.queues;
        let owner = queues.at_mut(queues.dedup_owner(self.index));
        Activity::of(owner, event.at);
        self.store
            .histories
            .push(owner.identity().id, tenant, id, event, |queue, at| {
                if let Some(index) = queues.index_of(queue)
                    && let Some(it) = &mut queues.at_mut(index).activity
                {
                    it.set_history_since(at.after_ms(1).max(it.history_since()));
                }
            });
    }

    fn owner(&self) -> &Queue {
        self.store
            .queue(self.store.state.queues.dedup_owner(self.index))
    }
}
