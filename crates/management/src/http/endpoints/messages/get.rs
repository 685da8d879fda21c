//! RabbitMQ's `POST /api/queues/{vhost}/{name}/get`.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use axum::{
    Json,
    body::{Body, Bytes},
    http::header,
    response::{IntoResponse, Response},
};
use hyper::body::{Frame, SizeHint};
use serde_json::Value;
use tanda_api::{
    Field,
    message::{Encoding, Get, Got},
};
use tanda_model::{Content, GetError, GetSpec, Settlement, Take, WallOffset};
use tanda_runtime::client::{ClientError, LocalConsumer};
use tanda_session::AddedHeaders;

use super::{QueuePath, ReadableQueue};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Problem, bad, object};
use crate::http::queries::content;
use crate::http::state::Api;

/// A response ends with the message that reaches one of these limits.
const MESSAGES_MAX: usize = 1_000;
const CONTENT_BYTES_MAX: usize = 16 << 20;

struct Options {
    count: usize,
    settlement: Settlement,
    encoding: Encoding,
    truncate_bytes: usize,
}

pub(super) async fn get(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    body: BufferedBody,
) -> Result<Response, Problem> {
    let queue = ReadableQueue::open(&state, &auth, path, "get").await?;
    let options = Options::read(&object(&body)?)?;
    let (mut consumer, offset) = (state.client.consumer(), state.clock.engine_wall_offset());
    let messages = fetch(&mut consumer, &queue, &options, offset).await?;
    if options.settlement == Settlement::Requeue {
        consumer.settle().await?;
        auth.audit_success("get", &queue.audit_name());
        return Ok(Json(messages).into_response());
    }
    let mut start = serde_json::to_vec(&messages).unwrap_or_default();
    start.pop();
    let end = async move {
        auth.audit_success("get and remove", &queue.audit_name());
        consumer.settle().await
    };
    let body = Body::new(SettlingBody {
        start: Some(start.into()),
        end: Some(Box::pin(end)),
    });
    Ok(([(header::CONTENT_TYPE, "application/json")], body).into_response())
}

impl Options {
    fn read(body: &Get) -> Result<Self, Problem> {
        let settlement = match body.ackmode.valid().map(String::as_str) {
            Some("ack_requeue_true" | "reject_requeue_true") => Settlement::Requeue,
            Some("ack_requeue_false") => Settlement::Ack,
            Some("reject_requeue_false") => Settlement::Reject,
            other => {
                return Err(bad(format!(
                    "ackmode is {:?}; use ack_requeue_true, ack_requeue_false, \
                     reject_requeue_true or reject_requeue_false",
                    other.unwrap_or_default()
                )));
            }
        };
        let encoding = content::encoding(body.encoding.valid().map_or("", String::as_str))?;
        let count = number(&body.count, "count")?;
        let count = count.ok_or_else(|| bad("count is missing; give the number of messages"))?;
        Ok(Self {
            count: count.min(MESSAGES_MAX),
            settlement,
            encoding,
            truncate_bytes: number(&body.truncate, "truncate")?.unwrap_or(usize::MAX),
        })
    }
}

/// rabbitmqadmin sends numbers as strings.
fn number(field: &Field<Value>, key: &str) -> Result<Option<usize>, Problem> {
    let Some(value) = field.valid().filter(|it| !it.is_null()) else {
        return Ok(None);
    };
    let parsed = match value.as_str() {
        Some(text) => text.parse().ok(),
        None => value.as_u64().and_then(|it| usize::try_from(it).ok()),
    };
    let invalid = || bad(format!("{key} is {value}; use a whole number, at least 0"));
    parsed.map(Some).ok_or_else(invalid)
}

async fn fetch(
    consumer: &mut LocalConsumer,
    queue: &ReadableQueue,
    options: &Options,
    offset: WallOffset,
) -> Result<Vec<Got>, Problem> {
    let (mut messages, mut bytes) = (Vec::new(), 0);
    while messages.len() < options.count && bytes < CONTENT_BYTES_MAX {
        let spec = GetSpec {
            vhost: queue.vhost,
            queue: queue.name.clone(),
            take: Take::default(),
            ..GetSpec::default()
        };
        let got = consumer.get(spec, options.settlement).await?;
        let got = got.map_err(|error| match error {
            GetError::NotFound => queue.not_found(),
            GetError::Topology(_) => queue.exclusive(),
        })?;
        let Some((batch, item)) = (got.batch.iter()).find_map(|it| Some((it, it.items.first()?)))
        else {
            break;
        };
        bytes += item.len as usize;
        let content = Content::new(item.form, batch.content(item));
        let whole = content.payload().unwrap_or_default();
        let shown = whole.get(..options.truncate_bytes).unwrap_or(whole);
        let is_cut = shown.len() < whole.len();
        let (payload, payload_encoding) = content::payload(shown, is_cut, &options.encoding);
        messages.push(Got {
            payload_bytes: whole.len() as u64,
            redelivered: item.deliveries > 1,
            exchange: content.exchange().to_owned(),
            routing_key: content::routing_key(content, &queue.name),
            message_count: got.remaining,
            properties: content::properties(
                content,
                item.id,
                offset,
                AddedHeaders::of(batch, item).as_ref(),
            ),
            payload,
            payload_encoding,
        });
    }
    Ok(messages)
}

type Settling = Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send>>;

/// A JSON array whose messages are removed just before its closing bracket is sent. A client that
/// disconnects earlier leaves them in the queue, and a complete response means that they are gone.
struct SettlingBody {
    start: Option<Bytes>,
    end: Option<Settling>,
}

impl hyper::body::Body for SettlingBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if let Some(start) = self.start.take() {
            return Poll::Ready(Some(Ok(Frame::data(start))));
        }
        let Some(end) = &mut self.end else {
            return Poll::Ready(None);
        };
        let settled = ready!(end.as_mut().poll(cx));
        self.end = None;
        Poll::Ready(Some(match settled {
            Ok(()) => Ok(Frame::data(Bytes::from_static(b"]"))),
            Err(error) => Err(io::Error::other(format!("cannot settle: {error:?}"))),
        }))
    }

    fn size_hint(&self) -> SizeHint {
        let start = self.start.as_ref().map_or(0, Bytes::len);
        SizeHint::with_exact(start as u64 + u64::from(self.end.is_some()))
    }
}
