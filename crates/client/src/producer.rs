//! Sending messages.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tanda_wire::fila::EncodeError;
use tanda_wire::fila::enqueue::{EnqueueItem, EnqueueWriter};

use crate::driver::{Handle, Response};
use crate::error::RequestError;
use crate::fila::shell::Fila;
use crate::fila::shell::job::{EnqueueJob, Job, Responder, SendResult};
use crate::fila::shell::retry::Retry;
use crate::fila::shell::send_order::Position;
use crate::message::Message;
use crate::message_id::MessageId;
use crate::policy::OverloadRetry;
use crate::trace::Span;

/// The broker's confirmation: the message is on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt {
    /// The message ID; for a duplicate, the original's.
    pub id: MessageId,
    /// Whether the message was a duplicate and so was not enqueued.
    pub duplicate: bool,
}

/// Sends messages. Cheap to clone; clones share the connection.
///
/// Concurrent sends are batched without added latency: a frame carries whatever is queued when the
/// connection is ready to write. Sequential sends, and consecutive `submit` calls from one task,
/// keep their order in each queue, also through [retries](OverloadRetry). Only a message that is
/// [resent](Self::resend_after_loss) after an unknown outcome can follow a later one.
///
/// ```no_run
/// use tanda_client::{Client, Message};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let producer = Client::connect("127.0.0.1:5555").await?.producer();
/// let receipt = producer.send(Message::to("orders").payload("hello")).await?;
/// println!("stored as {}", receipt.id);
///
/// // Pipelining from one task.
/// let mut confirms = Vec::new();
/// for number in 0..1_000 {
///     let message = Message::to("orders").payload(format!("order {number}"));
///     confirms.push(producer.submit(message).await?);
/// }
/// for confirm in confirms {
///     confirm.await?;
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Producer {
    handle: Arc<Handle<Fila>>,
    overload: OverloadRetry,
    resends_after_loss: bool,
    gathers: bool,
}

impl Producer {
    pub(crate) fn new(handle: Arc<Handle<Fila>>) -> Self {
        let overload = handle.shared.overload;
        Self {
            handle,
            overload,
            resends_after_loss: false,
            gathers: true,
        }
    }

    /// Overrides the client's overload retry policy for this producer.
    #[must_use]
    pub const fn overload_retry(mut self, policy: OverloadRetry) -> Self {
        self.overload = policy;
        self
    }

    /// Resends unconfirmed messages that have an idempotency key after a disconnect or the loss of
    /// a cluster's leader; the queue discards duplicates. Off by default. A batch is resent only if
    /// all its messages have a key.
    #[must_use]
    pub const fn resend_after_loss(mut self, resend: bool) -> Self {
        self.resends_after_loss = resend;
        self
    }

    /// Sets whether single messages can share a frame (on by default). If off, each is a separate
    /// request.
    #[must_use]
    pub const fn batching(mut self, enabled: bool) -> Self {
        self.gathers = enabled;
        self
    }

    /// An alias of [`Self::batching`].
    #[must_use]
    pub const fn gather(self, enabled: bool) -> Self {
        self.batching(enabled)
    }

    /// Sends one message and waits until it is stored.
    ///
    /// # Errors
    /// Fails if the message is rejected or its outcome is unknown; see [`RequestError`].
    pub async fn send(&self, message: Message) -> Result<Receipt, RequestError> {
        self.submit(message).await?.await
    }

    /// Sends one message without waiting for its confirmation. Waits only if too much data is in
    /// flight. The message is sent even if the [`Confirm`] is dropped.
    ///
    /// # Errors
    /// Fails if the message exceeds a protocol limit or the client is closed.
    pub async fn submit(&self, mut message: Message) -> Result<Confirm, RequestError> {
        let span = self.prepare(&mut message);
        let encoded = encode(std::slice::from_ref(&message));
        if let Some((_, error)) = encoded.refused.first() {
            let error = RequestError::Unencodable(*error);
            span.on_sent(Err(&error));
            return Err(error);
        }
        let (reply, results) = Response::channel();
        let is_repeatable = message.idempotency_key.is_some();
        self.enqueue(encoded, Responder::One(reply), is_repeatable)
            .await
            .inspect_err(|error| span.on_sent(Err(error)))?;
        Ok(Confirm {
            result: results,
            queue: message.queue,
            span,
        })
    }

    /// Sends messages for any queues in one request and waits until they are stored. Returns one
    /// result per message, in order; each can fail independently.
    pub async fn send_batch(&self, messages: Vec<Message>) -> Vec<Result<Receipt, RequestError>> {
        let count = messages.len();
        match self.submit_batch(messages).await {
            Ok(confirm) => confirm.await,
            Err(error) => vec![Err(error); count],
        }
    }

    /// Sends messages in one request without waiting for their confirmation, like
    /// [`submit`](Self::submit).
    ///
    /// # Errors
    /// Fails if the client is closed. A message that exceeds a protocol limit fails individually,
    /// in the results.
    pub async fn submit_batch(
        &self,
        mut messages: Vec<Message>,
    ) -> Result<BatchConfirm, RequestError> {
        let spans: Vec<_> = messages.iter_mut().map(|it| self.prepare(it)).collect();
        let encoded = encode(&messages);
        let refused = encoded.refused.clone();
        if refused.len() == messages.len() {
            return Ok(BatchConfirm {
                result: None,
                refused,
                queues: Vec::new(),
                spans,
            });
        }
        let is_repeatable = messages
            .iter()
            .all(|message| message.idempotency_key.is_some());
        let queues = messages.into_iter().map(|it| it.queue).collect();
        let (reply, results) = Response::channel();
        self.enqueue(encoded, Responder::Many(reply), is_repeatable)
            .await
            .inspect_err(|error| spans.iter().for_each(|it| it.on_sent(Err(error))))?;
        Ok(BatchConfirm {
            result: Some(results),
            refused,
            queues,
            spans,
        })
    }

    /// Adds the client's headers, and starts the message's span.
    fn prepare(&self, message: &mut Message) -> Span {
        self.handle.shared.header_names.apply(message);
        self.handle.shared.tracer.send(message)
    }

    async fn enqueue(
        &self,
        encoded: Encoded,
        reply: Responder<Receipt>,
        is_repeatable: bool,
    ) -> Result<(), RequestError> {
        let permit = self.handle.permit(encoded.body.len()).await;
        let gathers = self.gathers && matches!(reply, Responder::One(_));
        self.handle.submit(Job::Enqueue(EnqueueJob {
            body: encoded.body,
            count: encoded.count,
            reply,
            retry: Retry::new(self.overload),
            is_repeatable: self.resends_after_loss && is_repeatable,
            gathers,
            position: Position::new(encoded.queues),
            _permit: permit,
        }))
    }
}

/// A request body, omitting messages that could not be encoded.
struct Encoded {
    body: Bytes,
    count: usize,
    queues: Vec<Arc<str>>,
    /// Indexes and errors of the omitted messages.
    refused: Vec<(usize, EncodeError)>,
}

fn encode(messages: &[Message]) -> Encoded {
    let size = messages.iter().map(size_hint).sum::<usize>();
    let mut body = Vec::with_capacity(COUNT_BYTES + size);
    let mut writer = EnqueueWriter::new(&mut body);
    let mut refused = Vec::new();
    for (at, message) in messages.iter().enumerate() {
        let item = EnqueueItem {
            queue: &message.queue,
            payload: &message.payload,
            fairness_key: message.fairness_key.as_deref(),
            weight: message.weight,
            delay_ms: message.delay_ms,
            idempotency_key: message.idempotency_key.as_deref(),
        };
        let headers = message.headers.iter().map(|(name, value)| (name, value));
        if let Err(error) = writer.push(&item, headers) {
            refused.push((at, error));
        }
    }
    writer.finish();
    Encoded {
        body: Bytes::from(body),
        count: messages.len() - refused.len(),
        queues: messages.iter().map(|it| Arc::clone(&it.queue)).collect(),
        refused,
    }
}

/// Bytes of the count at the front of the body.
const COUNT_BYTES: usize = 4;
/// The maximum per-message overhead, excluding strings and payload.
const ITEM_BYTES_MAX: usize = 2 + 2 + 4 + (1 + 2) + (1 + 4) + (1 + 8) + (1 + 2);

fn size_hint(message: &Message) -> usize {
    let header_bytes = message
        .headers
        .iter()
        .map(|(name, value)| 4 + name.len() + value.len());
    ITEM_BYTES_MAX
        + message.queue.len()
        + message.payload.len()
        + header_bytes.sum::<usize>()
        + message.fairness_key.as_ref().map_or(0, |key| key.len())
        + message.idempotency_key.as_ref().map_or(0, |key| key.len())
}

/// A future that resolves when the broker confirms or rejects a message.
#[derive(Debug)]
#[must_use = "await it to learn whether the message was stored"]
pub struct Confirm {
    result: Response<Receipt, RequestError>,
    queue: Arc<str>,
    span: Span,
}

impl Future for Confirm {
    type Output = Result<Receipt, RequestError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut result = ready!(Pin::new(&mut self.result).poll(cx));
        if let Err(error) = &mut result {
            error.explain_missing(&self.queue);
        }
        self.span.on_sent(result.as_ref());
        Poll::Ready(result)
    }
}

/// A future that resolves when the broker has confirmed or rejected every message of a batch, with
/// one result per message, in order.
#[derive(Debug)]
#[must_use = "await it to learn whether the messages were stored"]
pub struct BatchConfirm {
    /// `None`: nothing was sent.
    result: Option<Response<Vec<SendResult>, RequestError>>,
    refused: Vec<(usize, EncodeError)>,
    /// One per message, unless nothing was sent.
    queues: Vec<Arc<str>>,
    /// One per message.
    spans: Vec<Span>,
}

impl Future for BatchConfirm {
    type Output = Vec<Result<Receipt, RequestError>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        let results = match &mut this.result {
            None => Ok(Vec::new()),
            Some(result) => ready!(Pin::new(result).poll(cx)),
        };
        let sent = this.spans.len() - this.refused.len();
        let mut results = results.unwrap_or_else(|error| vec![Err(error); sent]);
        for (at, error) in this.refused.drain(..) {
            results.insert(at.min(results.len()), Err(RequestError::Unencodable(error)));
        }
        for (queue, result) in this.queues.iter().zip(&mut results) {
            if let Err(error) = result {
                error.explain_missing(queue);
            }
        }
        for (span, result) in this.spans.iter().zip(&results) {
            span.on_sent(result.as_ref());
        }
        Poll::Ready(results)
    }
}
