//! Starts the runs of hooks, and dispatches their results.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::{ReplyTo, ScriptOutcome, ScriptRun};

use super::enqueue::EnqueueHook;
use super::failure::FailureHook;
use super::reclassify::Reclassifier;
use super::{AfterCheck, STEP_MESSAGES, ScriptPurpose, Scripts, enqueue_results};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::DeferredReplies;
use crate::leader::enqueue::Inbound;
use crate::leader::inspect::operations::Operation;
use crate::leader::inspect::operations::redrive::{FinishedRun, Redriver};

/// Queues served per step.
const STEP_QUEUES: usize = 64;

/// What remains to do after a script's result is applied.
pub(crate) enum AfterScript {
    /// The scripts of a request to create or update a queue are checked.
    Checked(ReplyTo, AfterCheck),
    /// An update was refused for its scripts.
    UpdateRefused(ChangeSettings),
    /// A redrive can continue.
    Resume(Box<Operation>),
}

/// Passes waiting work and results to the handler of each hook.
#[derive(derive_more::Constructor)]
pub(crate) struct ScriptRunner<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    scripts: &'a mut Scripts,
    replies: &'a mut DeferredReplies,
}

impl ScriptRunner<'_> {
    /// Starts the queues' pending script work, and completes work whose script was removed.
    pub(crate) fn run_scripts(&mut self, cx: &mut Cx<'_>) {
        super::ScriptRuns::new(self.core, self.scripts).follow_policies();
        for _ in 0..STEP_QUEUES.min(self.core.agenda().scripts.len()) {
            let Some(index) = self.core.agenda_mut().scripts.pop_front() else {
                break;
            };
            let core = &mut *self.core.changing(index);
            if let Some(hooks) = &mut core.queue_mut(index).hooks {
                hooks.set_listed(false);
            }
            EnqueueHook::new(core, self.inbound, self.scripts, self.replies)
                .begin_enqueue(cx, index);
            FailureHook::new(core, self.scripts, self.replies).begin_failure(cx, index);
            Reclassifier::new(core, self.scripts).begin_reclassify(cx, index);
            core.queue_mut(index).release_stopped(STEP_MESSAGES);
        }
    }

    /// Handles a finished run; ignored if its queue was deleted.
    #[must_use]
    pub(crate) fn on_script_done(
        &mut self,
        cx: &mut Cx<'_>,
        run: ScriptRun,
        outcome: ScriptOutcome,
    ) -> Option<AfterScript> {
        let purpose = self.scripts.out.remove(&run.ticket)?;
        match purpose {
            ScriptPurpose::Check(reply, wanted) => {
                let problem = match outcome {
                    ScriptOutcome::Checked(Ok(())) => {
                        return Some(AfterScript::Checked(reply, wanted));
                    }
                    ScriptOutcome::Checked(Err(problem)) => problem,
                    ScriptOutcome::Enqueue(_) | ScriptOutcome::Failure(_) => {
                        "the script host returned no result".to_owned()
                    }
                };
                cx.answer(reply, wanted.refusal(problem));
                if let AfterCheck::Update(update) = wanted {
                    return Some(AfterScript::UpdateRefused(update));
                }
            }
            ScriptPurpose::Publish(queue, items) => {
                EnqueueHook::new(self.core, self.inbound, self.scripts, self.replies)
                    .on_enqueue_done(cx, queue, items, &run, enqueue_results(outcome));
            }
            ScriptPurpose::Reclassify(queue, tried) => {
                Reclassifier::new(self.core, self.scripts).on_reclassified(
                    cx,
                    queue,
                    tried,
                    &run,
                    enqueue_results(outcome),
                );
            }
            ScriptPurpose::Failure(queue, items) => {
                FailureHook::new(self.core, self.scripts, self.replies)
                    .on_failure_done(cx, queue, items, outcome)
            }
            ScriptPurpose::Redrive(work, candidates) => {
                let results = enqueue_results(outcome);
                let ran = FinishedRun { run: &run, results };
                let operation =
                    Redriver::new(self.core).on_redrive_done(cx, *work, candidates, ran)?;
                return Some(AfterScript::Resume(Box::new(operation)));
            }
        }
        None
    }
}
