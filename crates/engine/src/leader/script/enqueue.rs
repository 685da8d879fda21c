//! Runs `on_enqueue` on new messages and stores them according to its result.

use tanda_model::content::claims::attributes_of;
use tanda_model::ids::QueueIndex;
use tanda_model::{
    CallContent, Classification, EnqueueCall, Form, PublishError, PublishResult, QueueId, Reasons,
    ScriptFailure, ScriptFault, ScriptRun, ScriptTask,
};

use super::reclassify::Reclassifier;
use super::{ScriptPurpose, ScriptRuns, Scripts};
use crate::leader::classify;
use crate::leader::classify::{Classifier, Faulted, no_result};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::DeferredReplies;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::Admitter;
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::scripts::hooks::{Hooks, UnscriptedPublish, next_try};
use crate::leader::store::ledgers::Ledgers;

/// Handles `on_enqueue` for new messages.
#[derive(derive_more::Constructor)]
pub(crate) struct EnqueueHook<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    scripts: &'a mut Scripts,
    replies: &'a mut DeferredReplies,
}

impl EnqueueHook<'_> {
    /// Sends the next new messages to the host, or stores them unchanged if there is no script.
    pub(super) fn begin_enqueue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue_mut(index);
        let id = queue.identity().id;
        let Some(items) = queue.hooks.as_mut().and_then(|it| it.begin_publishes()) else {
            return;
        };
        if Hooks::on_enqueue(queue).is_none() {
            let unchanged = items.iter().map(|_| Ok(Classification::default()));
            let results = unchanged.collect();
            return self.store_decided(cx, index, items, results, 0);
        }
        let calls = items.iter().map(call_of).collect();
        let purpose = ScriptPurpose::Publish(id, items);
        ScriptRuns::new(self.core, self.scripts).send_run_of(
            index,
            ScriptTask::Enqueue(calls),
            purpose,
        );
    }

    pub(super) fn on_enqueue_done(
        &mut self,
        cx: &mut Cx<'_>,
        queue: QueueId,
        items: Vec<UnscriptedPublish>,
        run: &ScriptRun,
        results: Vec<Result<Classification, ScriptFault>>,
    ) {
        let Some(index) = self.core.index_of(queue) else {
            return;
        };
        let version = classify::version_of(self.core.queue(index), &run.scripts);
        self.store_decided(cx, index, items, results, version);
    }

    /// Stores messages according to their results and replies. `version` is the script that ran; 0
    /// = none or since replaced.
    fn store_decided(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        items: Vec<UnscriptedPublish>,
        results: Vec<Result<Classification, ScriptFault>>,
        version: u64,
    ) {
        if let Some(hooks) = &mut self.core.queue_mut(index).hooks {
            hooks.end_publishes(&items);
        }
        let mut results = results.into_iter();
        let mut decided = Vec::with_capacity(items.len());
        for item in items {
            let result = results.next().unwrap_or_else(|| Err(no_result()));
            let stored = self.store_as_decided(cx, index, &item, result, version);
            Ledgers::new(self.core).on_publish(index, &stored);
            decided.push((
                item.pending_item,
                stored.unwrap_or_else(PublishResult::Refused),
            ));
        }
        Writer::new(self.core, self.inbound).finish_store(cx);
        Reclassifier::new(self.core, self.scripts).dead_letter_unclassified(cx, index);
        let after = cx.journal.end();
        for (pending_item, result) in decided {
            let mut reasons = Reasons::default();
            Admitter::new(self.core, self.inbound).add_reason(&mut reasons, result);
            let replies = &mut self.replies;
            replies.note_limits(pending_item, reasons);
            replies.decide_publish(cx, pending_item, result, after);
        }
    }

    fn store_as_decided(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        waiting: &UnscriptedPublish,
        result: Result<Classification, ScriptFault>,
        version: u64,
    ) -> Result<PublishResult, PublishError> {
        if self.core.space().is_full {
            return Err(PublishError::Storage);
        }
        let mut new = Incoming::new(&waiting.item, &waiting.data, &waiting.attributes);
        let result = result.and_then(classify::checked);
        match result {
            Ok(classification) => {
                let claims = (new.key, new.weight);
                let attributes = attributes_of(&classification, claims, None, new.attributes);
                new.attributes = &attributes;
                if let Some(key) = &classification.fairness_key {
                    new.key = key;
                }
                new.weight = classification.weight.unwrap_or(new.weight);
                Writer::new(self.core, self.inbound).store_one(cx, index, &new)
            }
            Err(fault) => {
                let faulted = Faulted::of(fault);
                Classifier::new(self.core).note_script_error(index, &faulted.error);
                match self.core.queue(index).settings().script_failure {
                    ScriptFailure::Reject if faulted.timed_out => Err(PublishError::ScriptTimedOut),
                    ScriptFailure::Reject => {
                        if waiting.item.form != Form::Fila {
                            let replies = &mut self.replies;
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
        Writer::new(self.core, self.inbound).store_into(cx, index);
        let (keys, mut parked) = self.core.intake(index).keys_before_script(&new)?;
        if let Some(id) = self
            .inbound
            .replacements
            .original(cx, self.core, index, keys.dedup)
        {
            return Ok(PublishResult::Duplicate(id));
        }
        Admitter::new(self.core, self.inbound).check_room(index, &new, None)?;
        let timeouts = u32::from(faulted.timed_out);
        (parked.known.tries, parked.known.timeouts) = (1, timeouts);
        parked.known.version = version;
        parked.next = next_try(self.core.queue(index), version, timeouts, cx.now);
        parked.error = faulted.error;
        new.parked = Some(parked);
        let id = Writer::new(self.core, self.inbound).store_parked(cx, index, &new, &keys);
        let queue = self.core.queue(index);
        let after = queue.settings().park_dead_letter_after;
        if after == 1
            && let Some(slot) = queue.parking.newest()
        {
            self.scripts.too_many_tries.push(slot);
        }
        Ok(PublishResult::Stored(id))
    }
}

fn call_of(waiting: &UnscriptedPublish) -> EnqueueCall {
    let UnscriptedPublish { item, data, .. } = waiting;
    let (start, len) = (item.content.start as usize, item.content.len as usize);
    let end = start.saturating_add(len).min(data.len());
    EnqueueCall {
        content: CallContent::Here(data.slice(start.min(end)..end)),
        form: item.form,
        fairness_key: item.fairness_key.text(data).into(),
        weight: item.weight.max(1),
    }
}
