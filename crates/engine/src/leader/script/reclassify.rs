//! Retries unclassified messages after a script change or a timeout.

use tanda_model::content::claims::reclassified;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::EventKind;
use tanda_model::{
    Classification, Content, DeadLetterReason, DepartureReason, EnqueueCall, MessageId, QueueId,
    ScriptFault, ScriptRun, ScriptTask,
};

use super::{STEP_MESSAGES, ScriptPurpose, ScriptRuns, Scripts};
use crate::leader::classify;
use crate::leader::classify::causes::Causes;
use crate::leader::classify::{
    ClassifiedRecord, Classifier, Faulted, MessageRef, NewValues, no_result, with_content,
};
use crate::leader::context::Cx;
use crate::leader::queue::scripts::hooks::{RUN_BYTES, RUN_CALLS, ScriptCalls, next_try};
use crate::leader::queue::scripts::parking::NextTry;
use crate::leader::schedules::duplicate::on_late_duplicate;
use crate::leader::store::QueueStore;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::messages::{Messages, Move};
use crate::leader::store::recorder::Recorder;
use crate::leader::x_death::death::Reason;
use crate::record::MoveReason;
use crate::record::classified::FailedTry;
use crate::state::queue::entries::Slot;

/// The accumulated results of one run.
#[derive(Debug, Default)]
struct Tried {
    record: ClassifiedRecord,
    /// Messages that turned out to be duplicates.
    duplicates: Vec<Slot>,
}

/// Handles `on_enqueue` for parked messages.
#[derive(derive_more::Constructor)]
pub(crate) struct Reclassifier<'a> {
    store: &'a mut QueueStore,
    scripts: &'a mut Scripts,
}

impl Reclassifier<'_> {
    /// Sends the next due unclassified messages to the host, or applies the producer's values if
    /// there is no script.
    pub(super) fn begin_reclassify(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let slice = self.store.config().slice();
        let queue = self.store.queue_mut(index);
        let Some(hooks) = &queue.hooks else { return };
        if hooks.is_reclassifying() || !queue.parking.has_soon() {
            return;
        }
        queue.parking.retry_some(slice);
        if hooks.scripts().on_enqueue.is_none() {
            return self.classify_without_script(cx, index);
        }
        let (mut calls, mut tried, mut bytes) = (Vec::new(), Vec::new(), 0);
        while calls.len() < RUN_CALLS
            && bytes < RUN_BYTES
            && let Some((position, slot)) = queue.parking.begin_try()
        {
            let entry = queue.entries.at(slot);
            bytes += entry.len as usize;
            tried.push((position, entry.id));
            calls.push(ScriptCalls(queue).call_of(slot));
        }
        if calls.is_empty() {
            return;
        }
        if let Some(hooks) = &mut queue.hooks {
            hooks.set_reclassifying(true);
        }
        let purpose = ScriptPurpose::Reclassify(queue.identity().id, tried);
        ScriptRuns::new(self.store, self.scripts).send_run_of(
            index,
            ScriptTask::Enqueue(calls),
            purpose,
        );
    }

    fn classify_without_script(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let mut tried = Tried::default();
        for _ in 0..STEP_MESSAGES {
            let queue = self.store.queue_mut(index);
            let Some((_, slot)) = queue.parking.begin_try() else {
                break;
            };
            let group = queue.group(slot);
            let dedup = queue.unclassified(slot).dedup;
            let (key, weight) = ScriptCalls(queue).producers_values(slot);
            let new = NewValues {
                key: &key,
                weight,
                group,
                dedup,
                attributes: &[],
            };
            self.classify_parked(cx, MessageRef { index, slot }, new, None, &mut tried);
        }
        self.finish_tries(cx, index, tried);
    }

    pub(super) fn on_reclassified(
        &mut self,
        cx: &mut Cx<'_>,
        queue: QueueId,
        asked: Vec<(u64, MessageId)>,
        run: &ScriptRun,
        results: Vec<Result<Classification, ScriptFault>>,
    ) {
        let Some(index) = self.store.index_of(queue) else {
            return;
        };
        let queue = self.store.queue_mut(index);
        let version = classify::version_of(queue, &run.scripts);
        if let Some(hooks) = &mut queue.hooks {
            hooks.set_reclassifying(false);
        }
        let calls: &[EnqueueCall] = match &run.task {
            ScriptTask::Enqueue(calls) => calls,
            ScriptTask::Check | ScriptTask::Failure(_) => &[],
        };
        let mut tried = Tried::default();
        let mut results = results.into_iter();
        for (n, (position, id)) in asked.into_iter().enumerate() {
            let result = results.next().unwrap_or_else(|| Err(no_result()));
            let (result, content) = with_content(result, calls.get(n));
            let queue = self.store.queue_mut(index);
            // The message may have been purged meanwhile.
            let it = queue.parking.get(position).map(|it| it.slot);
            let Some(slot) = it.filter(|slot| queue.entries.at(*slot).id == id) else {
                continue;
            };
            if version == 0 {
                // Discard the result of a replaced script.
                queue.parking.set_next(position, NextTry::Soon);
                continue;
            }
            let result = result.and_then(classify::checked);
            if let Err(fault) =
                self.try_result(cx, MessageRef { index, slot }, result, content, &mut tried)
            {
                self.note_failed_try(
                    cx,
                    MessageRef { index, slot },
                    fault,
                    version,
                    &mut tried.record,
                );
            }
        }
        self.finish_tries(cx, index, tried);
    }

    fn try_result(
        &mut self,
        cx: &mut Cx<'_>,
        MessageRef { index, slot }: MessageRef,
        result: Result<Classification, ScriptFault>,
        content: Content<'_>,
        tried: &mut Tried,
    ) -> Result<(), ScriptFault> {
        let classification = result?;
        let queue = self.store.queue(index);
        let known = queue.unclassified(slot);
        let checks_dedup = ScriptCalls(queue).checks_dedup_late(slot);
        let (key, weight) = ScriptCalls(queue).producers_values(slot);
        let (key, weight, attributes) = reclassified(classification, content, (&key, weight));
        let keys = Classifier::new(self.store).late_keys(
            index,
            &key,
            &attributes,
            content,
            &known.idempotency_key,
        )?;
        let new = NewValues {
            key: &key,
            weight,
            group: keys.group,
            dedup: keys.dedup.filter(|_| checks_dedup),
            attributes: &attributes,
        };
        self.classify_parked(cx, MessageRef { index, slot }, new, Some(content), tried);
        Ok(())
    }

    fn classify_parked(
        &mut self,
        cx: &mut Cx<'_>,
        MessageRef { index, slot }: MessageRef,
        new: NewValues<'_>,
        content: Option<Content<'_>>,
        tried: &mut Tried,
    ) {
        if self.store.remembered(cx, index, new.dedup).is_some() {
            tried.duplicates.push(slot);
            if let Some(content) = content {
                on_late_duplicate(self.store, cx, index, content);
            }
            return;
        }
        Classifier::new(self.store).record_classified(
            cx,
            MessageRef { index, slot },
            new,
            content,
            &mut tried.record,
        );
        // Without a content, no script has run.
        if content.is_some() {
            Classifier::new(self.store).adopt_weight(
                cx,
                MessageRef { index, slot },
                &mut tried.record,
            );
        }
        self.store.queue_mut(index).unpark(slot);
    }

    fn note_failed_try(
        &mut self,
        cx: &mut Cx<'_>,
        MessageRef { index, slot }: MessageRef,
        fault: ScriptFault,
        version: u64,
        record: &mut ClassifiedRecord,
    ) {
        let faulted = Faulted::of(fault);
        let position = self.store.queue(index).entries.at(slot).position;
        let parking = &mut self.store.queue_mut(index).parking;
        parking.set_error(position, &faulted.error);
        if faulted.unreadable {
            parking.set_next(position, classify::unreadable_try(cx.now));
            return;
        }
        Classifier::new(self.store).note_script_error(index, &faulted.error);
        let failed = FailedTry {
            version,
            timed_out: faulted.timed_out,
        };
        Classifier::new(self.store).record_try(cx, index, slot, failed, record);
        let queue = self.store.queue_mut(index);
        let known = queue.unclassified(slot);
        let next = next_try(queue, version, known.timeouts, cx.now);
        queue.parking.set_next(position, next);
        let after = queue.settings().park_dead_letter_after;
        if after > 0 && known.tries >= after {
            self.scripts.too_many_tries.push(slot);
        }
    }

    fn finish_tries(&mut self, cx: &mut Cx<'_>, index: QueueIndex, mut tried: Tried) {
        Classifier::new(self.store).finish_classified(cx, index, &mut tried.record);
        self.dead_letter_unclassified(cx, index);
        let parking = &mut self.store.queue_mut(index).parking;
        parking.on_late_duplicates(tried.duplicates.len());
        Messages::new(self.store).remove_all(
            cx,
            index,
            &tried.duplicates,
            DepartureReason::LateDuplicate,
        );
        self.store.check_overflow_later(index);
    }

    /// Dead-letters unclassified messages with too many failed attempts.
    pub(super) fn dead_letter_unclassified(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let mut slots = core::mem::take(&mut self.scripts.too_many_tries);
        // A new message may have expired already.
        let queue = self.store.queue(index);
        slots.retain(|it| {
            queue
                .entries
                .live(*it)
                .is_some_and(|it| queue.parking.get(it.position).is_some())
        });
        if queue.settings().has_dead_letter_target() && !slots.is_empty() {
            let (queue, mut causes) = (self.store.queue(index), Causes::default());
            for slot in &slots {
                let parked = queue.parking.get(queue.entries.at(*slot).position);
                let error = parked.map_or("", |it| &it.error);
                causes.push(*slot, DeadLetterReason::Unclassified, error.as_bytes());
            }
            Classifier::new(self.store).store_causes(cx, index, &mut causes);
            let why = DeadLetterReason::Unclassified;
            Accounting::new(self.store).on_dead_letters(index, why, slots.len());
            Recorder::new(self.store, index).record(&slots, EventKind::DeadLettered(why));
            if let Some(to) = self.store.lookup().open_partner(index)
                && self.store.queue(to).dead_letters.is_none()
            {
                let (from, reason) = (index, MoveReason::Undelivered);
                Messages::new(self.store).move_all(
                    cx,
                    Move { from, to, reason },
                    &slots,
                    DepartureReason::dead_lettered(why),
                );
            } else {
                // Not a rejection, which would be exempt from the detection of cycles.
                Messages::new(self.store).set_aside(index, &slots, Reason::DeliveryLimit);
            }
        }
        slots.clear();
        self.scripts.too_many_tries = slots;
    }
}
