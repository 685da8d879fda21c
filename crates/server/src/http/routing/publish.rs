//! Publishes a message.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, to_bytes},
    extract::{Path, State},
    http::StatusCode,
};
use tanda_api::routing::{Publish, Published};
use tanda_engine::{
    ConnId, ConnLimits, ConnRequest, Event, PublishBatch, PublishError, PublishResult, QueueEvent,
    QueueRequest, Reasons, ReplyTo, Request, Subject,
};
use tanda_session::{amqp::MessageRefused, login::Permission};
use tanda_wire::base64;
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    fields::map,
    message::Message,
    scope::{Scope, exchange_name, no_exchange},
};
use crate::{
    http::{
        ApiState,
        auth::AuthContext,
        body::{Json, bad, object, text},
        problem::Problem,
        routes::Routes,
    },
    shard::{Mailbox, Shard},
};

const REQUEST_BYTES_MAX: usize = 10 << 20;
/// A confirm waits for the disk, and for the scripts of the target queues.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn routes(routes: &mut Routes) {
    let path = "/api/exchanges/{vhost}/{name}/publish";
    routes
        .post(path, "Publish a message", publish)
        .body::<Publish>();
}

async fn publish(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    body: Body,
) -> Result<Json<Published>, Problem> {
    let subjects = [Some(Subject::Vhost(vhost.as_str().into())), auth.subject()];
    let subjects: Vec<_> = subjects.into_iter().flatten().collect();
    let scope = Scope::new(auth, "Publish", &vhost, &name);
    let exchange = exchange_name(&name).to_owned();
    let vhost = scope
        .open(&state, |it| {
            it.authorize(Permission::Write, "exchange", &exchange)
        })
        .await?;
    let alarm = state.shard.alarms().borrow().reason();
    if let Some(alarm) = alarm {
        let cause = format!("the broker accepts no messages during an alarm ({alarm})");
        return Err(Problem::insufficient_storage(cause));
    }
    let body = to_bytes(body, REQUEST_BYTES_MAX).await;
    let body = body.ok().ok_or_else(too_large)?;
    // Parsing megabytes would delay the connections that share this thread.
    let message = spawn_blocking(move || read_message(exchange, object(&body)?)).await;
    let message = message.ok().ok_or_else(Problem::stopped)??;
    let (len, max) = (message.payload.len(), state.config.limits_max_message.0);
    if len as u64 > max {
        return Err(bad(format!(
            "message size {len} is larger than configured max size {max} (limits.max_message)"
        )));
    }
    let batch = message.into_batch(vhost, scope.permits());
    let batch = batch.map_err(|refusal| match refusal {
        MessageRefused::Forbidden(text) => scope.forbidden(text),
        MessageRefused::Invalid(text) => bad(text),
    })?;
    let allowance = state.shard.quotas().take(&subjects, state.clock.now(), 1);
    if let Some(refusal) = allowance.refusal {
        return Err(Problem::limited(&refusal.error.to_string()));
    }
    let (result, reasons) = Connection::open(&state.shard).publish(batch).await?;
    let routed = match result {
        PublishResult::Stored(_) | PublishResult::Duplicate(_) | PublishResult::Sent { .. } => true,
        PublishResult::Unroutable => false,
        PublishResult::Refused(error) => return Err(publish_problem(error, &name, &reasons)),
    };
    scope.audit_success();
    Ok(Json(Published { routed }))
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

fn too_large() -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "too_large",
        format!("the request is incomplete or has more than {REQUEST_BYTES_MAX} bytes"),
        "publish larger messages over a messaging protocol",
    )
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

/// A connection to the shard for one message. The shared admin connection has few slots, which
/// publishes that wait for a slow script would fill.
struct Connection<'a> {
    shard: &'a Shard,
    id: ConnId,
    mailbox: Arc<Mailbox>,
}

impl<'a> Connection<'a> {
    fn open(shard: &'a Shard) -> Self {
        let (id, mailbox) = (shard.new_conn(), Arc::new(Mailbox::default()));
        shard.open(id, Arc::clone(&mailbox));
        let limits = ConnLimits {
            outbound_bytes_max: 0,
            subscriptions_max: 0,
        };
        shard.try_send(&mut vec![Request::Conn(id, ConnRequest::Connect(limits))]);
        Self { shard, id, mailbox }
    }

    /// Returns once the node has confirmed the message.
    async fn publish(self, batch: PublishBatch) -> Result<(PublishResult, Reasons), Problem> {
        let reply = ReplyTo {
            conn: self.id,
            token: 0,
        };
        let mut requests = vec![Request::Queue(reply, QueueRequest::Publish(batch))];
        self.shard.try_send(&mut requests);
        if !requests.is_empty() {
            return Err(Problem::busy());
        }
        let (mut events, mut reasons) = (Vec::new(), Reasons::default());
        loop {
            let arrived = timeout(CONFIRM_TIMEOUT, self.mailbox.arrived()).await;
            arrived.ok().ok_or_else(unconfirmed)?;
            self.mailbox.take(&mut events);
            for event in events.drain(..) {
                match event {
                    Event::Queue(_, QueueEvent::Reasons(texts)) => reasons = texts,
                    Event::Queue(_, QueueEvent::Published(results)) => {
                        return Ok((*results.first().ok_or_else(unconfirmed)?, reasons));
                    }
                    Event::StorageFailed { .. } => return Err(Problem::storage_failed()),
                    Event::Unavailable { outcome, .. } => {
                        return Err(Problem::unavailable(outcome));
                    }
                    Event::Queue(..)
                    | Event::Kv { .. }
                    | Event::Watch(..)
                    | Event::Admin { .. }
                    | Event::Blocked(_) => return Err(unconfirmed()),
                }
            }
        }
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        let disconnect = Request::Conn(self.id, ConnRequest::Disconnect);
        self.shard.try_send(&mut vec![disconnect]);
    }
}

fn unconfirmed() -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "unconfirmed",
        "the broker did not confirm the message in time, and may still store it",
        "publish it again, with the header x-idempotency-key if duplicates matter",
    )
}
