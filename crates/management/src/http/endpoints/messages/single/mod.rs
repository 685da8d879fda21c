//! `.../queues/{name}/messages/{id}`: shows, cancels and releases one message.

mod lookup;
mod named;
mod named_in_queue;
pub(super) mod of_tenant;
mod options;
mod search;

use std::collections::BTreeSet;

use axum::{
    Json,
    extract::Path,
    http::{StatusCode, Uri},
};
use tanda_api::event::{self, Event};
use tanda_api::message::{MessageDetails, MessageEvent, MessageHistory};
use tanda_model::{
    MessageId, Permission,
    keys::hash::names_tenant,
    manage::messages::{Action, EventKind, HistoryEvent, MessageReport},
};

use self::{
    lookup::Lookup,
    options::{Identifier, Options},
};
use super::job_types::TypeHeaders;
use super::{IdPath, QueuePath, ReadableQueue, peek};
use crate::collections::CollectTree;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::peers::Missing;
use crate::http::protocol::Problem;
use crate::http::queries::require_held_keys;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::{clients::Clients, outcome};

type Details = Result<(Missing, Json<MessageDetails>), Problem>;

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let path = format!("{queue}/messages/{{id}}");
    routes
        .get(&path, "Show a job and its history", show)
        .query(options::SHOW);
    routes
        .delete(&path, "Cancel a job", cancel)
        .query(options::CANCEL);
    routes
        .post(&format!("{path}/release"), "End a job's delay", release)
        .query(options::RELEASE);
}

async fn show(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(IdPath { id }): Path<IdPath>,
    uri: Uri,
    body: BufferedBody,
) -> Details {
    let queue = ReadableQueue::open(&state, &auth, path, "ShowMessage").await?;
    let options = Options::read(id, &uri, &body, options::SHOW)?;
    let request = MessageRequest::new(&state, auth.clone(), queue.clone(), options.clone());
    match request.show().await {
        Err(problem) if matches!(problem.code, "message_not_found" | "keys_not_indexed") => {
            let named = Box::pin(named_in_queue::show(&state, auth, queue, options)).await;
            named.unwrap_or(Err(problem))
        }
        found => found,
    }
}

async fn cancel(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(IdPath { id }): Path<IdPath>,
    uri: Uri,
    body: BufferedBody,
) -> Details {
    const ACTION: &str = "CancelMessage";
    let queue = ReadableQueue::open(&state, &auth, path, ACTION).await?;
    let options = Options::read(id, &uri, &body, options::CANCEL)?;
    let (force, by) = (options.force, &options.identifier);
    let needs_key = options.forget_key && matches!(by, Identifier::Id(_) | Identifier::Property(_));
    require_held_keys(&state, (queue.vhost, &queue.name), needs_key).await?;
    let action = match options.forget_key {
        true => Action::CancelAndForget { force },
        false => Action::Cancel { force },
    };
    let mut request = MessageRequest::new(&state, auth, queue, options);
    let mut report = request.change(ACTION, action).await?;
    request.record(event::EventKind::Cancellation, "cancelled", &report);
    let had_left = report.message.take().is_none();
    let (missing, Json(details)) = request.respond(report).await?;
    Ok((
        missing,
        Json(MessageDetails {
            had_left,
            ..details
        }),
    ))
}

async fn release(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    Path(IdPath { id }): Path<IdPath>,
    uri: Uri,
    body: BufferedBody,
) -> Details {
    const ACTION: &str = "ReleaseMessage";
    let queue = ReadableQueue::open(&state, &auth, path, ACTION).await?;
    let options = Options::read(id, &uri, &body, options::RELEASE)?;
    let mut request = MessageRequest::new(&state, auth, queue, options);
    let mut report = request.change(ACTION, Action::Release).await?;
    request.record(event::EventKind::Release, "released", &report);
    // The release is durable, so a failed read must not fail the request.
    if let Ok(after) = request.read().await {
        report.message = after.and_then(|it| it.message);
    }
    request.respond(report).await
}

struct MessageRequest<'a> {
    state: &'a ApiState,
    auth: AuthContext,
    queue: ReadableQueue,
    options: Options,
    lookup: Lookup<'a>,
}

impl<'a> MessageRequest<'a> {
    fn new(state: &'a ApiState, auth: AuthContext, queue: ReadableQueue, options: Options) -> Self {
        let lookup = Lookup::new(state, options.identifier.clone());
        Self {
            state,
            auth,
            queue,
            options,
            lookup,
        }
    }

    async fn show(mut self) -> Details {
        match self.read().await? {
            Some(report) if report.message.is_some() => self.respond(report).await,
            report => self.show_departed(report).await,
        }
    }

    async fn read(&mut self) -> Result<Option<MessageReport>, Problem> {
        self.lookup.run(&self.queue, self.options.show()).await
    }

    async fn change(&mut self, name: &str, action: Action) -> Result<MessageReport, Problem> {
        let force = if self.options.force { ", force" } else { "" };
        let forget = if self.options.forget_key {
            ", forget key"
        } else {
            ""
        };
        let object = format!(
            "{}{force}{forget}, {}",
            self.queue.audit_name(),
            self.options.identifier
        );
        let missing = self.not_found(
            "it may have been acknowledged or dead-lettered; `tanda message show` may say which",
        );
        let change = async { self.lookup.run(&self.queue, action).await?.ok_or(missing) };
        self.auth.audited(name, &object, change).await
    }

    fn record(&self, kind: event::EventKind, verb: &str, report: &MessageReport) {
        // Forgetting the key of a job that has left changes no job.
        if let Some(job) = &report.message {
            let event = Event {
                fairness_key: Some(job.fairness_key.clone()).filter(|it| !it.is_empty()),
                ..Event::new(kind, format!("{verb} the job {}", report.id))
            };
            (self.auth).record(event.of_queue(&self.queue.vhost_name, &self.queue.name));
        }
    }

    /// Shows a message that is not in the queue: in the dead-letter queue, or by what remains.
    async fn show_departed(mut self, report: Option<MessageReport>) -> Details {
        let details = self.queue.details(self.state).await?;
        if let Some(name) = details.dead_letter_queue.filter(|it| self.may_consume(it)) {
            let queue = ReadableQueue {
                name,
                ..self.queue.clone()
            };
            let found = self.lookup.run(&queue, self.options.show()).await?;
            if let Some(report) = found.filter(|it| it.message.is_some()) {
                return Self { queue, ..self }.respond(report).await;
            }
        }
        // A dead-letter queue shares its parent's history, also of messages that never reached it.
        if details.parent.is_some_and(|it| !self.may_consume(&it)) {
            return Err(
                self.not_found("only consumers of the parent queue see jobs that have left")
            );
        }
        let outcome = self
            .lookup
            .outcome(&self.queue)
            .await?
            .map(outcome::describe);
        let has_history = report
            .as_ref()
            .is_some_and(|it| !it.history.events.is_empty());
        if let Some(it) = outcome
            .as_ref()
            .filter(|_| !has_history && !self.options.outcome)
        {
            let time = tanda_text::utc(it.at_ms);
            let hint = format!("its outcome is {} at {time}: {}", it.kind, it.summary);
            return Err(self.not_found(&hint));
        }
        match report {
            Some(it) if outcome.is_some() || has_history => {
                let (missing, Json(details)) = self.respond(it).await?;
                Ok((missing, Json(MessageDetails { outcome, ..details })))
            }
            None => Err(self.not_found(
                "a queue remembers an idempotency key for its dedup-window after the job has \
                 left; otherwise only the broker's ID finds its history",
            )),
            Some(it) => {
                let since = it
                    .history
                    .since
                    .map(|it| format!(" since {}", tanda_text::utc(it.0)));
                Err(self.not_found(&format!(
                    "it may have left: the broker has no history of it{}, and keeps one for every \
                     job only with the setting history=all",
                    since.unwrap_or_default()
                )))
            }
        }
    }

    fn may_consume(&self, queue: &str) -> bool {
        (self.auth.principal).has_permission(Permission::Consume, &self.queue.vhost_name, queue)
    }

    fn not_found(&self, hint: &str) -> Problem {
        let identifier = &self.options.identifier;
        let mut hint = hint.to_owned();
        if (identifier.idempotency_key()).is_some_and(|it| !names_tenant(it.as_bytes())) {
            if matches!(identifier, Identifier::IdempotencyKey(_)) {
                hint.push_str("; if the job has a tenant, pass that too (--tenant)");
            }
            hint.push_str("; a named job may need its whole key, such as 6:resize:4:acme:KEY");
        }
        let message = format!("the queue {:?} has no {identifier}", self.queue.name);
        Problem::new(StatusCode::NOT_FOUND, "message_not_found", message, hint)
    }

    async fn respond(self, report: MessageReport) -> Details {
        let history = report.history;
        let conns: BTreeSet<_> = history
            .events
            .iter()
            .filter_map(|it| it.consumer.as_ref()?.conn)
            .collect_tree();
        let (clients, missing) = match conns.is_empty() {
            true => (Clients::default(), Missing::default()),
            false => Clients::find(self.state, conns).await?,
        };
        let mut types = TypeHeaders::new(self.queue.vhost, &self.queue.name);
        if let Some(it) = &report.message {
            // A change has already happened, so a failed read must not report it as failed.
            drop(types.load(self.state, std::slice::from_ref(&**it)).await);
        }
        let events = history
            .events
            .into_iter()
            .map(|it| self.event(it, &clients));
        let details = MessageDetails {
            id: report.id.to_string(),
            idempotency_key: self.options.identifier.idempotency_key().map(str::to_owned),
            message: report
                .message
                .map(|it| peek::message(*it, &types, &self.options.encoding)),
            history: MessageHistory {
                since_ms: history.since.map(|it| it.0),
                omitted: history.omitted.into(),
                events: events.collect(),
            },
            queue: self.queue.name,
            outcome: None,
            had_left: false,
        };
        Ok((missing, Json(details)))
    }

    fn event(&self, event: HistoryEvent, clients: &Clients) -> MessageEvent {
        let reason = if let EventKind::DeadLettered(it) | EventKind::Dropped(it) = event.kind {
            Some(it.name().to_owned())
        } else {
            None
        };
        let (tag, conn) = event
            .consumer
            .map(|it| (it.tag, it.conn))
            .unwrap_or_default();
        MessageEvent {
            at_ms: event.at.0,
            event: event.kind.name().to_owned(),
            attempt: event.attempt,
            consumer: tag.map(|it| it.to_string()),
            connection: conn.and_then(|it| clients.name(it, &self.auth.principal)),
            error: event.error.map(String::from),
            reason,
        }
    }
}

/// The position of a message that must be in `queue`.
pub(super) async fn position(
    state: &ApiState,
    queue: &ReadableQueue,
    id: MessageId,
) -> Result<u64, Problem> {
    let show = Action::Show {
        payload_bytes_max: 0,
    };
    let report = Lookup::new(state, Identifier::Id(id))
        .run(queue, show)
        .await?;
    let missing = || Problem::not_found(format!("the queue {:?} has no job {id}", queue.name));
    Ok(report
        .and_then(|it| it.message)
        .ok_or_else(missing)?
        .position)
}
