//! Validates scripts before a queue is created or updated with them.

use std::sync::Arc;

use crate::leader::context::Cx;
use crate::leader::script::{AfterCheck, Purpose};
use crate::{
    AdminReply, CheckScriptsError, CreateQueueError, Engine, QueueChanges, QueueId, QueueScripts,
    QueueSpec, ReplyTo, ScriptOutcome, ScriptTask, UpdateQueueError, VhostId,
};

impl Engine {
    /// Creates a queue, after validating its scripts if it has any.
    pub(crate) fn on_create_queue(&mut self, cx: &mut Cx<'_>, to: ReplyTo, spec: Box<QueueSpec>) {
        let on_enqueue = spec.on_enqueue.as_deref().map(Arc::from);
        let on_failure = spec.on_failure.as_deref().map(Arc::from);
        if on_enqueue.is_none() && on_failure.is_none() {
            let created = self.create(cx, &spec);
            return self.answer(cx, to, AdminReply::Created(created));
        }
        if let Err(error) = self.check_create(&spec) {
            return self.answer(cx, to, AdminReply::Created(Err(error)));
        }
        let (id, queue) = (QueueId(0), spec.name.as_str().into());
        self.check_scripts(
            id,
            queue,
            on_enqueue,
            on_failure,
            Purpose::Check(to, AfterCheck::Create(spec)),
        );
    }

    /// Updates a queue, after validating any new scripts.
    pub(crate) fn on_update_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (vhost, name): (VhostId, String),
        changes: Box<QueueChanges>,
    ) {
        let new = |change: &Option<Option<String>>| {
            let text = change.as_ref().and_then(|script| script.as_deref());
            text.map(Arc::from)
        };
        let (on_enqueue, on_failure) = (new(&changes.on_enqueue), new(&changes.on_failure));
        match self.check_update((vhost, &name), &changes) {
            Err(error) => self.answer(cx, to, AdminReply::Updated(Err(error))),
            Ok(index) if on_enqueue.is_some() || on_failure.is_some() => {
                let queue = self.state.queues.at(index);
                let (id, queue) = (queue.identity().id, Arc::clone(&queue.identity().name));
                let wanted = AfterCheck::Update((vhost, name), changes);
                self.check_scripts(
                    id,
                    queue,
                    on_enqueue,
                    on_failure,
                    Purpose::Check(to, wanted),
                );
            }
            Ok(_) => {
                let updated = self.update(cx, (vhost, &name), &changes);
                self.answer(cx, to, AdminReply::Updated(updated));
            }
        }
    }

    /// Validates scripts without applying them.
    pub(crate) fn on_check_scripts(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        (on_enqueue, on_failure): (Option<String>, Option<String>),
    ) {
        let max = self.config.limits.script_bytes_max;
        let longest = [&on_enqueue, &on_failure].map(|it| it.as_ref().map_or(0, String::len));
        let refused = match longest.into_iter().max() {
            _ if !self.config.has_script_host => Some(CheckScriptsError::Unsupported),
            Some(len) if len > max => Some(CheckScriptsError::Refused {
                problem: format!("a script may have at most {max} bytes, but this one has {len}"),
            }),
            _ => None,
        };
        if let Some(error) = refused {
            return self.answer(cx, to, AdminReply::ScriptsChecked(Err(error)));
        }
        let [on_enqueue, on_failure] = [on_enqueue, on_failure].map(|it| it.map(Arc::from));
        let (id, queue) = (QueueId(0), "".into());
        self.check_scripts(
            id,
            queue,
            on_enqueue,
            on_failure,
            Purpose::Check(to, AfterCheck::Nothing),
        );
    }

    fn check_scripts(
        &mut self,
        queue_id: QueueId,
        queue: Arc<str>,
        on_enqueue: Option<Arc<str>>,
        on_failure: Option<Arc<str>>,
        purpose: Purpose,
    ) {
        let scripts = QueueScripts {
            version: self.scripts.next_version(),
            on_enqueue,
            on_failure,
        };
        self.send_job(
            queue_id,
            queue,
            Arc::new(scripts),
            ScriptTask::Check,
            purpose,
        );
    }

    /// Handles a validation result. The request is checked again, since the state may have changed.
    pub(crate) fn on_checked(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        wanted: AfterCheck,
        outcome: ScriptOutcome,
    ) {
        let problem = match outcome {
            ScriptOutcome::Checked(Ok(())) => None,
            ScriptOutcome::Checked(Err(problem)) => Some(problem),
            ScriptOutcome::Enqueue(_) | ScriptOutcome::Failure(_) => {
                Some("the script host returned no result".to_owned())
            }
        };
        let reply = match (wanted, problem) {
            (AfterCheck::Create(_), Some(problem)) => {
                AdminReply::Created(Err(CreateQueueError::ScriptRefused { problem }))
            }
            (AfterCheck::Create(spec), None) => AdminReply::Created(self.create(cx, &spec)),
            (AfterCheck::Update(..), Some(problem)) => {
                AdminReply::Updated(Err(UpdateQueueError::ScriptRefused { problem }))
            }
            (AfterCheck::Nothing, problem) => {
                let refused = |problem| CheckScriptsError::Refused { problem };
                AdminReply::ScriptsChecked(problem.map(refused).map_or(Ok(()), Err))
            }
            (AfterCheck::Update((vhost, name), changes), None) => {
                AdminReply::Updated(self.update(cx, (vhost, &name), &changes))
            }
        };
        self.answer(cx, to, reply);
    }
}
