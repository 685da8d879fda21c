//! `queue.*`: the broker's queues.

use std::borrow::Cow;

use super::argument::{
    Argument, ArgumentLimits, Backoff, DeliveryDurability, Item, Max, Member, QueueName, U32,
    WaitMs, Weight,
};
use super::error::{FieldProblem, RequestError};
use super::fields::Fields;
use super::spec::{ArgumentSpec, ValueType};
use super::table::commands;
use crate::amaquet::Payload;
use crate::amaquet::json::Json;

commands! {
    /// Creates a queue, as the Fila protocol does. Fails with EXISTS if it exists, and BAD_REQUEST
    /// if the name ends in `.dlq`. Omitted settings use the broker's defaults.
    QueueCreate<'a> = "queue.create", Admin(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The lease of a popped message, in milliseconds.
        may visibility_timeout_ms: u64,
        /// Attempts before a message is dead-lettered; 0 = unlimited.
        may max_attempts: U32,
        /// The retry backoff.
        may backoff: Backoff,
        /// The initial retry delay, in milliseconds.
        may backoff_initial_ms: u64,
        /// The maximum retry delay, in milliseconds.
        may backoff_max_ms: u64,
        /// Parts of the ordering key: `header:NAME`, `fairness_key`, `attribute:NAME`.
        may ordering_key: Vec<Cow<'a, str>>,
        /// Parts of the deduplication key: any ordering key part, `idempotency_key`, `payload`,
        /// `headers`.
        may dedup_key: Vec<Cow<'a, str>>,
        /// The deduplication window, in milliseconds.
        may dedup_window_ms: u64,
        /// Whether leases are synced to disk before delivery.
        may delivery_durability: DeliveryDurability,
    } -> {
        /// The queue.
        queue: String,
    }

    /// Adds messages to a queue.
    QueuePush<'a> = "queue.push", Write(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The messages.
        must messages: Vec<PushedMessage<'a>>,
    } -> {
        /// An array in the order of the messages: `{"id","duplicate"}` or `{"error"}`.
        messages: Object,
    }

    /// Leases messages of a queue.
    QueuePop<'a> = "queue.pop", Read(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The maximum number of messages (default 1).
        or max: Max = super::argument::Bounded(1),
        /// How long to wait for the first message, in milliseconds (default 0).
        or wait_ms: WaitMs = WaitMs(0),
        /// The lease duration in milliseconds; defaults to the queue's setting.
        may lease_ms: u64,
    } -> {
        /// An array of
        /// `{"id","payload","headers","attempts","fairness_key","enqueued_at","lease_expires_at"}`;
        /// empty if no message is ready.
        messages: Messages,
    }

    /// Acknowledges messages in flight.
    QueueAck<'a> = "queue.ack", Read(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The message ids.
        must ids: Vec<Cow<'a, str>>,
    } -> {
        /// An array in the order of the ids: `{"id","ok"}` or `{"id","error"}`.
        results: Object,
    }

    /// Marks messages in flight as failed.
    QueueNack<'a> = "queue.nack", Read(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The message ids.
        must ids: Vec<Cow<'a, str>>,
        /// The reason, passed to the queue's scripts.
        may error: Cow<'a, str>,
        /// The retry delay in milliseconds; defaults to the queue's setting.
        may retry_after_ms: u64,
    } -> {
        /// Same as `queue.ack`.
        results: Object,
    }

    /// Extends the leases of messages.
    QueueExtend<'a> = "queue.extend", Read(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The message ids.
        must ids: Vec<Cow<'a, str>>,
        /// The new lease duration in milliseconds, counted from now.
        must extend_by_ms: u64,
    } -> {
        /// Same as `queue.ack`, plus `lease_expires_at`.
        results: Object,
    }

    /// Returns a queue's statistics.
    QueueStats<'a> = "queue.stats", Admin(queue) {
        /// The queue.
        must queue: QueueName<'a>,
    } -> {
        /// Messages that are not in flight, whether ready or waiting.
        depth: U64,
        /// Messages in flight.
        in_flight: U64,
        /// Delayed messages.
        delayed: U64,
        /// Messages held by a throttle.
        throttled: U64,
        /// Messages waiting for a script.
        unclassified: U64,
        /// The number of consumers.
        consumers: U64,
        /// Fairness keys with messages.
        fairness_keys: U64,
        /// The age of the oldest ready message, in milliseconds; `null` if there is none. Excludes
        /// messages that are in flight, delayed, or waiting for a script or their ordering group.
        oldest_message_age_ms: U64,
    }

    /// Returns messages without leasing them.
    QueuePeek<'a> = "queue.peek", Read(queue) {
        /// The queue.
        must queue: QueueName<'a>,
        /// The maximum number of messages (default 1).
        or max: Max = super::argument::Bounded(1),
    } -> {
        /// Same as `queue.pop`.
        messages: Messages,
    }

    /// Sends dead letters back to their queue.
    QueueRedrive<'a> = "queue.redrive", Admin(queue) {
        /// The dead-letter queue: its name ends in `.dlq`.
        must queue: QueueName<'a>,
        /// The maximum number of messages; 0 = all (default).
        or count: u64 = 0,
    } -> {
        /// The number of messages moved.
        redriven: U64,
        /// The number of messages remaining.
        left: U64,
    }

    /// Removes a queue with its messages and dead letters.
    QueueDelete<'a> = "queue.delete", Admin(queue) {
        /// The queue.
        must queue: QueueName<'a>,
    } -> {
        /// `false` if the queue did not exist.
        deleted: Bool,
    }
}

/// A message in `queue.push`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushedMessage<'a> {
    /// The payload.
    pub payload: Payload<'a>,
    /// The headers.
    pub headers: TextFields<'a>,
    /// The fairness key.
    pub fairness_key: Option<Member<'a>>,
    /// The weight of the fairness key.
    pub weight: Option<Weight>,
    /// The delivery delay, in milliseconds.
    pub delay_ms: u64,
    /// The key used to detect duplicates.
    pub idempotency_key: Option<Cow<'a, str>>,
}

/// The fields of a message, also rendered in the documentation.
pub(super) const MESSAGE: &[ArgumentSpec] = &[
    field::<Payload<'_>>("payload", true, "The payload."),
    field::<TextFields<'_>>("headers", false, "The headers."),
    field::<Member<'_>>(
        "fairness_key",
        false,
        "The fairness key; deliveries are shared fairly among keys.",
    ),
    field::<Weight>("weight", false, "The weight of the fairness key."),
    field::<u64>("delay_ms", false, "The delivery delay, in milliseconds."),
    field::<Cow<'_, str>>(
        "idempotency_key",
        false,
        "The key used to detect duplicates.",
    ),
];

const fn field<T: Argument<'static>>(
    name: &'static str,
    required: bool,
    summary: &'static str,
) -> ArgumentSpec {
    ArgumentSpec {
        name,
        value_type: T::TYPE,
        required,
        limits: T::LIMITS,
        summary,
    }
}

impl<'a> Argument<'a> for PushedMessage<'a> {
    const TYPE: ValueType = ValueType::Object;

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        expect_object(value)?;
        let fields = Fields::of(value.as_object().into_iter().flatten(), MESSAGE, limits);
        Ok(Self {
            payload: fields.required("payload")?,
            headers: fields.optional("headers")?.unwrap_or_default(),
            fairness_key: fields.optional("fairness_key")?,
            weight: fields.optional("weight")?,
            delay_ms: fields.optional("delay_ms")?.unwrap_or_default(),
            idempotency_key: fields.optional("idempotency_key")?,
        })
    }
}

impl<'a> Item<'a> for PushedMessage<'a> {
    const ARRAY: ValueType = ValueType::Messages;
}

/// An object of strings, as name-value pairs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TextFields<'a>(pub Vec<(Cow<'a, str>, Cow<'a, str>)>);

/// The maximum number of headers per message, the same for every protocol.
const HEADERS_MAX: usize = 1_024;

impl<'a> Argument<'a> for TextFields<'a> {
    const TYPE: ValueType = ValueType::Object;
    const LIMITS: &'static str = "an object of at most 1024 strings";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        expect_object(value)?;
        let fields = || value.as_object().into_iter().flatten();
        let count = fields().take(HEADERS_MAX + 1).count();
        if count > HEADERS_MAX {
            return Err(RequestError::out_of_limits("larger", Self::LIMITS));
        }
        // A pair takes up to eight times its JSON, and spare capacity could double that.
        let mut texts = Vec::with_capacity(count);
        for (name, value) in fields() {
            let text = Cow::read(value, limits).map_err(|error| error.within(&name))?;
            texts.push((name, text));
        }
        Ok(Self(texts))
    }
}

fn expect_object(value: Json<'_>) -> Result<(), RequestError> {
    if value.as_object().is_some() {
        return Ok(());
    }
    Err(RequestError::here(FieldProblem::Mistyped {
        wanted: ValueType::Object,
        found: value.kind(),
        value: String::new(),
    }))
}
