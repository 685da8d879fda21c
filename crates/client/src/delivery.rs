//! A delivered message.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tanda_wire::cursor::{DecodeError, Reader};
use tanda_wire::fila::delivery::{DeliveryMessage, DeliveryMeta};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::{
    COOLDOWN_PREFIX, Headers, POSTPONE_PREFIX, REJECT_PREFIX, STRING_BYTES_MAX,
};
use tokio::time::Instant;

use crate::driver::feed::Source;
use crate::error::RequestError;
use crate::fila::shell::Fila;
use crate::lease::Lease;
use crate::message_id::MessageId;
use crate::settle::{ItemValue, Settlement, extend};
use crate::worker::CancelCause;

/// The broker takes a postponement without a delay for a failure.
const POSTPONEMENT_MIN: Duration = Duration::from_millis(1);

/// A leased message. Settle it or extend the lease before
/// [`lease_expires_at_ms`](Self::lease_expires_at_ms).
///
/// Its strings and payload are zero-copy slices of the read buffer. Holding a delivery or its
/// payload keeps up to 128 KiB of that buffer alive, so copy data that is kept for long.
///
/// Dropping an unsettled delivery frees its prefetch slot; the broker redelivers the message when
/// the lease expires.
pub struct Delivery {
    meta: DeliveryMeta,
    source: Arc<Source<Fila>>,
    lease: Arc<Lease>,
    /// Headers map and payload as on the wire, and the fairness key.
    body: Bytes,
    headers_bytes: u32,
    payload_end: u32,
    /// `None` means the subscription's queue.
    queue: Option<Arc<str>>,
    /// A worker retries the delivery's settlements and renewals while the lease may be held.
    pub(crate) is_in_worker: bool,
    /// It has arrived beyond the prefetch, because a resubscription cannot ask for no message.
    pub(crate) exceeds_prefetch: bool,
    is_released: AtomicBool,
    cancel_cause: OnceLock<CancelCause>,
    /// What the acknowledgement of a tracked job stores.
    pub(crate) result: OnceLock<ItemValue>,
}

impl Delivery {
    /// Decodes the message at `offset` of a `Delivery` body, and returns it with the next offset.
    pub(crate) fn decode(
        source: &Arc<Source<Fila>>,
        frame: &Bytes,
        offset: usize,
        lease: Arc<Lease>,
    ) -> Result<(Self, usize), DecodeError> {
        let rest = frame.get(offset..).unwrap_or_default();
        let mut reader = Reader::new(rest);
        let message = DeliveryMessage::read(&mut reader)?;
        // The layout ends the content with the payload and puts the fairness key after it.
        let content_start = message.payload_start as usize - 4 - message.headers.as_bytes().len();
        let body_end = content_start + message.content.len() + 2 + message.fairness_key.len();
        let queue = (message.queue != &*source.queue).then(|| Arc::from(message.queue));
        let delivery = Self {
            meta: message.meta,
            source: Arc::clone(source),
            lease,
            body: frame.slice(offset + content_start..offset + body_end),
            headers_bytes: bounded(message.headers.as_bytes().len()),
            payload_end: bounded(message.content.len()),
            queue,
            is_in_worker: false,
            exceeds_prefetch: false,
            is_released: AtomicBool::new(false),
            cancel_cause: OnceLock::new(),
            result: OnceLock::new(),
        };
        Ok((delivery, offset + reader.offset()))
    }

    /// The message's ID.
    #[must_use]
    pub const fn id(&self) -> MessageId {
        MessageId::from_bytes(self.meta.message_id)
    }

    /// The queue it came from.
    #[must_use]
    pub fn queue(&self) -> &str {
        self.queue.as_deref().unwrap_or(&self.source.queue)
    }

    /// The headers, in the order they were sent.
    #[must_use]
    pub fn headers(&self) -> Headers<'_> {
        let bytes = self
            .body
            .get(..self.headers_bytes as usize)
            .unwrap_or_default();
        Headers::decode(bytes).unwrap_or_default()
    }

    /// Returns the value of a header, if present.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers().find(name)
    }

    /// The payload.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        self.body
            .get(self.payload_start()..self.payload_end as usize)
            .unwrap_or_default()
    }

    /// Returns an owned handle to the payload, without copying.
    #[must_use]
    pub fn payload_bytes(&self) -> Bytes {
        self.body
            .slice(self.payload_start()..self.payload_end as usize)
    }

    /// Decodes the payload as JSON, whatever its content type.
    ///
    /// # Errors
    /// Fails if the payload is not JSON for a `T`. No retry can change that, so the error is
    /// permanent.
    #[cfg(feature = "json")]
    pub fn json<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<T, crate::PermanentError> {
        // The decoder's own text may quote the payload, and this one reaches logs and histories.
        serde_json::from_slice(self.payload()).map_err(|error| {
            if is_too_deep(&error) {
                return crate::PermanentError::new(TOO_DEEP);
            }
            let problem = if error.is_data() {
                "a missing or unexpected value"
            } else {
                "a syntax error"
            };
            crate::PermanentError::new(format_args!(
                "the payload is not valid JSON for {}: {problem} at line {}, column {}",
                std::any::type_name::<T>(),
                error.line(),
                error.column()
            ))
        })
    }

    /// The fairness key; empty if there is none.
    #[must_use]
    pub fn fairness_key(&self) -> &str {
        let bytes = self
            .body
            .get(self.payload_end as usize + 2..)
            .unwrap_or_default();
        // Validated in `decode`.
        std::str::from_utf8(bytes).unwrap_or_default()
    }

    /// The fairness weight.
    #[must_use]
    pub const fn weight(&self) -> u32 {
        self.meta.weight
    }

    /// The delivery attempt, starting at 1. A redrive resets it.
    #[must_use]
    pub const fn attempt(&self) -> u32 {
        self.meta.attempt_count
    }

    /// How many times the message was redriven from the dead-letter queue.
    #[must_use]
    pub const fn redrives(&self) -> u32 {
        self.meta.redrive_count
    }

    /// The enqueue time, in Unix milliseconds.
    #[must_use]
    pub const fn enqueued_at_ms(&self) -> u64 {
        self.meta.enqueued_at_ms
    }

    /// The start of the lease, in Unix milliseconds.
    #[must_use]
    pub const fn leased_at_ms(&self) -> u64 {
        self.meta.leased_at_ms
    }

    /// The earliest time the lease can expire, in Unix milliseconds.
    #[must_use]
    pub const fn lease_expires_at_ms(&self) -> u64 {
        self.meta.lease_expires_at_ms
    }

    /// Why a [`Worker`](crate::Worker) has cancelled the message's handler, if it has. The worker
    /// sets this before it drops the handler's future. Check it in work that outlives that future,
    /// such as a loop in `spawn_blocking`.
    #[must_use]
    pub fn cancel_cause(&self) -> Option<CancelCause> {
        self.cancel_cause.get().copied()
    }

    /// Acknowledges the message, removing it from the queue.
    ///
    /// # Errors
    /// `MessageNotFound` if the lease has expired; another consumer may have the message. A
    /// settlement whose response is lost is sent again, and an error then has an
    /// [unknown outcome](RequestError::outcome_unknown), because the first may have succeeded.
    pub async fn ack(&self) -> Result<(), RequestError> {
        self.settle(Settlement::Ack).await
    }

    /// Marks the delivery as failed. The queue's `on_failure` script or retry policy decides what
    /// happens next. The script receives `error`, which is limited to 65,535 bytes.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn nack(&self, error: &str) -> Result<(), RequestError> {
        self.settle(Settlement::Nack {
            error,
            retry_after: None,
        })
        .await
    }

    /// Marks the delivery as failed and sets the retry delay, overriding that of the script and the
    /// retry policy. The queue's `on_failure` script still decides whether to retry.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn retry_after(&self, delay: Duration, error: &str) -> Result<(), RequestError> {
        let reserved: &[&str] = if delay.is_zero() {
            &[REJECT_PREFIX]
        } else {
            &[POSTPONE_PREFIX, COOLDOWN_PREFIX]
        };
        if reserved.iter().any(|prefix| error.starts_with(prefix)) {
            // The broker would not take this text for an ordinary failure.
            return self.nack_with_prefix(" ", error, delay).await;
        }
        self.settle(Settlement::Nack {
            error,
            retry_after: Some(delay),
        })
        .await
    }

    /// Dead-letters the message with `error`, without a retry. Other Fila brokers treat this as
    /// a nack without a delay.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn reject(&self, error: &str) -> Result<(), RequestError> {
        self.nack_with_prefix(REJECT_PREFIX, error, Duration::ZERO)
            .await
    }

    /// Returns the message to its queue, where it waits for `delay`, without using an attempt. The
    /// delay is at least 1 ms. The message's history shows `reason`, which may be empty. A broker
    /// without this extension treats the call as [`retry_after`](Self::retry_after).
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn postpone(&self, delay: Duration, reason: &str) -> Result<(), RequestError> {
        self.nack_with_prefix(POSTPONE_PREFIX, reason, delay.max(POSTPONEMENT_MIN))
            .await
    }

    /// Like [`postpone`](Self::postpone), but the queue also starts no other delivery of the
    /// message's fairness key during the delay. Use it when a tenant has reached a rate limit.
    ///
    /// # Errors
    /// Same as [`ack`](Self::ack).
    pub async fn cool_down(&self, delay: Duration, reason: &str) -> Result<(), RequestError> {
        self.nack_with_prefix(COOLDOWN_PREFIX, reason, delay.max(POSTPONEMENT_MIN))
            .await
    }

    /// Sets the lease to expire `by` after the broker receives the request, and returns that time
    /// in Unix milliseconds. This can also shorten the lease.
    ///
    /// # Errors
    /// `MessageNotFound` if the lease has expired. Stop processing the message: another consumer
    /// may have it.
    pub async fn extend_lease(&self, by: Duration) -> Result<u64, RequestError> {
        let start = Instant::now();
        let expires_at_ms = extend(self, by).await?;
        let length_ms = expires_at_ms.saturating_sub(self.leased_at_ms());
        self.lease.on_extended(start, by, length_ms);
        Ok(expires_at_ms)
    }

    /// Records the first cause.
    pub(crate) fn cancel(&self, cause: CancelCause) {
        self.cancel_cause.get_or_init(|| cause);
    }

    /// Frees the prefetch slot, at most once.
    pub(crate) fn release(&self) {
        if self.mark_released() {
            self.source.release(1);
        }
    }

    /// Whether the message was settled, or a settlement found its lease gone.
    pub(crate) fn is_released(&self) -> bool {
        self.is_released.load(Ordering::Relaxed)
    }

    /// Returns `true` on the first call; the caller must then notify [`source`](Self::source).
    pub(crate) fn mark_released(&self) -> bool {
        !self.is_released.swap(true, Ordering::Relaxed)
    }

    pub(crate) const fn lease(&self) -> &Arc<Lease> {
        &self.lease
    }

    pub(crate) const fn source(&self) -> &Arc<Source<Fila>> {
        &self.source
    }

    async fn nack_with_prefix(
        &self,
        prefix: &str,
        error: &str,
        delay: Duration,
    ) -> Result<(), RequestError> {
        let mut error = [prefix, error].concat();
        error.truncate(error.floor_char_boundary(STRING_BYTES_MAX));
        self.settle(Settlement::Nack {
            error: &error,
            retry_after: Some(delay),
        })
        .await
    }

    async fn settle(&self, settlement: Settlement<'_>) -> Result<(), RequestError> {
        let result = settlement.send_one(self).await;
        if result.as_ref().err().is_none_or(RequestError::ends_lease) {
            self.release();
        }
        result
    }

    const fn payload_start(&self) -> usize {
        self.headers_bytes as usize + 4
    }
}

#[cfg(feature = "json")]
pub(crate) const TOO_DEEP: &str =
    "the payload's JSON is nested more than 127 levels deep; flatten it";

/// `serde_json` reports its limit of nesting as a syntax error, whose kind it has only as text.
#[cfg(feature = "json")]
pub(crate) fn is_too_deep(error: &serde_json::Error) -> bool {
    error.is_syntax() && error.to_string().starts_with("recursion limit")
}

/// Cannot saturate: frame bodies of 4 GiB or more are rejected earlier.
fn bounded(offset: usize) -> u32 {
    u32::try_from(offset).unwrap_or(u32::MAX)
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.release();
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Delivery")
            .field("id", &self.id())
            .field("queue", &self.queue())
            .field("payload_bytes", &self.payload().len())
            .field("attempt", &self.attempt())
            .finish_non_exhaustive()
    }
}
