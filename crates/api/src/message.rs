//! Messages as the API shows them: peeking, histories, and RabbitMQ's `get`.

use serde::{Deserialize, Serialize};
use serde_json::{
    Map, Value,
    value::{RawValue, to_raw_value},
};

use crate::Field;

/// `GET .../queues/{name}/messages`: messages in the order in which they entered the queue.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Page {
    pub messages: Vec<Message>,
    /// The `cursor` of the next page; `null` at the end of the queue. A page can be empty and still
    /// have one, because a request examines a limited number of messages.
    pub next_cursor: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Message {
    pub id: String,
    /// The `cursor` of the page that follows this message.
    pub cursor: String,
    pub state: State,
    /// The value of the queue's `type-header`; absent without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_type: Option<String>,
    pub fairness_key: String,
    pub weight: u32,
    pub priority: u8,
    /// Failed deliveries so far.
    pub attempts: u32,
    pub redelivered: bool,
    pub redrives: u32,
    pub enqueued_at_ms: u64,
    /// When a delayed message becomes ready.
    pub due_at_ms: Option<u64>,
    /// Whether the message survives a restart.
    pub persistent: bool,
    /// Empty for a message published over Fila, as is the routing key.
    pub exchange: String,
    pub routing_key: String,
    /// AMQP properties by RabbitMQ's names, without the headers.
    pub properties: Map<String, Value>,
    #[cfg_attr(feature = "server", schemars(with = "Map<String, Value>"))]
    pub headers: RawObject,
    pub payload: String,
    pub payload_encoding: Encoding,
    /// The size of the whole payload.
    pub payload_bytes: u64,
    /// Whether `payload` is only the start of the payload.
    pub truncated: bool,
    /// Whether the content could not be read from the disk, so that headers and payload are empty.
    pub unreadable: bool,
    pub dead_letter: Option<DeadLetter>,
}

/// The text of a JSON object. As a `Map`, a message's headers could take 200 times their size.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RawObject(pub Box<RawValue>);

impl RawObject {
    /// Serializes a map or struct whose keys are strings.
    #[must_use]
    pub fn of(object: &impl Serialize) -> Self {
        Self(to_raw_value(object).unwrap_or_default())
    }

    #[must_use]
    pub fn to_map(&self) -> Map<String, Value> {
        serde_json::from_str(self.0.get()).unwrap_or_default()
    }
}

impl Default for RawObject {
    fn default() -> Self {
        Self::of(&Map::new())
    }
}

string_enum! {
    /// What a message waits for.
    State {
        Ready, Delayed, Throttled, Behind, Leased, Parked, Stopped, Deciding, DeadLettering,
        Redriving,
    }
}

string_enum! {
    /// How a payload is written: as UTF-8 text, or in base64.
    Encoding { String, Base64 }
}

/// Why a message was last dead-lettered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DeadLetter {
    pub reason: String,
    /// The consumer's last error.
    pub error: Option<String>,
    /// The queue that the message came from.
    pub queue: String,
}

/// The response of the routes at `.../queues/{name}/messages/{id}`, after any change.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MessageDetails {
    pub id: String,
    /// The requested queue, or its dead-letter queue if the message is there.
    pub queue: String,
    /// The key that has selected the message, with the prefix of a named job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
    /// Null if the message has left the queue.
    pub message: Option<Message>,
    pub history: MessageHistory,
    /// How the message left, if a remembered idempotency key has selected it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<MessageOutcome>,
    /// A cancellation with `forget_key` has found only the key, because the message had left.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_left: bool,
}

/// How a job ended.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct MessageOutcome {
    pub kind: OutcomeKind,
    /// The departure reason of the ledger; null if it is unknown.
    pub reason: Option<String>,
    /// Whether `reason` and `at_ms` tell how the job left the automatic dead-letter queue.
    pub from_dead_letter_queue: bool,
    pub at_ms: u64,
    /// The reason in words, which may change between releases.
    pub summary: String,
}

string_enum! {
    /// A group of departure reasons.
    OutcomeKind {
        Completed, Delivered, Failed, Expired, Dropped, DeadLettered, Purged, Cancelled, Redriven,
        Replaced, Unknown,
    }
}

/// A message's recent events. A restart, failover or move of the queue clears them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct MessageHistory {
    /// Events before this Unix time may be missing; null if the queue keeps no history.
    pub since_ms: Option<u64>,
    /// Events that made room for later ones of this message.
    pub omitted: u64,
    /// Oldest first.
    pub events: Vec<MessageEvent>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct MessageEvent {
    pub at_ms: u64,
    /// A stable code, such as `nacked`.
    pub event: String,
    /// The message's deliveries until then.
    pub attempt: u32,
    /// The tag of the consumer that held the message.
    pub consumer: Option<String>,
    /// The name of its connection, while that is open and the caller may see it.
    pub connection: Option<String>,
    /// The start of the consumer's error.
    pub error: Option<String>,
    /// The dead-letter reason of `dead_lettered` and `dropped`.
    pub reason: Option<String>,
}

/// Selects messages; a message must match every field that is given.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Filter {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<State>,
    /// Also named `tenant`.
    #[serde(alias = "tenant", skip_serializing_if = "Option::is_none")]
    pub fairness_key: Option<String>,
    /// Headers or properties, each as `NAME:VALUE`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub header: Vec<String>,
    /// Text in the payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contains: Option<String>,
    /// The dead-letter reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The last error of a dead letter, apart from its IDs and numbers. An empty text selects the
    /// dead letters without an error, and needs a `reason`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Only dead letters. A message that a redrive or a delay queue has returned is not one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dead_letters: bool,
    /// Only the dead letters that left this queue last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The broker's ID of one message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// The body of `POST /api/queues/{vhost}/{name}/get`.
#[derive(Default, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Get {
    /// A number, or a string of digits.
    pub count: Field<Value>,
    /// `ack_requeue_true`, `ack_requeue_false`, `reject_requeue_true` or `reject_requeue_false`.
    pub ackmode: Field<String>,
    /// `auto` or `base64`.
    pub encoding: Field<String>,
    /// The most payload bytes to return for each message: a number, or a string of digits.
    pub truncate: Field<Value>,
}

/// One message in the response to [`Get`].
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
pub struct Got {
    pub payload_bytes: u64,
    pub redelivered: bool,
    pub exchange: String,
    pub routing_key: String,
    /// Messages that remained in the queue after this one.
    pub message_count: u64,
    /// AMQP properties, with `headers`.
    #[cfg_attr(feature = "server", schemars(with = "Map<String, Value>"))]
    pub properties: RawObject,
    pub payload: String,
    pub payload_encoding: Encoding,
}
