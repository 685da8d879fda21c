//! Asks a queue about one message, and converts the engine's errors.

use axum::http::StatusCode;
use tanda_model::{
    KeyKind,
    manage::{
        browse::MessageState,
        messages::{
            Action, KeyOutcome, MessageError, MessageReport, OnMessage, Selector, ShowOutcome,
        },
    },
};
use tokio::time::Instant;

use super::{
    options::Identifier,
    search::{self, Search},
};
use crate::http::endpoints::messages::{ReadableQueue, browse, filter};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

pub(super) struct Lookup<'a> {
    state: &'a ApiState,
    /// Becomes the broker's ID once that is known, so that later requests find the same message.
    identifier: Identifier,
    /// The key that has found that ID.
    key: Option<Selector>,
    deadline: Instant,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(state: &'a ApiState, identifier: Identifier) -> Self {
        Self {
            state,
            identifier,
            key: None,
            deadline: Instant::now() + search::TIMEOUT,
        }
    }

    /// `None` if the queue does not know the message.
    pub(super) async fn run(
        &mut self,
        queue: &ReadableQueue,
        action: Action,
    ) -> Result<Option<MessageReport>, Problem> {
        let Some(selector) = self.selector(queue).await? else {
            return Ok(None);
        };
        if !matches!(selector, Selector::Id(_)) {
            self.key = Some(selector.clone());
        }
        let request = OnMessage {
            vhost: queue.vhost,
            name: queue.name.clone(),
            selector,
            action,
        };
        match browse(self.state, request).await? {
            Ok(report) => {
                self.identifier = Identifier::Id(report.id);
                Ok(Some(report))
            }
            Err(MessageError::NotFound) => Ok(None),
            Err(MessageError::Queue(error)) => Err(queue.problem(error)),
            Err(MessageError::State(state)) => Err(self.wrong_state(action, state)),
            Err(MessageError::KeysNotIndexed) => Err(self.not_indexed(queue).await?),
        }
    }

    /// How the message left, if a key has found it.
    pub(super) async fn outcome(
        &self,
        queue: &ReadableQueue,
    ) -> Result<Option<KeyOutcome>, Problem> {
        let client = &self.state.client;
        let (Some(selector), Identifier::Id(id)) = (self.key.clone(), &self.identifier) else {
            return Ok(None);
        };
        let request = ShowOutcome {
            vhost: queue.vhost,
            name: queue.name.clone(),
            selector,
        };
        // A later message may have taken the key meanwhile.
        Ok(client.ask(request).await?.filter(|it| it.id == *id))
    }

    /// Says which selector the queue's `dedup-key` allows.
    async fn not_indexed(&self, queue: &ReadableQueue) -> Result<Problem, Problem> {
        let mut details = queue.details(self.state).await?;
        // A dead letter's key stays with its source queue.
        if let Some(name) = details.parent.take() {
            details = ReadableQueue {
                name,
                ..queue.clone()
            }
            .details(self.state)
            .await?;
        }
        let parts = details.config.dedup_key.iter().flatten();
        let kinds: Vec<_> = parts.map(|it| it.kind).collect();
        let (problem, hint) = match kinds[..] {
            [] | [KeyKind::IdempotencyKey] => (
                "deduplicates by the idempotency key alone",
                "omit the tenant (--tenant)",
            ),
            [KeyKind::FairnessKey, KeyKind::IdempotencyKey]
            | [KeyKind::IdempotencyKey, KeyKind::FairnessKey] => (
                "deduplicates by the tenant and the idempotency key",
                "also pass the job's tenant (--tenant)",
            ),
            _ => (
                "does not deduplicate by the idempotency key alone",
                "select the job by its ID or its message_id property",
            ),
        };
        let message = format!("the queue {:?} {problem}", queue.name);
        Ok(Problem::new(
            StatusCode::CONFLICT,
            "keys_not_indexed",
            message,
            hint,
        ))
    }

    async fn selector(&self, queue: &ReadableQueue) -> Result<Option<Selector>, Problem> {
        Ok(match &self.identifier {
            Identifier::Id(id) => Some(Selector::Id(*id)),
            Identifier::IdempotencyKey(key) => Some(Selector::IdempotencyKey(key.clone())),
            Identifier::Keys {
                fairness_key,
                idempotency_key,
            } => Some(Selector::Keys {
                fairness_key: fairness_key.clone(),
                idempotency_key: idempotency_key.clone(),
            }),
            Identifier::Property(message_id) => {
                let search = Search {
                    message_id,
                    deadline: self.deadline,
                };
                search.run(self.state, queue).await?.map(Selector::Id)
            }
        })
    }

    fn wrong_state(&self, action: Action, state: MessageState) -> Problem {
        let (code, hint) = match (action, state) {
            (Action::Release, _) => (
                "message_not_delayed",
                "only a job that waits for its delay or retry can be released",
            ),
            (_, MessageState::Leased) => (
                "message_leased",
                "wait for its consumer, or end its lease with force=true (--force)",
            ),
            _ => (
                "message_in_use",
                "a script, a dead-letter exchange or another request holds it; try again later",
            ),
        };
        let state = match state == MessageState::Leased {
            true => "in flight".to_owned(),
            false => format!("in the state {}", filter::api_state(state)),
        };
        let message = format!("the {} is {state}", self.identifier);
        Problem::new(StatusCode::CONFLICT, code, message, hint)
    }
}
