//! Runs `on_enqueue` on new messages and stores them according to its result.

use std::collections::BTreeMap;

use tanda_model::claims::attributes_of;
use tanda_model::ids::QueueIndex;
use tanda_routing::LastRoute;

use super::Purpose;
use crate::leader::classify;
use crate::leader::classify::causes::Causes;
use crate::leader::classify::{Faulted, JOB_BYTES, JOB_CALLS, no_result};
use crate::leader::context::Cx;
use crate::leader::deferred::ReplyBuilder;
use crate::leader::publish::last_target::LastTarget;
use crate::leader::publish::{BatchItem, routes_of};
use crate::leader::queue::hooks::{Waiting, next_try};
use crate::leader::queue::incoming::Incoming;
use crate::leader::store::messages::Move;
use crate::record::MoveReason;
use crate::{
    CallContent, Classification, DeadLetterReason, Engine, EnqueueCall, Form, MessageId,
    PublishBatch, PublishError, PublishItem, PublishResult, PublishTarget, QueueId, Reasons,
    ScriptFailure, ScriptFault, ScriptJob, ScriptTask, Span,
};

/// Memory overhead per waiting message.
const WAITING_BYTES: usize = 256;

impl Engine {
    /// Whether the script backlogs have capacity for the batch. An empty backlog accepts any batch.
    pub(crate) fn has_script_capacity(&mut self, batch: &PublishBatch) -> bool {
        let (mut target, mut route) = (LastTarget::default(), LastRoute::default());
        let mut more = BTreeMap::<QueueIndex, (usize, usize)>::new();
        let mut count = |index: QueueIndex, bytes: usize| {
            let (messages, sum) = more.entry(index).or_default();
            *messages += 1;
            *sum += bytes;
        };
        for item in &batch.items {
            let bytes = item.content.len as usize + WAITING_BYTES;
            match item.target {
                PublishTarget::Refused(_) => {}
                PublishTarget::Route | PublishTarget::Topic => {
                    self.router().find_route(batch, item, &mut route);
                    for index in route.queues().unwrap_or_default() {
                        count(*index, bytes);
                    }
                }
                PublishTarget::Name(name) => {
                    if let Ok(index) = self.publish_target(&mut target, name, batch) {
                        count(index, bytes);
                    }
                }
                PublishTarget::Queues(routes) => {
                    let ids = routes_of(batch, routes).iter();
                    for index in ids.filter_map(|id| self.state.queues.index_of(*id)) {
                        count(index, bytes);
                    }
                }
            }
        }
        let limits = &self.config.limits;
        more.into_iter().all(|(index, (messages, bytes))| {
            let Some(hooks) = &self.state.queues.at(index).hooks else {
                return true;
            };
            let held = hooks.held;
            !hooks.holds_publishes()
                || held.messages == 0
                || (held.messages + messages <= limits.script_waiting_max
                    && held.bytes + bytes <= limits.script_waiting_bytes_max)
        })
    }

    /// Detects a duplicate before running the script, if the script cannot affect the key.
    pub(crate) fn early_duplicate(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
    ) -> Option<MessageId> {
        if self.state.queues.at(index).config().dedup_needs_script() {
            return None;
        }
        let dedup = self.intake(index).dedup_of(new);
        self.remembered(cx, index, dedup)
    }

    /// Queues a message for the script, or behind others waiting for it.
    pub(crate) fn wait_for_script(
        &mut self,
        index: QueueIndex,
        BatchItem { item, batch, at }: BatchItem<'_>,
        answer: &mut ReplyBuilder,
    ) {
        let pending_item = self.scripts.deferred_replies.defer(answer, at);
        let Some(hooks) = &mut self.state.queues.at_mut(index).hooks else {
            return;
        };
        let bytes = item.content.len as usize + WAITING_BYTES;
        let (item, data) = if bytes.saturating_mul(batch.items.len()) < batch.data.len() / 2 {
            // Copy, so that the message does not pin a frame that mostly holds other data.
            own(item, &batch.data)
        } else {
            (*item, batch.data.clone())
        };
        hooks.held.messages += 1;
        hooks.held.bytes += bytes;
        hooks.waiting.push_back(Waiting {
            pending_item,
            item,
            data,
            bytes,
        });
        self.touch(index);
    }

    /// Sends the next new messages to the host, or stores them unchanged if there is no script.
    pub(super) fn begin_enqueue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let id = queue.identity().id;
        let Some(hooks) = &mut queue.hooks else {
            return;
        };
        if hooks.out.publish || hooks.waiting.is_empty() {
            return;
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        while items.len() < JOB_CALLS
            && let Some(next) = hooks.waiting.front()
            && (items.is_empty() || bytes + next.bytes <= JOB_BYTES)
            && let Some(next) = hooks.waiting.pop_front()
        {
            bytes += next.bytes;
            items.push(next);
        }
        if hooks.scripts.on_enqueue.is_none() {
            let unchanged = items.iter().map(|_| Ok(Classification::default()));
            let results = unchanged.collect();
            return self.store_decided(cx, index, items, results, 0);
        }
        hooks.out.publish = true;
        let calls = items.iter().map(call_of).collect();
        let purpose = Purpose::Publish(id, items);
        self.send_job_of(index, ScriptTask::Enqueue(calls), purpose);
    }

    pub(super) fn on_enqueue_done(
        &mut self,
        cx: &mut Cx<'_>,
        queue: QueueId,
        items: Vec<Waiting>,
        job: &ScriptJob,
        results: Vec<Result<Classification, ScriptFault>>,
    ) {
        let Some(index) = self.state.queues.index_of(queue) else {
            return;
        };
        let queue = self.state.queues.at_mut(index);
        let version = classify::version_of(queue, &job.scripts);
        if let Some(hooks) = &mut queue.hooks {
            hooks.out.publish = false;
        }
        self.store_decided(cx, index, items, results, version);
    }

    /// Stores messages according to their results and replies. `version` is the script that ran; 0
    /// = none or since replaced.
    fn store_decided(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        items: Vec<Waiting>,
        results: Vec<Result<Classification, ScriptFault>>,
        version: u64,
    ) {
        if let Some(hooks) = &mut self.state.queues.at_mut(index).hooks {
            for item in &items {
                hooks.held.messages -= 1;
                hooks.held.bytes -= item.bytes;
            }
        }
        let mut results = results.into_iter();
        let mut decided = Vec::with_capacity(items.len());
        for item in items {
            let result = results.next().unwrap_or_else(|| Err(no_result()));
            let stored = self.store_as_decided(cx, index, &item, result, version);
            decided.push((
                item.pending_item,
                stored.unwrap_or_else(PublishResult::Refused),
            ));
        }
        self.finish_store(cx);
        self.dead_letter_unclassified(cx, index);
        let after = cx.journal.end();
        for (pending_item, result) in decided {
            let mut reasons = Reasons::default();
            self.add_reason(&mut reasons, result);
            let replies = &mut self.scripts.deferred_replies;
            replies.note_limits(pending_item, reasons);
            replies.decide_publish(cx, pending_item, result, after);
        }
        self.touch(index);
    }

    fn store_as_decided(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        waiting: &Waiting,
        result: Result<Classification, ScriptFault>,
        version: u64,
    ) -> Result<PublishResult, PublishError> {
        if self.space.is_full {
            return Err(PublishError::Storage);
        }
        let mut new = Incoming::new(&waiting.item, &waiting.data);
        let result = result.and_then(classify::checked);
        match result {
            Ok(classification) => {
                let attributes = attributes_of(&classification, (new.key, new.weight), None);
                new.attributes = &attributes;
                if let Some(key) = &classification.fairness_key {
                    new.key = key;
                }
                new.weight = classification.weight.unwrap_or(new.weight);
                self.store_one(cx, index, &new)
            }
            Err(fault) => {
                let faulted = Faulted::of(fault);
                self.note_script_error(index, &faulted.error);
                match self.state.queues.at(index).config().script_failure {
                    ScriptFailure::Reject if faulted.timed_out => Err(PublishError::ScriptTimedOut),
                    ScriptFailure::Reject => {
                        if waiting.item.form != Form::Fila {
                            let replies = &mut self.scripts.deferred_replies;
                            replies.note_script_error(waiting.pending_item, faulted.error);
                        }
                        Err(PublishError::ScriptFailed)
                    }
                    ScriptFailure::Park => {
                        self.store_unclassified(cx, index, new, faulted, version)
                    }
                }
            }
        }
    }

    fn store_unclassified(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        mut new: Incoming<'_>,
        faulted: Faulted,
        version: u64,
    ) -> Result<PublishResult, PublishError> {
        self.store_into(cx, index);
        let (keys, mut parked) = self.intake(index).keys_before_script(&new)?;
        if let Some(id) = self.remembered(cx, index, keys.dedup) {
            return Ok(PublishResult::Duplicate(id));
        }
        self.check_room(index, &new)?;
        let timeouts = u32::from(faulted.timed_out);
        (parked.known.tries, parked.known.timeouts) = (1, timeouts);
        parked.known.version = version;
        parked.next = next_try(self.state.queues.at(index), version, timeouts, cx.now);
        parked.error = faulted.error;
        new.parked = Some(parked);
        let id = self.store_message(cx, index, &new, &keys, None);
        let queue = self.state.queues.at(index);
        let after = queue.config().park_dead_letter_after;
        if after == 1
            && let Some(slot) = queue.parking.newest()
        {
            self.scripts.too_many_tries.push(slot);
        }
        Ok(PublishResult::Stored(id))
    }

    /// Dead-letters unclassified messages with too many failed attempts.
    pub(super) fn dead_letter_unclassified(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let mut slots = core::mem::take(&mut self.scripts.too_many_tries);
        if let Some(to) = self.state.queues.dead_letters_of(index)
            && !slots.is_empty()
        {
            let (queue, mut causes) = (self.state.queues.at(index), Causes::default());
            for slot in &slots {
                let parked = queue.parking.get(queue.entries.at(*slot).position);
                let error = parked.map_or("", |it| &it.error);
                causes.push(*slot, DeadLetterReason::Unclassified, error.as_bytes());
            }
            self.store_causes(cx, index, &mut causes);
            let (queue, why) = (
                self.state.queues.at_mut(index),
                DeadLetterReason::Unclassified,
            );
            self.monitor.on_dead_letters(queue, why, slots.len());
            let how = Move {
                from: index,
                to,
                reason: MoveReason::Unclassified,
            };
            self.move_all(cx, how, &slots);
        }
        slots.clear();
        self.scripts.too_many_tries = slots;
    }

    pub(crate) fn note_script_error(&mut self, index: QueueIndex, error: &str) {
        if let Some(hooks) = &mut self.state.queues.at_mut(index).hooks {
            hooks.note_error(error);
        }
    }
}

fn call_of(waiting: &Waiting) -> EnqueueCall {
    let Waiting { item, data, .. } = waiting;
    let (start, len) = (item.content.start as usize, item.content.len as usize);
    let end = start.saturating_add(len).min(data.len());
    EnqueueCall {
        content: CallContent::Here(data.slice(start.min(end)..end)),
        form: item.form,
        fairness_key: item.fairness_key.text(data).into(),
        weight: item.weight.max(1),
    }
}

/// Copies an item into its own buffer.
fn own(item: &PublishItem, data: &[u8]) -> (PublishItem, bytes::Bytes) {
    let mut own = Vec::new();
    let mut keep = |span: Span| {
        let start = u32::try_from(own.len()).unwrap_or(u32::MAX);
        own.extend_from_slice(span.of(data));
        Span {
            start,
            len: span.len,
        }
    };
    let item = PublishItem {
        extra_keys: Span::default(),
        content: keep(item.content),
        fairness_key: keep(item.fairness_key),
        idempotency_key: item.idempotency_key.map(&mut keep),
        ..*item
    };
    (item, own.into())
}
