//! Starts the jobs of hooks, and dispatches their results.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::{ReplyTo, ScriptJob, ScriptOutcome};

use super::enqueue::EnqueueHook;
use super::failure::FailureHook;
use super::reclassify::Reclassifier;
use super::{AfterCheck, STEP_MESSAGES, ScriptPurpose, Scripts, enqueue_results};
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::deferred::DeferredReplies;
use crate::leader::enqueue::Inbound;
use crate::leader::jobs::Job;
use crate::leader::jobs::redrive::{FinishedJob, Redriver};
use crate::leader::store::QueueStore;
use crate::throttle::registry::Throttles;

/// Queues served per step.
const STEP_QUEUES: usize = 64;

/// What remains to do after a script's result is applied.
pub(crate) enum AfterScript {
    /// The scripts of a request to create or update a queue are checked.
    Checked(ReplyTo, AfterCheck),
    /// An update was refused for its scripts.
    UpdateRefused(ChangeSettings),
    /// A redrive can continue.
    Resume(Box<Job>),
}

/// Passes waiting work and results to the handler of each hook.
#[derive(derive_more::Constructor)]
pub(crate) struct ScriptRunner<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
    inbound: &'a mut Inbound,
    scripts: &'a mut Scripts,
    replies: &'a mut DeferredReplies,
}

impl ScriptRunner<'_> {
    /// Starts the queues' pending script work, and completes work whose script was removed.
    pub(crate) fn run_scripts(&mut self, cx: &mut Cx<'_>) {
        super::ScriptJobs::new(self.store, self.scripts).follow_policies();
        for _ in 0..STEP_QUEUES.min(self.store.agenda.scripts.len()) {
            let Some(index) = self.store.agenda.scripts.pop_front() else {
                break;
            };
            if let Some(hooks) = &mut self.store.queue_mut(index).hooks {
                hooks.listed = false;
            }
            self.enqueue_hook().begin_enqueue(cx, index);
            self.failure_hook().begin_failure(cx, index);
            self.reclassifier().begin_reclassify(cx, index);
            self.store.queue_mut(index).release_stopped(STEP_MESSAGES);
            self.store.touch(index);
        }
    }

    /// Handles a finished job; ignored if its queue was deleted.
    #[must_use]
    pub(crate) fn on_script_done(
        &mut self,
        cx: &mut Cx<'_>,
        job: ScriptJob,
        outcome: ScriptOutcome,
    ) -> Option<AfterScript> {
        let purpose = self.scripts.out.remove(&job.ticket)?;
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
                self.enqueue_hook().on_enqueue_done(
                    cx,
                    queue,
                    items,
                    &job,
                    enqueue_results(outcome),
                );
            }
            ScriptPurpose::Reclassify(queue, tried) => {
                self.reclassifier().on_reclassified(
                    cx,
                    queue,
                    tried,
                    &job,
                    enqueue_results(outcome),
                );
            }
            ScriptPurpose::Failure(queue, items) => self
                .failure_hook()
                .on_failure_done(cx, queue, items, outcome),
            ScriptPurpose::Redrive(work, candidates) => {
                let results = enqueue_results(outcome);
                let ran = FinishedJob { job: &job, results };
                let job = Redriver::new(self.store, self.throttles)
                    .on_redrive_done(cx, *work, candidates, ran)?;
                return Some(AfterScript::Resume(Box::new(job)));
            }
        }
        None
    }

    fn enqueue_hook(&mut self) -> EnqueueHook<'_> {
        EnqueueHook::new(
            self.store,
            self.consumers,
            self.throttles,
            self.inbound,
            self.scripts,
            self.replies,
        )
    }

    fn failure_hook(&mut self) -> FailureHook<'_> {
        FailureHook::new(self.store, self.consumers, self.scripts, self.replies)
    }

    fn reclassifier(&mut self) -> Reclassifier<'_> {
        Reclassifier::new(self.store, self.scripts)
    }
}
