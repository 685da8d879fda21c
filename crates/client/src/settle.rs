//! Settling leased messages: encodes ack, nack and extend requests, and frees prefetch slots when
//! they complete.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tanda_wire::fila::EncodeError;
use tanda_wire::fila::settle::{
    AckItem, AckWriter, ExtendItem, ExtendWriter, NackItem, NackWriter, SettleValue,
};
use tokio::time::sleep;

use crate::delivery::Delivery;
use crate::driver::feed::Source;
use crate::driver::{Handle, Response};
use crate::error::RequestError;
use crate::fila::shell::Fila;
use crate::fila::shell::job::{Job, Responder, SettleJob, SettleKind, SettleResult};
use crate::fila::shell::retry::Retry;
use crate::lease::Lease;
use crate::message::whole_ms;
use crate::message_id::MessageId;

/// The time between a worker's attempts to settle or renew a delivery.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The JSON of a result or a progress, or else a text that says why a job has no result.
pub(crate) type ItemValue = Arc<Result<String, String>>;

pub(crate) fn to_wire(value: Option<&ItemValue>) -> SettleValue<'_> {
    match value.map(|it| &**it) {
        None => SettleValue::None,
        Some(Ok(json)) => SettleValue::Json(json.as_bytes()),
        Some(Err(reason)) => SettleValue::Missing(reason.as_bytes()),
    }
}

/// A future for a batch of settlements, with one result per message, in order.
#[derive(Debug)]
#[must_use = "await it to learn whether the messages were settled"]
pub struct Settled {
    /// `None`: there was nothing to send.
    result: Option<Response<Vec<SettleResult>, RequestError>>,
    count: usize,
}

impl Settled {
    /// Sends these acknowledgements in one request.
    pub(crate) async fn submit(handle: &Handle<Fila>, acks: Items) -> Result<Self, RequestError> {
        let count = acks.count;
        if count == 0 {
            return Ok(Self {
                result: None,
                count,
            });
        }
        let (reply, result) = Response::channel();
        settle(handle, SettleKind::Ack, acks, Responder::Many(reply)).await?;
        Ok(Self {
            result: Some(result),
            count,
        })
    }
}

impl Future for Settled {
    type Output = Vec<Result<(), RequestError>>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(result) = &mut self.result else {
            return Poll::Ready(Vec::new());
        };
        Poll::Ready(match ready!(Pin::new(result).poll(cx)) {
            Ok(results) => results
                .into_iter()
                .map(|result| result.map(|_| ()))
                .collect(),
            Err(error) => vec![Err(error); self.count],
        })
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Settlement<'a> {
    Ack,
    Nack {
        error: &'a str,
        retry_after: Option<Duration>,
    },
}

impl Settlement<'_> {
    /// Settles one delivery and waits for the response.
    pub(crate) async fn send_one(self, delivery: &Delivery) -> Result<(), RequestError> {
        let mut body = Vec::with_capacity(4 + ACK_BYTES_LIKELY);
        let kind = self.encode(delivery, &mut body)?;
        settle_one(delivery, kind, body).await.map(|_| ())
    }

    fn encode(self, delivery: &Delivery, body: &mut Vec<u8>) -> Result<SettleKind, EncodeError> {
        let queue = delivery.queue();
        let message_id = *delivery.id().as_bytes();
        match self {
            Self::Ack => {
                let mut writer = AckWriter::new(body);
                writer.push(&AckItem {
                    queue,
                    message_id,
                    queue_start: 0,
                })?;
                writer.finish();
                Ok(SettleKind::Ack)
            }
            Self::Nack { error, retry_after } => {
                let mut writer = NackWriter::new(body);
                writer.push(&NackItem {
                    queue,
                    message_id,
                    error,
                    retry_after_ms: retry_after.map(whole_ms),
                    queue_start: 0,
                    error_start: 0,
                })?;
                writer.finish();
                Ok(SettleKind::Nack)
            }
        }
    }
}

/// Extends a lease and returns its new expiry time, in Unix milliseconds.
pub(crate) async fn extend(delivery: &Delivery, by: Duration) -> SettleResult {
    let mut body = Vec::with_capacity(4 + ACK_BYTES_LIKELY + 8);
    let mut writer = ExtendWriter::new(&mut body);
    writer.push(&ExtendItem {
        queue: delivery.queue(),
        message_id: *delivery.id().as_bytes(),
        extend_by_ms: whole_ms(by),
        queue_start: 0,
    })?;
    writer.finish();
    settle_one(delivery, SettleKind::Extend, body).await
}

/// A request body, how many items are in it, and their leases if they are known.
pub(crate) struct Items {
    pub(crate) body: Bytes,
    count: usize,
    pub(crate) leases: Vec<Arc<Lease>>,
    value: Option<ItemValue>,
}

async fn settle_one(delivery: &Delivery, kind: SettleKind, body: Vec<u8>) -> SettleResult {
    let lease = delivery.lease();
    if !lease.begin(kind) {
        return Err(Lease::lost());
    }
    let body = Bytes::from(body);
    let handle = &delivery.source().handle;
    let mut may_have_run = false;
    let error = loop {
        let (reply, answer) = Response::channel();
        let items = Items {
            body: body.clone(),
            count: 1,
            leases: vec![Arc::clone(lease)],
            value: match kind {
                SettleKind::Ack => delivery.result.get().cloned(),
                SettleKind::Extend => lease.progress().clone(),
                SettleKind::Nack => None,
            },
        };
        let result = match settle(handle, kind, items, Responder::One(reply)).await {
            Ok(()) => answer.await,
            Err(error) => Err(error),
        };
        let Err(mut error) = result else {
            return result;
        };
        may_have_run |= error.outcome_unknown();
        if may_have_run {
            error = error.with_unknown_outcome();
        }
        let may_succeed = error.retryable() && lease.may_be_held() && !handle.is_closed();
        if !(delivery.is_in_worker && may_succeed) {
            break error;
        }
        sleep(RETRY_DELAY).await;
    };
    if kind == SettleKind::Nack {
        lease.on_nack_failed(&error);
    }
    Err(error)
}

async fn settle(
    handle: &Handle<Fila>,
    kind: SettleKind,
    items: Items,
    reply: Responder<u64>,
) -> Result<(), RequestError> {
    let permit = handle.permit(items.body.len()).await;
    handle.submit(Job::Settle(SettleJob {
        kind,
        body: items.body,
        count: items.count,
        leases: items.leases,
        value: items.value,
        reply,
        retry: Retry::new(handle.shared.overload),
        _permit: permit,
    }))
}

/// The body of an acknowledgement of these messages.
pub(crate) fn encode_acks<'a>(
    messages: impl IntoIterator<Item = (&'a str, MessageId)>,
) -> Result<Items, EncodeError> {
    let messages = messages.into_iter();
    let mut body = Vec::with_capacity(4 + messages.size_hint().0 * ACK_BYTES_LIKELY);
    let mut writer = AckWriter::new(&mut body);
    for (queue, id) in messages {
        writer.push(&AckItem {
            queue,
            message_id: *id.as_bytes(),
            queue_start: 0,
        })?;
    }
    let count = writer.finish() as usize;
    Ok(Items {
        body: Bytes::from(body),
        count,
        leases: Vec::new(),
        value: None,
    })
}

/// Bytes of an acknowledgement with a queue name of 14 bytes.
const ACK_BYTES_LIKELY: usize = 32;

/// Frees the prefetch slots of settled deliveries, batching consecutive ones of the same
/// subscription.
pub(crate) fn release_settled(deliveries: &[Delivery], results: &[Result<(), RequestError>]) {
    let settled = deliveries
        .iter()
        .zip(results)
        .filter(|(_, result)| result.as_ref().err().is_none_or(RequestError::ends_lease));
    let mut run: Option<(&Arc<Source<Fila>>, u64)> = None;
    for (delivery, _) in settled.filter(|(delivery, _)| delivery.mark_released()) {
        let source = delivery.source();
        run = match run {
            Some((same, count)) if Arc::ptr_eq(same, source) => Some((same, count + 1)),
            Some((other, count)) => {
                other.release(count);
                Some((source, 1))
            }
            None => Some((source, 1)),
        };
    }
    if let Some((source, count)) = run {
        source.release(count);
    }
}
