//! Scheduling of Lua hooks and handling of their results.
//!
//! The engine never runs a script or waits for one. An external host (server threads, or a fake in
//! tests) takes jobs, runs their calls in order and returns the results.
//!
//! ```text
//!  Engine ── ScriptJob ──► node (reads contents from the log) ──► host
//!    ▲                                                              │
//!    └──────────── Request::ScriptDone { job, outcome } ◄───────────┘
//! ```
//!
//! New messages of a queue with `on_enqueue` wait in memory, in order, and are stored once decided.
//! Failed deliveries and unclassified messages wait outside the lanes. A queue has at most one job
//! of each kind in flight, so a slow script delays only its own queue.

mod enqueue;
mod failure;
mod reclassify;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tanda_model::ids::QueueIndex;

use crate::leader::context::Cx;
use crate::leader::deferred::DeferredReplies;
use crate::leader::jobs::Job;
use crate::leader::jobs::redrive::{Candidate, FinishedJob};
use crate::leader::queue::hooks::{Failing, Waiting};
use crate::state::queue::entries::Slot;
use crate::{
    Classification, Engine, MessageId, PublishError, PublishResult, QueueChanges, QueueId,
    QueueScripts, QueueSpec, ReplyTo, ScriptFault, ScriptJob, ScriptOutcome, ScriptTask,
    SettleError, VhostId,
};

/// Queues served per step.
const STEP_QUEUES: usize = 64;
/// Messages handled without a script in one step.
const STEP_MESSAGES: usize = 1024;

/// Shard-wide script state.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    /// Jobs not yet taken by the host.
    jobs: Vec<ScriptJob>,
    newest_ticket: u64,
    newest_version: u64,
    /// Jobs in flight, by ticket.
    out: BTreeMap<u64, Purpose>,
    pub(crate) deferred_replies: DeferredReplies,
    /// Queues with script work.
    listed: VecDeque<QueueIndex>,
    /// Number of queues with hooks; at 0, script checks are skipped.
    hooked: u32,
    /// The current queue's unclassified messages that must be dead-lettered.
    too_many_tries: Vec<Slot>,
}

/// What to do with a job's result.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// Continue this request if the scripts are valid.
    Check(ReplyTo, AfterCheck),
    Publish(QueueId, Vec<Waiting>),
    /// Positions and ids of unclassified messages.
    Reclassify(QueueId, Vec<(u64, MessageId)>),
    Failure(QueueId, Vec<Failing>),
    /// The `Job` targets the dead-letter queue.
    Redrive(Box<Job>, Vec<Candidate>),
}

impl Scripts {
    /// Whether any queue has scripts.
    pub(crate) const fn are_used(&self) -> bool {
        self.hooked > 0
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.listed.is_empty()
    }

    /// Approximate memory usage, excluding per-queue state.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.deferred_replies.memory_bytes()
    }

    pub(crate) const fn next_version(&mut self) -> u64 {
        self.newest_version += 1;
        self.newest_version
    }
}

impl Engine {
    /// Appends the pending script jobs to `out`. Call after each request and each pass. Every job
    /// must be returned in a [`crate::Request::ScriptDone`].
    pub fn take_script_jobs(&mut self, out: &mut Vec<ScriptJob>) {
        out.append(&mut self.scripts.jobs);
    }

    /// The destinations of replies that wait for a script or a long operation. They will never be
    /// sent if the log has failed.
    pub fn waiting_replies(&self) -> impl Iterator<Item = ReplyTo> {
        let of_purposes = self.scripts.out.values().filter_map(|it| match it {
            Purpose::Check(reply, _) => Some(*reply),
            Purpose::Redrive(job, _) => Some(job.reply),
            Purpose::Publish(..) | Purpose::Reclassify(..) | Purpose::Failure(..) => None,
        });
        let of_jobs = self.agenda.jobs.iter().map(|job| job.reply);
        self.scripts
            .deferred_replies
            .replies()
            .chain(of_purposes)
            .chain(of_jobs)
    }

    /// Handles a finished job; ignored if its queue was deleted.
    pub(crate) fn on_script_done(
        &mut self,
        cx: &mut Cx<'_>,
        job: ScriptJob,
        outcome: ScriptOutcome,
    ) {
        let Some(purpose) = self.scripts.out.remove(&job.ticket) else {
            return;
        };
        match purpose {
            Purpose::Check(reply, wanted) => self.on_checked(cx, reply, wanted, outcome),
            Purpose::Publish(queue, items) => {
                self.on_enqueue_done(cx, queue, items, &job, enqueue_results(outcome));
            }
            Purpose::Reclassify(queue, tried) => {
                self.on_reclassified(cx, queue, tried, &job, enqueue_results(outcome));
            }
            Purpose::Failure(queue, items) => self.on_failure_done(cx, queue, items, outcome),
            Purpose::Redrive(work, candidates) => {
                let results = enqueue_results(outcome);
                let ran = FinishedJob { job: &job, results };
                self.on_redrive_done(cx, *work, candidates, ran);
            }
        }
    }

    /// Starts the queues' pending script work, and completes work whose script was removed.
    pub(crate) fn run_scripts(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..STEP_QUEUES.min(self.scripts.listed.len()) {
            let Some(index) = self.scripts.listed.pop_front() else {
                break;
            };
            if let Some(hooks) = &mut self.state.queues.at_mut(index).hooks {
                hooks.listed = false;
            }
            self.begin_enqueue(cx, index);
            self.begin_failure(cx, index);
            self.begin_reclassify(cx, index);
            self.state
                .queues
                .at_mut(index)
                .release_stopped(STEP_MESSAGES);
            self.touch(index);
        }
    }

    /// Adds a queue to the script work list if it has work.
    pub(crate) fn list_for_scripts(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let wants = queue.wants_script();
        if let Some(hooks) = &mut queue.hooks
            && wants
            && !hooks.listed
        {
            hooks.listed = true;
            self.scripts.listed.push_back(index);
        }
    }

    /// Applies the scripts in a queue's configuration.
    pub(crate) fn set_scripts(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let (on_enqueue, on_failure) = (&queue.config().on_enqueue, &queue.config().on_failure);
        let needed = on_enqueue.is_some() || on_failure.is_some();
        let parked = queue.parking.unclassified() + queue.parking.stopped() > 0;
        if queue.is_dead_letter()
            || !queue.placement().is_here()
            || (queue.hooks.is_none() && !needed && !parked)
        {
            return;
        }
        let scripts = QueueScripts {
            version: self.scripts.next_version(),
            on_enqueue: on_enqueue.clone(),
            on_failure: on_failure.clone(),
        };
        if queue.hooks.is_none() {
            self.scripts.hooked += 1;
        }
        let hooks = queue.hooks.get_or_insert_default();
        let old = core::mem::replace(&mut hooks.scripts, Arc::new(scripts));
        if old.on_enqueue != hooks.scripts.on_enqueue || old.on_failure != hooks.scripts.on_failure
        {
            hooks.last_error = None;
        }
    }

    pub(crate) fn send_job(
        &mut self,
        queue_id: QueueId,
        queue: Arc<str>,
        scripts: Arc<QueueScripts>,
        task: ScriptTask,
        purpose: Purpose,
    ) {
        self.scripts.newest_ticket += 1;
        let ticket = self.scripts.newest_ticket;
        self.scripts.out.insert(ticket, purpose);
        self.scripts.jobs.push(ScriptJob {
            ticket,
            queue_id,
            queue,
            scripts,
            runtime: Arc::clone(self.state.settings.runtime()),
            task,
        });
    }

    /// Sends a job with the queue's current scripts.
    pub(crate) fn send_job_of(&mut self, index: QueueIndex, task: ScriptTask, purpose: Purpose) {
        let queue = self.state.queues.at(index);
        if let Some(hooks) = &queue.hooks {
            let scripts = Arc::clone(&hooks.scripts);
            self.send_job(
                queue.identity().id,
                Arc::clone(&queue.identity().name),
                scripts,
                task,
                purpose,
            );
        }
    }

    /// Replies to everything waiting for the scripts of a queue being deleted.
    pub(crate) fn abandon_scripts(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let id = queue.identity().id;
        let (mut waiting, mut failures) = (Vec::new(), Vec::new());
        let mut listed = false;
        if let Some(hooks) = queue.hooks.take() {
            waiting.extend(hooks.waiting);
            failures.extend(hooks.failures);
            listed = hooks.listed;
            self.scripts.hooked -= 1;
        }
        if listed {
            self.scripts.listed.retain(|other| *other != index);
        }
        let of_queue = |purpose: &Purpose| match purpose {
            Purpose::Publish(queue, _)
            | Purpose::Reclassify(queue, _)
            | Purpose::Failure(queue, _) => *queue == id,
            Purpose::Redrive(job, _) => job.queue == Some(id),
            Purpose::Check(..) => false,
        };
        let out = self.scripts.out.extract_if(.., |_, it| of_queue(it));
        let mut jobs = Vec::new();
        for (ticket, purpose) in out {
            self.scripts.jobs.retain(|job| job.ticket != ticket);
            match purpose {
                Purpose::Publish(_, items) => waiting.extend(items),
                Purpose::Failure(_, items) => failures.extend(items),
                Purpose::Redrive(job, _) => jobs.push(job),
                Purpose::Reclassify(..) | Purpose::Check(..) => {}
            }
        }
        let after = self.catalog_lsn;
        for it in waiting {
            let gone = PublishResult::Refused(PublishError::QueueNotFound);
            self.scripts
                .deferred_replies
                .decide_publish(cx, it.pending_item, gone, after);
        }
        for pending_item in failures.into_iter().filter_map(|it| it.pending_item) {
            self.scripts.deferred_replies.decide_settle(
                cx,
                pending_item,
                Err(SettleError::MessageNotFound),
                after,
            );
        }
        for job in jobs {
            self.answer(cx, job.reply, job.abandoned());
        }
    }
}

fn enqueue_results(outcome: ScriptOutcome) -> Vec<Result<Classification, ScriptFault>> {
    match outcome {
        ScriptOutcome::Enqueue(results) => results,
        ScriptOutcome::Checked(_) | ScriptOutcome::Failure(_) => Vec::new(),
    }
}

/// The action to perform once the scripts are validated.
#[derive(Debug)]
pub(crate) enum AfterCheck {
    Create(Box<QueueSpec>),
    Update((VhostId, String), Box<QueueChanges>),
    Nothing,
}
