//! Stores the messages of another broker's queue, for `tanda migrate` (ADR 23).

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{Query, RawQuery, rejection::QueryRejection},
    http::StatusCode,
};
use tanda_api::import::{ImportRefusal, Imported, MessageSize};
use tanda_model::{
    Limits, PublishError,
    manage::import::{CheckImport, ImportMessages, ImportOutcome},
};
use tanda_session::amqp::ImportBatch;

use super::{QueuePath, ReadableQueue};
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Problem, bad, no_query};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const ACTION: &str = "ImportMessages";

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let path = format!("{queue}/import");
    routes.post(&path, "Append another broker's messages to a queue", import);
    routes
        .get(&path, "Check that a queue has room for an import", check)
        .query(&[
            ("body_bytes", "The length of the next message's body"),
            ("total_bytes", "The whole length of the next message"),
        ]);
}

async fn check(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: Result<Query<MessageSize>, QueryRejection>,
) -> Answer<Imported> {
    let queue = open(&state, &auth, path, ACTION).await?;
    let Query(size) = query.map_err(|error| bad(error.body_text()))?;
    let request = CheckImport {
        vhost: queue.vhost,
        name: queue.name.clone(),
        body_bytes: size.body_bytes,
        content_bytes: size.total_bytes,
    };
    respond(&state, &queue, &state.client.ask(request).await?, None)
}

async fn import(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: RawQuery,
    body: Body,
) -> Answer<Imported> {
    let queue = open(&state, &auth, path, ACTION).await?;
    no_query(query)?;
    let _permit = state.browsing.imports.acquire().await;
    let body_bytes_max = state.config.limits_max_message.0;
    let data = read_body(&state, body, 0).await?;
    let ImportBatch { batch, invalid } =
        ImportBatch::read(queue.vhost, data.into(), body_bytes_max).map_err(bad)?;
    if let Some(alarm) = alarm(&state) {
        return Ok(Json(Imported {
            stored: 0,
            refusal: Some(alarm),
            room: None,
            max_message_bytes: body_bytes_max,
        }));
    }
    let name = queue.name.clone();
    let change = async {
        let stored = state.client.ask(ImportMessages { name, batch });
        respond(&state, &queue, &stored.await?, invalid)
    };
    auth.audited(ACTION, &queue.audit_name(), change).await
}

/// Reads a body with the largest allowed message and `extra_bytes`.
pub(super) async fn read_body(
    state: &ApiState,
    body: Body,
    extra_bytes: usize,
) -> Result<Bytes, Problem> {
    let message_bytes_max = usize::try_from(state.config.limits_max_message.0).unwrap_or(0);
    let bytes_max = message_bytes_max + Limits::HEADERS_BYTES_MAX + extra_bytes;
    to_bytes(body, bytes_max).await.map_err(|_error| {
        let text = format!("the request is incomplete or has more than {bytes_max} bytes");
        let hint = "send fewer messages at once, or raise limits.max_message";
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", text, hint)
    })
}

/// An import can set any exchange and `user_id`, so no permission on the queue is enough.
pub(super) async fn open(
    state: &ApiState,
    auth: &AuthContext,
    path: QueuePath,
    action: &str,
) -> Result<ReadableQueue, Problem> {
    auth.require_superadmin(action)?;
    let (vhost_name, name) = path.0.resolve(auth);
    Ok(ReadableQueue {
        vhost: vhosts::id_of(state, &vhost_name).await?,
        vhost_name,
        name,
    })
}

pub(super) fn alarm(state: &ApiState) -> Option<ImportRefusal> {
    state.node.alarms().reason().map(|it| ImportRefusal {
        message: format!("the broker has an alarm ({it}); start consumers or raise its limit"),
        is_full: true,
    })
}

fn respond(
    state: &ApiState,
    queue: &ReadableQueue,
    outcome: &ImportOutcome,
    invalid: Option<String>,
) -> Answer<Imported> {
    let invalid = invalid.map(|message| ImportRefusal {
        message,
        is_full: false,
    });
    let refusal = refusal(queue, outcome)?.or(invalid);
    Ok(Json(Imported {
        stored: outcome.stored,
        refusal: refusal.or_else(|| alarm(state).filter(|_| outcome.stored == 0)),
        room: outcome.room,
        max_message_bytes: state.config.limits_max_message.0,
    }))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "an import routes nothing")]
pub(super) fn refusal(
    queue: &ReadableQueue,
    outcome: &ImportOutcome,
) -> Result<Option<ImportRefusal>, Problem> {
    use PublishError::{Limited, QueueFull, Storage};
    let describe = |error| match error {
        PublishError::QueueNotFound => Err(queue.not_found()),
        PublishError::Forbidden => Err(queue.exclusive()),
        QueueFull => {
            Ok("the queue is full; start its consumers, or raise max-length or max-length-bytes")
        }
        Storage => Ok("the broker is out of memory or storage; `tanda health` names the resource"),
        Limited(limit) => Ok(outcome.reasons.of_limit(limit)),
        PublishError::InvalidHeader => Ok(PublishError::INVALID_HEADER),
        PublishError::Ignored(option) => Ok(option.refusal()),
        PublishError::OrderingKeyMissing => {
            Ok("a message lacks the queue's ordering key; set missing-ordering-key to unordered")
        }
        PublishError::ScriptFailed | PublishError::ReservedQueueName => {
            Ok("the queue's on-enqueue script prevents an import; remove it until the import ends")
        }
        _ => Ok("a message is too large for the queue's node; raise limits.max_message there"),
    };
    let message = outcome.refusal.map(describe).transpose()?;
    Ok(message.map(|message| ImportRefusal {
        message: message.to_owned(),
        is_full: matches!(outcome.refusal, Some(QueueFull | Storage | Limited(_))),
    }))
}
