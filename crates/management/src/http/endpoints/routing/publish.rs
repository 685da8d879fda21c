//! Publishes a message.

use axum::{
    extract::{Path, Request},
    http::StatusCode,
};
use tanda_api::routing::{Publish, Published};
use tanda_model::{Limit, PublishError, PublishResult, Reasons, Subject};
use tanda_runtime::client::{ClientError, PublishFailure};
use tanda_session::{amqp::MessageRefused, login::Permission};
use tanda_wire::base64;

use super::{fields::map, message::Message};
use crate::blocking;
use crate::http::auth::{
    AuthContext,
    scope::{Scope, exchange_name, no_exchange},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, bad, object, text};
use crate::http::route_table::Routes;
use crate::http::state::Api;

const REQUEST_BYTES_MAX: usize = 10 << 20;
/// Replaces the engine's text, which names the queue.
const QUEUE_LIMIT: &str = "low on memory: a target queue uses more than its share of memory.limit";

pub(super) fn routes(routes: &mut Routes) {
    let path = "/api/exchanges/{vhost}/{name}/publish";
    routes
        .post(path, "Publish a message", publish)
        .body::<Publish>();
}

async fn publish(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    request: Request,
) -> Answer<Published> {
    let subjects = [Some(Subject::Vhost(vhost.as_str().into())), auth.subject()];
    let subjects: Vec<_> = subjects.into_iter().flatten().collect();
    let exchange = exchange_name(&name).to_owned();
    // Only on the default exchange has the caller named the queues itself.
    let knows_queues = exchange.is_empty() || auth.principal.can_monitor_vhost(&vhost);
    let scope = Scope::new(auth, "Publish", &vhost, &name);
    let permits = scope.publish_permits();
    let vhost = scope
        .open(&state, |_| {
            permits.authorize(Permission::Write, "exchange", &exchange)
        })
        .await?;
    let alarm = state.node.alarms().reason();
    if let Some(alarm) = alarm {
        let cause = format!("the broker accepts no messages during an alarm ({alarm})");
        return Err(Problem::insufficient_storage(cause));
    }
    let body = BufferedBody::read(request, &state, REQUEST_BYTES_MAX).await?;
    let json = body.clone();
    // Parsing megabytes would delay the connections that share this thread.
    let message = blocking::run(move || read_message(exchange, object(&json)?)).await??;
    let (len, max) = (message.payload.len(), state.config.limits_max_message.0);
    if len as u64 > max {
        return Err(bad(format!(
            "message size {len} is larger than configured max size {max} (limits.max_message)"
        )));
    }
    let batch = message.into_batch(vhost, permits, state.clock.wall_now());
    let batch = batch.map_err(|refusal| match refusal {
        MessageRefused::Forbidden(text) => scope.forbidden(text),
        MessageRefused::Invalid(text) => bad(text),
    })?;
    let (result, reasons) = match state.client.publish(batch, &subjects).await {
        Ok(confirm) => confirm,
        Err(PublishFailure::RateLimited(text)) => return Err(Problem::limited(&text)),
        Err(PublishFailure::Client(ClientError::Stopped)) => return Err(unconfirmed()),
        Err(PublishFailure::Client(error)) => return Err(error.into()),
    };
    let duplicate = matches!(result, PublishResult::Duplicate(_));
    let routed = match result {
        PublishResult::Stored(_) | PublishResult::Duplicate(_) | PublishResult::Sent { .. } => true,
        PublishResult::Unroutable => false,
        PublishResult::Refused(PublishError::Limited(Limit::QueueMemory(_))) if !knows_queues => {
            return Err(Problem::limited(QUEUE_LIMIT));
        }
        PublishResult::Refused(error) => return Err(publish_problem(error, &name, &reasons)),
    };
    scope.audit_success();
    Ok(Json(Published { routed, duplicate }))
}

fn read_message(exchange: String, body: Publish) -> Result<Message, Problem> {
    let payload = text(&body.payload, "payload")?;
    let encoding = body.payload_encoding.valid().map(String::as_str);
    let payload = match encoding {
        Some("base64") => base64::decode_leniently(payload)
            .ok_or_else(|| bad("payload_encoding is base64, but payload is not valid base64"))?,
        Some("string") => payload.into(),
        None if body.payload_encoding.is_absent() => payload.into(),
        _ => return Err(bad("payload_encoding must be \"string\" or \"base64\"")),
    };
    Ok(Message {
        exchange,
        routing_key: text(&body.routing_key, "routing_key")?.to_owned(),
        properties: map(body.properties, "properties")?,
        payload,
    })
}

pub(super) fn publish_problem(error: PublishError, exchange: &str, reasons: &Reasons) -> Problem {
    bad(match error {
        PublishError::Storage => return Problem::storage_full(),
        PublishError::Limited(limit) => return Problem::limited(reasons.of_limit(limit)),
        PublishError::Overloaded => return Problem::busy(),
        PublishError::ExchangeNotFound | PublishError::QueueNotFound => {
            return no_exchange(exchange);
        }
        PublishError::ExchangeInternal => {
            "the exchange is internal: publish to an exchange that is bound to it"
        }
        PublishError::ReservedQueueName => {
            "a dead-letter queue takes only the dead letters of its own queue"
        }
        PublishError::QueueFull => {
            "a target queue is at its maximum length and rejected the message"
        }
        PublishError::InvalidHeader => PublishError::INVALID_HEADER,
        PublishError::Ignored(option) => option.refusal(),
        PublishError::OrderingKeyMissing => "the message lacks a target queue's ordering key",
        PublishError::TooLarge => "the message is too large for this many target queues",
        PublishError::ScriptFailed => "a target queue's on_enqueue script failed",
        PublishError::ScriptTimedOut => "a target queue's on_enqueue script timed out",
        PublishError::RouteTooCostly => {
            "routing takes too much work: use fewer routing keys, or fewer or simpler bindings"
        }
        PublishError::Forbidden
        | PublishError::ExchangeNotTopic
        | PublishError::TooManyExchanges => "the exchange does not accept the message",
    })
}

fn unconfirmed() -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unconfirmed",
        "the broker did not confirm the message in time, and may still store it",
        "publish it again, with the header x-idempotency-key if duplicates matter",
    )
}
