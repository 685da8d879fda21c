//! Scheduling of Lua hooks and handling of their results.
//!
//! The engine never runs a script or waits for one. An external host (server threads, or a fake in
//! tests) takes script runs, executes their calls in order and returns the results.
//!
//! ```text
//!  Engine ── ScriptRun ──► node (reads contents from the log) ──► host
//!    ▲                                                              │
//!    └──────────── Request::ScriptDone { run, outcome } ◄───────────┘
//! ```
//!
//! New messages of a queue with `on_enqueue` wait in memory, in order, and are stored once decided.
//! Failed deliveries and unclassified messages wait outside the lanes. A queue has at most one run
//! of each kind in flight, so a slow script delays only its own queue.

mod enqueue;
mod failure;
mod reclassify;
pub(crate) mod runner;
pub(crate) mod updates;

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::policy::arguments::refused;
use tanda_model::settings::{QueueDefinition, Setting, Values};
use tanda_model::{
    AdminReply, CheckScriptsError, Classification, CreateQueueError, DeclareQueue, MessageId,
    PublishError, PublishResult, QueueId, QueueScripts, ReplyTo, ScriptFault, ScriptOutcome,
    ScriptRun, ScriptTask, SettleError, Subject, UpdateQueueError, VhostId,
};

use self::updates::WaitingUpdates;
use crate::leader::context::Cx;
use crate::leader::deferred::DeferredReplies;
use crate::leader::inspect::operations::Operation;
use crate::leader::inspect::operations::candidates::{Candidate, Candidates};
use crate::leader::queue::scripts::hooks::{Failing, Hooks, ScriptCalls, UnscriptedPublish};
use crate::leader::store::QueueStore;
use crate::state::queue::entries::Slot;

/// Messages handled without a script in one step.
const STEP_MESSAGES: usize = 1024;

/// Shard-wide script state.
#[derive(Debug, Default)]
pub(crate) struct Scripts {
    /// Runs not yet taken by the host.
    pub(crate) runs: Vec<ScriptRun>,
    pub(crate) updates: WaitingUpdates,
    newest_ticket: u64,
    newest_version: u64,
    /// Runs in flight, by ticket.
    out: BTreeMap<u64, ScriptPurpose>,
    /// Number of queues with hooks; at 0, script checks are skipped.
    hooked: u32,
    /// The current queue's unclassified messages that must be dead-lettered.
    too_many_tries: Vec<Slot>,
}

/// What to do with a run's result.
#[derive(Debug)]
pub(crate) enum ScriptPurpose {
    /// Continue this request if the scripts are valid.
    Check(ReplyTo, AfterCheck),
    Publish(QueueId, Vec<UnscriptedPublish>),
    /// Positions and ids of unclassified messages.
    Reclassify(QueueId, Vec<(u64, MessageId)>),
    Failure(QueueId, Vec<Failing>),
    /// The `Operation` targets the dead-letter queue.
    Redrive(Box<Operation>, Vec<Candidate>),
}

impl Scripts {
    /// Whether any queue has scripts.
    pub(crate) const fn are_used(&self) -> bool {
        self.hooked > 0
    }

    pub(crate) const fn next_version(&mut self) -> u64 {
        self.newest_version += 1;
        self.newest_version
    }

    /// The administrative requests that wait for a script.
    pub(crate) fn waiting_replies(&self) -> impl Iterator<Item = ReplyTo> {
        let running = self.out.values().filter_map(|it| match it {
            ScriptPurpose::Check(reply, _) => Some(*reply),
            ScriptPurpose::Redrive(operation, _) => Some(operation.reply),
            ScriptPurpose::Publish(..)
            | ScriptPurpose::Reclassify(..)
            | ScriptPurpose::Failure(..) => None,
        });
        running.chain(self.updates.replies())
    }
}

/// Installs a queue's scripts, and hands out their runs.
#[derive(derive_more::Constructor)]
pub(crate) struct ScriptRuns<'a> {
    store: &'a mut QueueStore,
    scripts: &'a mut Scripts,
}

impl ScriptRuns<'_> {
    /// Applies the scripts in a queue's configuration.
    pub(crate) fn set_scripts(&mut self, index: QueueIndex) {
        let id = self.store.queue(index).identity().id;
        self.store.agenda_mut().policies.new_scripts.remove(&id);
        let queue = self.store.queue_mut(index);
        let (on_enqueue, on_failure) = (&queue.settings().on_enqueue, &queue.settings().on_failure);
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
        queue.hooks.get_or_insert_default().install(scripts);
    }

    /// Installs changed scripts. A new `on_enqueue` tries the parked messages again.
    pub(crate) fn replace_scripts(&mut self, index: QueueIndex, has_new_on_enqueue: bool) {
        self.set_scripts(index);
        if has_new_on_enqueue {
            let queue = self.store.queue_mut(index);
            queue.parking.try_all_soon(queue.state.next_position());
        }
    }

    /// Installs the scripts that policies have changed.
    #[inline]
    pub(super) fn follow_policies(&mut self) {
        while let Some(id) = self.store.agenda_mut().policies.new_scripts.pop_first() {
            if let Some(index) = self.store.index_of(id) {
                let queue = self.store.queue(index);
                let running = Hooks::on_enqueue(queue);
                self.replace_scripts(index, running != queue.settings().on_enqueue.as_ref());
            }
        }
    }

    fn send_run(
        &mut self,
        queue_id: QueueId,
        queue: Arc<str>,
        scripts: Arc<QueueScripts>,
        task: ScriptTask,
        purpose: ScriptPurpose,
    ) {
        let vhost = if let ScriptPurpose::Check(_, next) = &purpose {
            next.vhost()
        } else {
            let index = self.store.index_of(queue_id);
            // A policy's scripts never get another virtual host's configuration.
            let queue = index.map(|it| self.store.queue(it)).filter(|it| {
                let own = it.own_settings();
                !it.definition().reads_fila_config
                    || (&own.on_enqueue, &own.on_failure)
                        != (&scripts.on_enqueue, &scripts.on_failure)
            });
            queue.map(|it| it.identity().vhost)
        };
        let config = self
            .store
            .state()
            .runtime_config
            .table(self.store.config_scope(vhost));
        self.scripts.newest_ticket += 1;
        let ticket = self.scripts.newest_ticket;
        self.scripts.out.insert(ticket, purpose);
        self.scripts.runs.push(ScriptRun {
            ticket,
            queue_id,
            queue,
            scripts,
            runtime: Arc::clone(&config.entries),
            task,
        });
    }

    /// Sends a run with the queue's current scripts.
    fn send_run_of(&mut self, index: QueueIndex, task: ScriptTask, purpose: ScriptPurpose) {
        let queue = self.store.queue(index);
        if let Some(hooks) = &queue.hooks {
            let (scripts, it) = (Arc::clone(hooks.scripts()), queue.identity());
            self.send_run(it.id, Arc::clone(&it.name), scripts, task, purpose);
        }
    }

    /// Replies to everything waiting for the scripts of a queue being deleted.
    pub(crate) fn abandon_scripts(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        replies: &mut DeferredReplies,
    ) {
        let queue = self.store.queue_mut(index);
        let id = queue.identity().id;
        let (mut waiting, mut failures) = (Vec::new(), Vec::new());
        if let Some(hooks) = queue.hooks.take() {
            (waiting, failures) = hooks.into_waiting();
            self.scripts.hooked -= 1;
            self.store.agenda_mut().scripts.retain(|it| *it != index);
        }
        let of_queue = |purpose: &ScriptPurpose| match purpose {
            ScriptPurpose::Publish(queue, _)
            | ScriptPurpose::Reclassify(queue, _)
            | ScriptPurpose::Failure(queue, _) => *queue == id,
            ScriptPurpose::Redrive(operation, _) => operation.queue == Some(id),
            ScriptPurpose::Check(..) => false,
        };
        let out = self.scripts.out.extract_if(.., |_, it| of_queue(it));
        let mut operations = Vec::new();
        for (ticket, purpose) in out {
            self.scripts.runs.retain(|run| run.ticket != ticket);
            match purpose {
                ScriptPurpose::Publish(_, items) => waiting.extend(items),
                ScriptPurpose::Failure(_, items) => failures.extend(items),
                ScriptPurpose::Redrive(operation, _) => operations.push(operation),
                ScriptPurpose::Reclassify(..) | ScriptPurpose::Check(..) => {}
            }
        }
        let after = self.store.catalog_lsn();
        for it in waiting {
            let gone = PublishResult::Refused(PublishError::QueueNotFound);
            replies.decide_publish(cx, it.pending_item, gone, after);
        }
        for pending_item in failures.into_iter().filter_map(|it| it.pending_item) {
            replies.decide_settle(cx, pending_item, Err(SettleError::MessageNotFound), after);
        }
        for operation in operations {
            cx.answer(operation.reply, operation.abandoned());
        }
    }

    /// Has the host compile the scripts among `values`.
    pub(crate) fn check_scripts(
        &mut self,
        (id, name): (QueueId, &str),
        values: &Values,
        to: ReplyTo,
        then: AfterCheck,
    ) {
        let text = |setting| values.get(setting)?.as_text().map(Arc::from);
        let scripts = QueueScripts {
            version: self.scripts.next_version(),
            on_enqueue: text(Setting::OnEnqueue),
            on_failure: text(Setting::OnFailure),
        };
        self.send_run(
            id,
            name.into(),
            Arc::new(scripts),
            ScriptTask::Check,
            ScriptPurpose::Check(to, then),
        );
    }

    /// Sends candidates to the source queue's script; the redrive resumes with the result.
    pub(crate) fn classify_dead_letters(&mut self, operation: Operation, candidates: Candidates) {
        let candidates = candidates.list;
        let from = operation.queue.and_then(|id| self.store.index_of(id));
        let Some((from, to)) =
            from.and_then(|from| Some((from, self.store.queues().source_of(from)?)))
        else {
            return;
        };
        let queue = self.store.queue(from);
        let asked = candidates.iter().filter(|it| it.needs_script);
        let calls = asked
            .map(|it| ScriptCalls(queue).call_of(it.slot))
            .collect();
        let purpose = ScriptPurpose::Redrive(Box::new(operation), candidates);
        self.send_run_of(to, ScriptTask::Enqueue(calls), purpose);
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
    Create(Box<NewQueue>),
    Declare(Box<DeclareQueue>),
    Update(ChangeSettings),
    /// Only replies. The virtual host is `None` for `fila.vhost`.
    Nothing(Option<VhostId>),
}

impl AfterCheck {
    /// A check runs a script's top level, which can read this virtual host's configuration.
    const fn vhost(&self) -> Option<VhostId> {
        match self {
            Self::Create(it) => Some(it.vhost),
            Self::Declare(it) => Some(it.vhost),
            Self::Update(it) => Some(it.vhost),
            Self::Nothing(vhost) => *vhost,
        }
    }

    fn refusal(&self, problem: String) -> AdminReply {
        match self {
            Self::Create(_) => {
                AdminReply::Created(Err(CreateQueueError::ScriptRefused { problem }))
            }
            Self::Declare(_) => AdminReply::QueueDeclared(Err(refused(problem))),
            Self::Update(_) => {
                AdminReply::Updated(Err(UpdateQueueError::ScriptRefused { problem }))
            }
            Self::Nothing(_) => {
                AdminReply::ScriptsChecked(Err(CheckScriptsError::Refused { problem }))
            }
        }
    }
}

/// A queue to be created.
#[derive(Debug)]
pub(crate) struct NewQueue {
    pub(crate) vhost: VhostId,
    pub(crate) name: String,
    pub(crate) definition: QueueDefinition,
    pub(crate) creator: Option<Subject>,
}
