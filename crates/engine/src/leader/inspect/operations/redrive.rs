//! Returns the dead letters that a redrive holds to their source queue, optionally through its
//! script.

use tanda_model::content::claims::reclassified;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{RedriveProgress, Skip};
use tanda_model::{
    Classification, Content, DepartureReason, EnqueueCall, Redriven, ScriptFailure, ScriptFault,
    ScriptRun, ScriptTask,
};

use super::candidates::{Candidate, Candidates};
use super::{Operation, SliceResult, Work};
use crate::leader::classify;
use crate::leader::classify::{
    ClassifiedRecord, Classifier, Faulted, MessageRef, NewValues, no_result, with_content,
};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::scripts::hooks::ScriptCalls;
use crate::leader::store::messages::{Messages, Move};
use crate::record::MoveReason;
use crate::record::classified::FailedTry;
use crate::state::queue::entries::{Flags, Slot};

/// A finished script run and its results.
#[derive(Debug)]
pub(crate) struct FinishedRun<'a> {
    pub(crate) run: &'a ScriptRun,
    pub(crate) results: Vec<Result<Classification, ScriptFault>>,
}

/// What has become of the dead letters that a redrive has held for their source queue.
#[derive(Debug, Default)]
pub(super) struct Returns {
    pub(super) done: Redriven,
    /// The dead letters that the script has refused. The next slice puts them back.
    pub(super) refused: Vec<Slot>,
}

impl Returns {
    pub(super) fn add_to(&self, progress: &mut RedriveProgress, source: &str) {
        let Self { done, .. } = self;
        if done.redriven > 0 {
            let moved = progress.moved.entry(source.to_owned());
            moved.or_default().messages += done.redriven;
        }
        if done.rejected_by_script > 0 {
            let key = (Skip::ScriptFailed, Some(source.to_owned()));
            progress.skipped.insert(key, done.rejected_by_script);
        }
    }
}

/// What the script said about one dead letter.
struct Rerun<'a> {
    slot: Slot,
    result: Result<Classification, ScriptFault>,
    content: Content<'a>,
    /// The version of the script; 0 if it has changed since.
    version: u64,
}

/// Moves held dead letters to their source queue.
#[derive(derive_more::Constructor)]
pub(crate) struct Redriver<'a> {
    core: &'a mut LeaderCore,
}

impl Redriver<'_> {
    /// Moves candidates to their source queue, unless its script must run first.
    pub(super) fn move_or_classify(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        candidates: Candidates,
        work: &mut Returns,
    ) -> SliceResult {
        if candidates.calls > 0 {
            return SliceResult::Ask(candidates);
        }
        if let Some(to) = self.core.queues().source_of(from) {
            let reason = MoveReason::Redrive;
            self.redrive(cx, Move { from, to, reason }, candidates.list, None, work);
        }
        SliceResult::More
    }

    /// Returns the operation, unless its queue is gone.
    #[must_use]
    pub(crate) fn on_redrive_done(
        &mut self,
        cx: &mut Cx<'_>,
        mut operation: Operation,
        candidates: Vec<Candidate>,
        ran: FinishedRun<'_>,
    ) -> Option<Operation> {
        let from = operation.queue.and_then(|id| self.core.index_of(id))?;
        if let Work::RedriveStep(step) = &mut operation.work
            && let Some(to) = self.core.queues().source_of(from)
        {
            let reason = MoveReason::Redrive;
            let how = Move { from, to, reason };
            self.redrive(cx, how, candidates, Some(ran), &mut step.to_parent);
        }
        Some(operation)
    }

    /// Moves candidates according to their script results.
    fn redrive(
        &mut self,
        cx: &mut Cx<'_>,
        how: Move,
        candidates: Vec<Candidate>,
        ran: Option<FinishedRun<'_>>,
        work: &mut Returns,
    ) {
        let Move { from, to, .. } = how;
        let (results, version, calls) = match ran {
            Some(FinishedRun { run, results }) => {
                let version = classify::version_of(self.core.queue(to), &run.scripts);
                let calls: &[EnqueueCall] = match &run.task {
                    ScriptTask::Enqueue(calls) => calls,
                    ScriptTask::Check | ScriptTask::Failure(_) => &[],
                };
                (results, version, calls)
            }
            None => (Vec::new(), 0, &[][..]),
        };
        let (mut results, mut calls) = (results.into_iter(), calls.iter());
        let mut record = ClassifiedRecord::default();
        let mut moved = Vec::with_capacity(candidates.len());
        for it in candidates {
            let should_move = if it.needs_script {
                let result = results.next().unwrap_or_else(|| Err(no_result()));
                let (result, content) = with_content(result, calls.next());
                let outcome = Rerun {
                    result: result.and_then(classify::checked),
                    content,
                    version,
                    slot: it.slot,
                };
                self.apply_redrive_result(cx, how, outcome, &mut record, work)
            } else {
                self.classify_unchanged(cx, from, it.slot, &mut record);
                true
            };
            debug_assert_eq!(self.core.queue(from).entries.at(it.slot).id, it.id);
            if should_move {
                moved.push(it.slot);
            } else {
                work.refused.push(it.slot);
            }
        }
        Classifier::new(self.core).finish_classified(cx, from, &mut record);

        Messages::new(self.core).move_all(cx, how, &moved, DepartureReason::Redriven);
        work.done.redriven += moved.len() as u64;
    }

    /// Without a script call, an unclassified dead letter keeps its producer's values.
    fn classify_unchanged(
        &mut self,
        cx: &mut Cx<'_>,
        from: QueueIndex,
        slot: Slot,
        record: &mut ClassifiedRecord,
    ) {
        let queue = self.core.queue(from);
        if !queue.entries.at(slot).flags.has(Flags::UNCLASSIFIED) {
            return;
        }
        let (key, weight) = ScriptCalls(queue).producers_values(slot);
        let new = NewValues {
            key: &key,
            weight,
            group: queue.group(slot),
            dedup: None,
            attributes: &[],
        };
        Classifier::new(self.core).record_classified(
            cx,
            MessageRef { index: from, slot },
            new,
            None,
            record,
        );
    }

    /// Applies a script result to a dead letter. Returns false if it must not be moved.
    fn apply_redrive_result(
        &mut self,
        cx: &mut Cx<'_>,
        Move { from, to, .. }: Move,
        Rerun {
            slot,
            result,
            content,
            version,
        }: Rerun<'_>,
        record: &mut ClassifiedRecord,
        work: &mut Returns,
    ) -> bool {
        let queue = self.core.queue(from);
        let (key, weight) = ScriptCalls(queue).producers_values(slot);
        let outcome = result.and_then(|it| {
            let (key, weight, attributes) = reclassified(it, content, (&key, weight));
            let keys = Classifier::new(self.core).late_keys(to, &key, &attributes, content, &[])?;
            Ok((key, weight, keys.group, attributes))
        });
        let fault = match outcome {
            Ok((key, weight, group, attributes)) => {
                let new = NewValues {
                    key: &key,
                    weight,
                    group,
                    dedup: None,
                    attributes: &attributes,
                };
                Classifier::new(self.core).record_classified(
                    cx,
                    MessageRef { index: from, slot },
                    new,
                    Some(content),
                    record,
                );

                return true;
            }
            Err(fault) => Faulted::of(fault),
        };
        if fault.unreadable {
            return false;
        }
        Classifier::new(self.core).note_script_error(to, &fault.error);
        match self.core.queue(to).settings().script_failure {
            ScriptFailure::Reject => {
                work.done.rejected_by_script += 1;
                false
            }
            ScriptFailure::Park => {
                let failed = FailedTry {
                    version,
                    timed_out: fault.timed_out,
                };
                Classifier::new(self.core).record_try(cx, from, slot, failed, record);
                true
            }
        }
    }
}
