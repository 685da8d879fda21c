//! Starts, shows and cancels the tasks that visit a queue's messages: redrives and removals.

mod runner;

use std::sync::Arc;

use axum::{body::Bytes, extract::Path, http::StatusCode};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tanda_api::event::{Event, EventKind};
use tanda_api::redrive::{Job as Task, State};
use tanda_model::{MessageId, manage::browse::OpenRedrive};

use self::runner::Runner;
pub(super) use self::runner::{Steps, Window};
use super::{IdPath, QueuePath, ReadableQueue, single};
use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::peers::{
    Missing, Nodes,
    tasks::{self, Action, FindTask, ListTasks},
};
use crate::http::protocol::{Answer, Json, Problem, bad, object};
use crate::http::queries::tail::Tail;
use crate::http::state::{Api, ApiState, task_kind::TaskKind, tasks::node_of};

pub(super) type Started<T> = Result<(StatusCode, (Missing, Json<T>)), Problem>;

/// A task that has not started.
pub(super) struct Plan<S> {
    pub(super) steps: S,
    /// Restricts the task to one message.
    pub(super) only: Option<MessageId>,
    pub(super) fairness_key: Option<String>,
    pub(super) count: Option<u64>,
    pub(super) before: Option<String>,
    pub(super) rate: Option<u32>,
    pub(super) dry_run: bool,
    pub(super) audit_object: String,
}

impl<S: Steps> Plan<S> {
    /// The same plan with other steps.
    pub(super) fn map<T>(self, wrap: impl FnOnce(S) -> T) -> Plan<T> {
        Plan {
            steps: wrap(self.steps),
            only: self.only,
            fairness_key: self.fairness_key,
            count: self.count,
            before: self.before,
            rate: self.rate,
            dry_run: self.dry_run,
            audit_object: self.audit_object,
        }
    }

    pub(super) async fn start(
        self,
        state: Arc<ApiState>,
        auth: AuthContext,
        queue: ReadableQueue,
    ) -> Started<S::Response> {
        if self.count == Some(0) || self.rate == Some(0) {
            return Err(bad("count or rate is 0; use at least 1, or omit it"));
        }
        let request = OpenRedrive {
            vhost: queue.vhost,
            name: queue.name.clone(),
        };
        let source = state.client.ask(request).await?;
        let source = source.map_err(|error| queue.problem(error))?;
        let (mut positions, mut total) = (0..source.end, source.messages);
        let mut audit_object = self.audit_object;
        if let Some(id) = self.only {
            let position = single::position(&state, &queue, id).await?;
            (positions, total) = (position..position + 1, 1);
            audit_object.push_str(&format!(", message {id}"));
        }
        let tail = Tail::from(source);
        if let Some(before) = &self.before {
            positions.end = positions.end.min(tail.earlier(before)?.end);
        }
        let task = Task {
            tail: self.dry_run.then(|| tail.to_string()),
            queue: queue.name.clone(),
            fairness_key: self.fairness_key,
            node: cluster::own_name(&state),
            state: State::Running,
            dry_run: self.dry_run,
            total,
            started_at_ms: state.clock.wall_now().0,
            ..Task::default()
        };
        let (entry, missing) = tasks::register(&state, S::KIND, queue.vhost, task).await?;
        if !self.dry_run {
            let kind = match S::KIND {
                TaskKind::Redrive => EventKind::Redrive,
                TaskKind::Removal => EventKind::Removal,
            };
            let event = Event {
                fairness_key: entry.task().fairness_key,
                ..Event::new(kind, format!("started a {}", S::KIND))
            };
            let auth = auth.changing(event.of_queue(&queue.vhost_name, &queue.name));
            auth.audit_success(&S::KIND.to_string(), &audit_object);
        }
        let task = entry.task();
        let runner = Runner {
            steps: self.steps,
            remaining: Window {
                queue: source.queue,
                positions,
                count: self.count.unwrap_or(u64::MAX),
            },
            rate: self.rate.filter(|_| !self.dry_run),
            principal: auth.principal,
            state,
            queue,
            entry,
        };
        tokio::spawn(runner.run());
        Ok((StatusCode::CREATED, (missing, Json(task.into()))))
    }
}

/// Unknown fields are errors, because a misspelt filter or `dry_run` would affect every message.
pub(super) fn read<T: DeserializeOwned>(kind: TaskKind, body: &Bytes) -> Result<T, Problem> {
    // `serde` alone would read `[]` as a request with all the defaults.
    let fields: Map<String, Value> = object(body)?;
    if fields.get("filter").is_some_and(|it| !it.is_object()) {
        return Err(bad("\"filter\" must be an object"));
    }
    // Redrives have always read the other fields' `null` as absent.
    let is_null =
        |name: &&str| fields.get("filter").and_then(|it| it.get(name)) == Some(&Value::Null);
    if let Some(name) = ["id", "error"].into_iter().find(is_null) {
        return Err(bad(format!(
            "the filter's {name} is null; give it a value, or omit it"
        )));
    }
    serde_json::from_value(fields.into())
        .map_err(|error| bad(format!("cannot read the {kind} request: {error}")))
}

pub(super) async fn list(
    kind: TaskKind,
    state: &ApiState,
    auth: &AuthContext,
    path: QueuePath,
) -> Result<(Vec<Task>, Missing), Problem> {
    let queue = ReadableQueue::open(state, auth, path, &format!("{kind}s")).await?;
    let request = ListTasks::OfQueue(kind, queue.vhost, queue.name.clone());
    let (tasks, missing) = request.on(state, Nodes::All).await?;
    let tasks = tasks.into_iter().map(|it| visible(it, auth, &queue));
    Ok((tasks.collect(), missing))
}

pub(super) async fn show<S: Steps>(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(task): Path<IdPath>,
) -> Answer<S::Response> {
    let queue = ReadableQueue::open(&state, &auth, path, &format!("{}s", S::KIND)).await?;
    let task = find(S::KIND, &state, &queue, &task.id, Action::Show).await?;
    Ok(Json(visible(task, &auth, &queue).into()))
}

/// Responds once the task has stopped, so that its counts are final.
pub(super) async fn cancel<S: Steps>(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(task): Path<IdPath>,
) -> Answer<S::Response> {
    let action = format!("cancel {}", S::KIND);
    let queue = ReadableQueue::open(&state, &auth, path, &action).await?;
    find(S::KIND, &state, &queue, &task.id, Action::Show).await?;
    let audit = auth.audit_attempt(&action, &queue.audit_name());
    let task = find(S::KIND, &state, &queue, &task.id, Action::Cancel).await?;
    audit.succeed();
    Ok(Json(visible(task, &auth, &queue).into()))
}

/// Another client may have started the task, with queues that the caller may not see.
fn visible(mut task: Task, auth: &AuthContext, queue: &ReadableQueue) -> Task {
    let is_hidden = |name: &str| !auth.principal.has_any_permission(&queue.vhost_name, name);
    task.destinations.retain(|it| !is_hidden(&it.queue));
    if let Some(origin) = task.origin.as_mut().filter(|it| is_hidden(it)) {
        origin.clear();
    }
    for skipped in &mut task.skipped_reasons {
        if skipped.queue.take_if(|it| is_hidden(it)).is_none() {
            continue;
        }
        if skipped.reason != "destination_forbidden" {
            "destination_refuses".clone_into(&mut skipped.reason);
        }
        "their destination is a queue that you may not see; ask an administrator"
            .clone_into(&mut skipped.message);
    }
    task
}

async fn find(
    kind: TaskKind,
    state: &ApiState,
    queue: &ReadableQueue,
    id: &str,
    action: Action,
) -> Result<Task, Problem> {
    let call = FindTask {
        kind,
        vhost: queue.vhost,
        queue: queue.name.clone(),
        id: id.to_owned(),
        action,
    };
    let nodes = node_of(id).map_or(Nodes::All, Nodes::One);
    let replies = nodes.ask(state, call).await?;
    let found = replies.found(&format!("the {kind} {id:?}"))?;
    found.ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            kind.terms().not_found,
            format!("the queue {:?} has no {kind} {id:?}", queue.name),
            format!(
                "a task is forgotten 10 minutes after it ends, and a restart of its node stops it; \
                 start another to {} the remaining messages",
                kind.terms().verb
            ),
        )
    })
}
