//! Adds messages to queues and to the log.

use bytes::Bytes;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{Lsn, MessageId, PublishError, PublishResult};

use super::Inbound;
use super::admission::{Admitter, Target};
use super::due::due_of;
use super::job_batch::{NamedJobBatch, is_blocked};
use super::key_weight::{kept_weight, message_weight};
use super::open_record::SharedBody;
use super::tracking::{has_header, may_be_tracked, report_of};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::trim::Trimmer;
use crate::leader::inspect::activity::key_matches::KeyMatches;
use crate::leader::queue::incoming::{Incoming, MessageKeys, Origin};
use crate::leader::queue::ordering::debounce::Successor;
use crate::leader::store::RECORD_BYTES;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::atomic::AtomicStep;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::store::recorder::Recorder;
use crate::leader::store::reports::ReportLog;
use crate::record::stored::{StoredAt, StoredMessage};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::{NIL, Slot};

/// A job of a blocked batch is delayed, so that its removal needs no walk along its lane.
const BLOCKED_DELAY_MS: u64 = 1_000;

/// The result of storing a message in its targets.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Placed {
    /// The id in the first queue that stored the message.
    pub(crate) stored: Option<MessageId>,
    /// The earlier message with the same deduplication key.
    pub(crate) duplicate: Option<MessageId>,
}

/// Stores messages. When a record is complete, it has the queue trimmed to its limits.
#[derive(derive_more::Constructor)]
pub(crate) struct Writer<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
}

impl Writer<'_> {
    /// Stores a classified message unless it is a duplicate.
    pub(crate) fn store_one(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        incoming: &Incoming<'_>,
    ) -> Result<PublishResult, PublishError> {
        self.store_into(cx, index);
        let keys = self.core.intake(index).message_keys(incoming)?;
        if let Some(id) = self
            .inbound
            .replacements
            .original(cx, self.core, index, keys.dedup)
        {
            return Ok(PublishResult::Duplicate(id));
        }
        if let Err(error) =
            Admitter::new(self.core, self.inbound).check_room(index, incoming, keys.group)
        {
            Admitter::new(self.core, self.inbound).refuse(index, incoming, error);
            return Err(error);
        }
        let id = self.store_message(cx, index, incoming, &keys, None);
        Ok(PublishResult::Stored(id))
    }

    /// Stores a message in a checked target. Returns its id, or that of its duplicate and true.
    pub(crate) fn put_in(
        &mut self,
        cx: &mut Cx<'_>,
        mut new: Incoming<'_>,
        target: Target,
    ) -> (MessageId, bool) {
        if let Some(id) =
            self.inbound
                .replacements
                .original(cx, self.core, target.index, target.keys.dedup)
        {
            Ledgers::new(self.core).on_duplicate(target.index);
            return (id, true);
        }
        new.parked = target.parked;
        let id = self.store_message(cx, target.index, &new, &target.keys, None);
        (id, false)
    }

    /// Finishes the current record if it is full or belongs to another queue, or if replaced
    /// messages would count against a limit.
    pub(crate) fn store_into(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let is_limited = || {
            let it = self.core.queue(index).settings();
            (it.max_messages.or(it.max_bytes).or(it.max_key_messages)).is_some()
                || self.core.quotas().limits_bytes()
        };
        if self.inbound.open.queue != index
            || self.inbound.open.record.len() >= RECORD_BYTES
            || (!self.inbound.replacements.is_empty() && is_limited())
        {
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
        let (is_transient, is_spilled) = self.begin_message(cx, index, new, shared.as_deref());
        let id = self.inbound.ids.next(cx.now);
        let at = id.enqueued_at();
        let due = due_of(self.core, index, new, at);
        let (queue, config) = (self.core.queue(index), self.core.config());
        let position = queue.next_position();
        let (key, ttl_ms) = (new.fairness_key_in(queue), new.ttl_ms_in(queue));
        let named = NamedJobBatch::of(queue, new);
        let job_batch = named.as_ref().and_then(|it| it.joining(queue, new));
        let is_blocked = is_blocked(queue, job_batch);
        let group = keys.group.filter(|_| !is_blocked);
        let debounced = Successor::new(queue, new, group, config).map(|it| it.plan(at));
        let due = debounced.as_ref().map_or(due, |it| due.max(it.due));
        let due = due.max(is_blocked.then(|| at.after_ms(BLOCKED_DELAY_MS)));
        #[expect(clippy::cast_possible_truncation, reason = "the size was checked")]
        let message = &StoredMessage {
            key: &key,
            weight: message_weight(queue, new, &key),
            due,
            dedup: keys.dedup,
            group: keys.group,
            priority: new.priority_in(queue),
            attributes: !new.attributes.is_empty(),
            unclassified: new.parked.as_ref().map(|parked| parked.known.fields()),
            expires: (queue.expiry).lifetime_of(queue, id, ttl_ms, due),
            form: new.form,
            body_len: queue.limits().measure_body(new.form, new.content),
            is_spilled,
            job_batch,
            report: report_of(queue, config, new, (id, keys.dedup), is_transient),
            len: (new.content.len() + new.attributes.len()) as u32,
        };
        let may_record = Recorder::may_record_all(queue);
        if due.is_none() && [ttl_ms, queue.expiry.ttl_ms()].contains(&Some(0)) {
            self.core.agenda_mut().note_instant(index, at);
        }
        let change = MessageChange::Stored {
            id,
            position,
            message,
            is_transient,
        };
        let slot = self.core.apply(index, change);
        if let Some(it) = message.report {
            ReportLog::new(self.core, index).note_key(it.role, it.key);
        }
        if may_record {
            Recorder::new(self.core, index).record(&[slot], EventKind::Published);
        }
        Accounting::new(self.core).on_stored(index, new);
        let queue = self.core.queue_mut(index);
        KeyMatches::on_stored(queue, new, &key, keys);
        match &new.parked {
            None => queue.admit(slot, due),
            Some(parked) => queue.park(slot, due, parked.next, &parked.error),
        }
        if let Some(it) = debounced {
            self.inbound.replacements.add(index, queue, slot, it);
        } else if is_blocked {
            self.inbound.replacements.insert(index, queue, &[slot]);
        }
        if is_transient {
            self.store_transient(cx, index, slot, new, shared);
            return id;
        }
        let open = &mut self.inbound.open;
        open.count(index, queue, slot, cx.now);
        let at = open.encode(message, new, shared.and_then(|shared| shared.at));
        open.contents.push((slot, at));
        id
    }

    /// Finishes a record that cannot take the message. Returns [`Self::place_transient`].
    #[inline(always)]
    fn begin_message(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        shared: Option<&SharedBody>,
    ) -> (bool, bool) {
        if self.inbound.open.large.is_some() {
            self.finish_store(cx);
        }
        let (is_transient, is_spilled) = self.place_transient(index, new, shared);
        if is_transient && (self.inbound.open.head.count > 0 || self.inbound.open.queue != index) {
            // The message takes a position, and the positions of a record are consecutive.
            self.finish_store(cx);
        }
        (is_transient, is_spilled)
    }

    /// Whether a new message stays in memory only, and whether it is transient but goes to the log
    /// to save memory, or for its job batch or its report.
    #[inline]
    fn place_transient(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
        shared: Option<&SharedBody>,
    ) -> (bool, bool) {
        let queue = self.core.queue(index);
        if !new.is_transient_in(queue) || self.core.config().is_replicated {
            return (false, false);
        }
        let len = new.content.len();
        let queues = shared.map_or(1, |shared| shared.queues.max(1));
        let total = self
            .core
            .queue_bytes()
            .saturating_add(len.saturating_mul(queues));
        let spills = self.core.config().is_hot(queue.memory_counted + len, total)
            || NamedJobBatch::of(queue, new).is_some()
            || queue.is_transient() && may_be_tracked(queue, new) && has_header(new);
        self.inbound.open.spilled += u64::from(spills);
        (!spills, spills)
    }

    /// Stores a message with a shared body in checked targets. Call within an atomic step.
    pub(crate) fn put_in_all(
        &mut self,
        cx: &mut Cx<'_>,
        new: &Incoming<'_>,
        targets: Vec<Target>,
    ) -> Placed {
        let mut placed = Placed::default();
        let mut body = SharedBody::for_queues(targets.len());
        for target in targets {
            let Target {
                index,
                keys,
                parked,
                ..
            } = target;
            if let Some(id) = self
                .inbound
                .replacements
                .original(cx, self.core, index, keys.dedup)
            {
                Ledgers::new(self.core).on_duplicate(index);
                placed.duplicate = placed.duplicate.or(Some(id));
                continue;
            }
            let new = Incoming {
                parked,
                ..new.clone()
            };
            let id = self.store_shared(cx, index, &keys, &new, &mut body);
            placed.stored = placed.stored.or(Some(id));
        }
        placed
    }

    /// Like [`Self::put_in_all`], without deduplication.
    pub(crate) fn put_letter(
        &mut self,
        cx: &mut Cx<'_>,
        original: MessageId,
        new: &Incoming<'_>,
        targets: Vec<Target>,
    ) {
        let mut body = SharedBody::for_queues(targets.len());
        for target in targets {
            let new = Incoming {
                parked: target.parked,
                origin: if target.is_return {
                    Origin::Returned
                } else {
                    new.origin
                },
                ..new.clone()
            };
            let owner = self
                .core
                .queue(self.core.queues().dedup_owner(target.index));
            (self.inbound.ids).prepare_letter(cx.now, original, owner.identity().id);
            self.store_shared(cx, target.index, &target.keys, &new, &mut body);
        }
    }

    /// Stores a message whose script has failed. Its key keeps the weight that the script gave it.
    pub(crate) fn store_parked(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        keys: &MessageKeys,
    ) -> MessageId {
        let kept = kept_weight(self.core.queue(index), new);
        let id = self.store_message(cx, index, new, keys, None);
        if let Some(it) = kept {
            self.finish_store(cx);
            it.store(cx, self.core, index);
        }
        id
    }

    /// Stores a multi-queue message in one more queue. Call within an atomic step.
    pub(crate) fn store_shared(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        keys: &MessageKeys,
        new: &Incoming<'_>,
        body: &mut SharedBody,
    ) -> MessageId {
        self.finish_store(cx);
        let kept = kept_weight(self.core.queue(index), new);
        let id = self.store_message(cx, index, new, keys, Some(body));
        let at = self.finish_store(cx);
        if let Some(it) = kept {
            it.store(cx, self.core, index);
        }
        body.at = body.at.or(at);
        // The bookkeeping runs only after the step, which may check the same quota again.
        Accounting::new(self.core).count_bytes(index);
        id
    }

    /// Appends the current record, updates its messages' content locations and returns the last
    /// one. Also completes any pending transient messages.
    pub(crate) fn finish_store(&mut self, cx: &mut Cx<'_>) -> Option<Lsn> {
        let open = &mut self.inbound.open;
        let index = core::mem::replace(&mut open.queue, NIL);
        let transient = core::mem::take(&mut open.transient);
        if transient {
            self.core.queue_mut(index).state.close_bodies();
            Ledgers::new(self.core).write_later(index);
        }
        let last = self.append_stored(cx, index);
        if last.is_none() && !transient {
            return None;
        }
        // The source holds the deduplication keys of its dead-letter queue.
        self.core.on_dedup_keys_changed(index);
        if self.core.atomic().is_open() {
            self.core.atomic_mut().note_stored(index);
            return last;
        }
        if !self.inbound.replacements.is_empty() {
            self.inbound.replacements.remove(cx, self.core);
        }
        Trimmer::new(&mut self.core.changing(index)).drop_overflow(cx, index);
        last
    }

    fn append_stored(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Option<Lsn> {
        let open = &mut self.inbound.open;
        if open.head.count == 0 {
            return None;
        }
        open.head.finish(&mut open.record);
        let record = match open.large.take() {
            None => cx.journal.append(&open.record),
            Some(large) => cx
                .journal
                .append_parts(&[Bytes::copy_from_slice(&open.record), large]),
        };
        self.core.queue_mut(index).wait_for(cx.journal.end());
        let mut last = None;
        for (slot, at) in open.contents.drain(..) {
            let at = match at {
                StoredAt::Here(offset) => Lsn(record.0 + offset as u64),
                StoredAt::Log(at) => at,
            };
            last = Some(at);
            self.core.locate(index, slot, at);
        }
        self.core.on_logged(open.head.count);
        open.head.count = 0;
        if open.record.capacity() > 4 * RECORD_BYTES {
            open.record = Vec::new();
        }
        last
    }

    /// Stores a transient body. Post-processing is batched per request unless the queue has a
    /// length limit.
    fn store_transient(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        new: &Incoming<'_>,
        shared: Option<&mut SharedBody>,
    ) {
        let queue = self.core.queue_mut(index);
        let copy = || Bytes::from([new.content, new.attributes].concat());
        match (shared, new.buffer.filter(|_| new.attributes.is_empty())) {
            (Some(shared), _) => queue
                .state
                .keep_body(slot, shared.bytes.get_or_insert_with(copy)),
            (None, Some((buffer, start))) => queue.state.share_body(slot, buffer, start),
            (None, None) => queue.state.keep_body(slot, &copy()),
        }
        self.inbound.open.queue = index;
        self.inbound.open.transient = true;
        if queue.settings().overflow().is_some() {
            self.finish_store(cx);
        }
    }

    /// Opens a step whose records survive a crash together or not at all. What it stores must fit
    /// its `AtomicBudget`.
    ///
    /// No message stored by the step is removed during it: [`Self::commit_atomic`] enforces length
    /// limits. Register queues that change without receiving messages with `Atomic::note_touched`.
    pub(crate) fn begin_atomic<'c>(&mut self, cx: &'c mut Cx<'_>) -> AtomicStep<'c> {
        self.finish_store(cx);
        self.core.atomic_mut().begin(cx)
    }

    pub(crate) fn commit_atomic(&mut self, mut step: AtomicStep<'_>) {
        self.finish_store(&mut step.cx());
        let cx = &mut self.core.commit_atomic(step);
        if !self.inbound.replacements.is_empty() {
            self.inbound.replacements.remove(cx, self.core);
        }
        let mut stored_in = core::mem::take(&mut self.core.atomic_mut().stored_in);
        for index in stored_in.drain(..) {
            Trimmer::new(&mut self.core.changing(index)).drop_overflow(cx, index);
        }
        self.core.atomic_mut().stored_in = stored_in;
    }
}
