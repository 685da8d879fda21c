//! Handles publish requests.

mod diverted;
pub(crate) mod last_target;
pub(crate) mod routed;

use tanda_model::ids::QueueIndex;
use tanda_routing::LastRoute;

use self::last_target::LastTarget;
use crate::leader::context::Cx;
use crate::leader::deferred::{DIVERTED, ReplyBuilder, UNDECIDED};
use crate::leader::enqueue::writer::SharedBody;
use crate::leader::queue::incoming::{Incoming, Intake, MessageKeys};
use crate::leader::store::RECORD_BYTES;
use crate::manage::monitor::Counter;
use crate::record::stored::{StoredHead, StoredMessage};
use crate::state::messages::MessageChange;
use crate::{
    Engine, Event, Lsn, MessageId, PublishBatch, PublishError, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueId, ReplyTo, Span,
};

impl Engine {
    /// The id of the earlier message with this deduplication key.
    pub(crate) fn remembered(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        dedup: Option<u128>,
    ) -> Option<MessageId> {
        let key = dedup?;
        self.state
            .queues
            .at_mut(index)
            .expire_dedup_keys(cx.now, usize::MAX);
        self.state.queues.at(index).dedup.find(key)
    }

    pub(crate) fn intake(&self, index: QueueIndex) -> Intake<'_> {
        Intake {
            queue: self.state.queues.at(index),
            limits: &self.config.limits,
        }
    }

    pub(crate) fn on_publish(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, batch: &PublishBatch) {
        if self.scripts.are_used() && !self.has_script_capacity(batch) {
            // Reject before storing anything, so that the producer can retry the whole batch.
            return refuse_overloaded(cx, reply, batch.items.len());
        }
        let begin = cx.journal.end();
        let before = (self.store.stored, self.store.spilled);
        let mut results = Vec::with_capacity(batch.items.len());
        let mut answer = ReplyBuilder::new(reply);
        let mut after = Lsn::ZERO;
        let (mut target, mut route) = (LastTarget::default(), LastRoute::default());
        for (at, item) in batch.items.iter().enumerate() {
            let new = BatchItem { item, batch, at };
            let result = match item.target {
                PublishTarget::Refused(error) => PublishResult::Refused(error),
                PublishTarget::Route | PublishTarget::Topic => {
                    let stored = self.publish_routed(cx, new, &mut route, &mut answer);
                    for index in route.queues().unwrap_or_default() {
                        after = after.max(self.state.queues.at(*index).last_lsn);
                    }
                    if item.target == PublishTarget::Topic {
                        // The exchange may have just been created.
                        after = after.max(self.catalog_lsn);
                    }
                    stored.unwrap_or_else(PublishResult::Refused)
                }
                PublishTarget::Name(name) => {
                    let index = self.publish_target(&mut target, name, batch);
                    if index.is_ok_and(|it| self.divert(batch, at, it)) {
                        results.push(DIVERTED);
                        continue;
                    }
                    if let Ok(index) = index {
                        after = after.max(self.state.queues.at(index).last_lsn);
                    }
                    let stored = index.and_then(|index| self.take_one(cx, index, new, &mut answer));
                    stored.unwrap_or_else(PublishResult::Refused)
                }
                PublishTarget::Queues(routes) => {
                    let ids = routes_of(batch, routes);
                    for index in ids.iter().filter_map(|id| self.state.queues.index_of(*id)) {
                        after = after.max(self.state.queues.at(index).last_lsn);
                    }
                    let stored = match batch.as_of {
                        Some(as_of) => self.store_placed(cx, (ids, as_of), new, &mut answer),
                        None => self.store_in_all(cx, ids, new, &mut answer),
                    };
                    stored.unwrap_or_else(PublishResult::Refused)
                }
            };
            if matches!(result, PublishResult::Refused(_)) {
                after = after.max(self.catalog_lsn);
                self.add_reason(&mut answer.reasons, result);
            }
            results.push(result);
        }
        self.finish_store(cx);
        self.monitor.on_publish(batch, &results);
        self.emit_diverted(cx, reply);
        if results.iter().any(is_taken) {
            // Transient messages write no record.
            let end = cx.journal.end();
            after = if end == begin { after } else { end };
        }
        let (stored, spilled) = (self.store.stored - before.0, self.store.spilled - before.1);
        let is_stored = |result: &PublishResult| matches!(result, PublishResult::Stored(_));
        let is_all_spilled = spilled > 0 && spilled == stored && !answer.has_duplicate;
        if is_all_spilled && results.iter().all(is_stored) {
            // A restart removes spilled messages, so their confirms need no sync.
            after = self.catalog_lsn;
        }
        let after = if batch.confirm { after } else { Lsn::ZERO };
        self.scripts
            .deferred_replies
            .reply_to_publish(cx, answer, results, after);
    }

    /// Stores a message with a shared body in all queues or none. Queues with scripts decide later
    /// and independently, with their own copy.
    fn store_in_all(
        &mut self,
        cx: &mut Cx<'_>,
        ids: &[QueueId],
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, .. } = new;
        let incoming = Incoming::new(item, &batch.data);
        let mut targets = Vec::with_capacity(ids.len());
        for id in ids {
            targets.push(self.check_target(cx, *id, &incoming)?.0);
        }
        if targets.is_empty() {
            return Err(PublishError::QueueNotFound);
        }
        targets.sort_unstable();
        targets.dedup();
        self.store_in_each(cx, &targets, new, answer)
    }

    /// Checks one of several targets. Returns no keys if a script will decide.
    pub(crate) fn check_target(
        &mut self,
        cx: &Cx<'_>,
        id: QueueId,
        new: &Incoming<'_>,
    ) -> Result<(QueueIndex, Option<MessageKeys>), PublishError> {
        if self.space.is_full {
            return Err(PublishError::Storage);
        }
        let index = self.state.queues.index_of(id);
        let index = index.ok_or(PublishError::QueueNotFound)?;
        if self.state.queues.at(index).is_dead_letter() {
            return Err(PublishError::ReservedQueueName);
        }
        if self.state.queues.at(index).holds_publishes() {
            return self.intake(index).check_size(new).map(|()| (index, None));
        }
        let keys = self.intake(index).message_keys(new)?;
        if self.remembered(cx, index, keys.dedup).is_none() {
            self.check_room(index, new)?;
        }
        Ok((index, Some(keys)))
    }

    pub(crate) fn take_one(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) -> Result<PublishResult, PublishError> {
        let BatchItem { item, batch, .. } = new;
        self.check_pressure(cx, batch, &[index])?;
        let incoming = Incoming::new(item, &batch.data);
        if !self.state.queues.at(index).holds_publishes() {
            return self.store_one(cx, index, &incoming);
        }
        self.intake(index).check_size(&incoming)?;
        if let Some(id) = self.early_duplicate(cx, index, &incoming) {
            return Ok(PublishResult::Duplicate(id));
        }
        self.wait_for_script(index, new, answer);
        Ok(UNDECIDED)
    }

    /// Stores a classified message unless it is a duplicate.
    pub(crate) fn store_one(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        incoming: &Incoming<'_>,
    ) -> Result<PublishResult, PublishError> {
        self.store_into(cx, index);
        let keys = self.intake(index).message_keys(incoming)?;
        if let Some(id) = self.remembered(cx, index, keys.dedup) {
            return Ok(PublishResult::Duplicate(id));
        }
        if let Err(error) = self.check_room(index, incoming) {
            self.refuse(index, incoming, error);
            return Err(error);
        }
        let id = self.store_message(cx, index, incoming, &keys, None);
        Ok(PublishResult::Stored(id))
    }

    /// Finishes the current record if it is full or belongs to another queue.
    pub(crate) fn store_into(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        if self.store.queue != index || self.store.record.len() >= RECORD_BYTES {
            self.finish_store(cx);
        }
    }

    /// Adds one message to its queue and to the record being built.
    pub(crate) fn store_message(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        keys: &MessageKeys,
        shared: Option<&mut SharedBody>,
    ) -> MessageId {
        if self.store.large.is_some() {
            self.finish_store(cx);
        }
        let queues = shared.as_ref().map_or(1, |shared| shared.queues.max(1));
        let (is_transient, is_spilled) = self.place_transient(index, new, queues);
        if is_transient && (self.store.head.count > 0 || self.store.queue != index) {
            // The message takes a position, and the positions of a record are consecutive.
            self.finish_store(cx);
        }
        let queue = self.state.queues.at(index);
        let (id, position) = (self.ids.next(cx.now), queue.next_position());
        let due = (new.delay_ms > 0).then(|| id.enqueued_at().after_ms(new.delay_ms));
        let key = queue.fairness_key(new);
        #[expect(
            clippy::cast_possible_truncation,
            reason = "checked against message_bytes_max"
        )]
        let message = &StoredMessage {
            key: &key,
            weight: new.weight,
            due,
            dedup: keys.dedup,
            group: keys.group,
            priority: queue.priority(new),
            attributes: !new.attributes.is_empty(),
            unclassified: new.parked.as_ref().map(|parked| parked.known.fields()),
            expires: queue.expiry_of(id, new.ttl_ms, due),
            form: new.form,
            body_len: queue.measure_body(new.form, new.content),
            is_spilled,
            len: (new.content.len() + new.attributes.len()) as u32,
        };
        if new.delay_ms == 0 && [new.ttl_ms, queue.expiry.ttl_ms].contains(&Some(0)) {
            self.note_instant(index, id.enqueued_at());
        }
        let slot = self.apply(
            index,
            MessageChange::Stored {
                id,
                position,
                message,
                is_transient,
            },
        );
        let queue = self.state.queues.at_mut(index);
        self.monitor.count(queue, Counter::Enqueue, 1);
        match &new.parked {
            None => queue.admit(slot, due),
            Some(parked) => queue.park(slot, due, parked.next, &parked.error),
        }
        if is_transient {
            self.store_transient(cx, index, slot, new, shared);
            return id;
        }
        let store = &mut self.store;
        if store.head.count == 0 {
            StoredHead::begin(&mut store.record, queue.identity().id, cx.now);
            store.queue = index;
            (store.head.first_position, store.head.first_id) = (position, id);
        }
        store.head.count += 1;
        let shared = shared.and_then(|shared| shared.at);
        let at = store.encode(message, new, shared);
        store.contents.push((slot, at));
        id
    }

    /// Whether a new message stays in memory only, and whether it is transient but goes to the log
    /// to save memory.
    #[inline]
    fn place_transient(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
        queues: usize,
    ) -> (bool, bool) {
        let queue = self.state.queues.at(index);
        if !queue.takes_as_transient(new) || self.config.is_replicated {
            return (false, false);
        }
        let len = new.content.len();
        let total = self.queue_bytes.saturating_add(len.saturating_mul(queues));
        let spills = self.config.is_hot(queue.memory_counted + len, total);
        self.store.spilled += u64::from(spills);
        (!spills, spills)
    }
}

pub(crate) fn routes_of(batch: &PublishBatch, routes: Span) -> &[QueueId] {
    let start = routes.start as usize;
    batch
        .routes
        .get(start..start + routes.len as usize)
        .unwrap_or_default()
}

/// Whether a queue or a watch got the message.
const fn is_taken(result: &PublishResult) -> bool {
    matches!(
        result,
        PublishResult::Stored(_) | PublishResult::Sent { .. }
    )
}

/// One message of a publish request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchItem<'a> {
    pub(crate) item: &'a PublishItem,
    pub(crate) batch: &'a PublishBatch,
    /// Its index in the batch.
    pub(crate) at: usize,
}

fn refuse_overloaded(cx: &mut Cx<'_>, reply: ReplyTo, items: usize) {
    let results = vec![PublishResult::Refused(PublishError::Overloaded); items];
    let event = Event::Queue(reply.token, QueueEvent::Published(results));
    cx.emit(reply.conn, Lsn::ZERO, event);
}
