//! Why the messages of a queue are waiting.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    partial::MissingNode,
    queue::{Counts, Throttle},
};

/// `GET /api/tanda/queues/{name}/explain`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Explanation {
    pub name: String,
    /// One sentence with the number of messages in each state.
    pub summary: String,
    /// What the queue or the requested message waits for, most important first.
    pub findings: Vec<Finding>,
    /// The nodes that this answer does not cover; absent if it covers all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<MissingNode>,
    pub counts: Counts,
    pub memory: Memory,
    /// Consumers with credit and buffer space.
    pub consumers_ready: u32,
    pub consumers_without_credit: u32,
    pub consumers_with_full_buffer: u32,
    /// When the next delayed message is due.
    pub next_due_at_ms: Option<u64>,
    pub next_lease_end_at_ms: Option<u64>,
    /// Ordering groups that wait for a leased or delayed message.
    pub groups_held: u64,
    pub last_script_error: Option<String>,
    /// Why the first waiting dead letter could not be sent.
    pub dead_letter_problem: Option<DeadLetterProblem>,
    /// Messages that exceed the frame size of every consumer.
    #[serde(rename = "unfit_messages")]
    pub oversized_messages: u64,
    #[serde(rename = "first_unfit_message")]
    pub first_oversized_message: Option<String>,
    pub throttles: Vec<Throttle>,
    /// The message that the query names.
    pub message: Option<Location>,
}

/// What uses a queue's memory. The sizes are estimates.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Memory {
    /// Messages that are neither throttled nor unacknowledged, and the queue itself.
    pub message_bytes: u64,
    pub dedup_key_bytes: u64,
    pub throttled_bytes: u64,
    pub unacknowledged_bytes: u64,
    pub dead_letter_queue_bytes: u64,
    /// Whether publishing to the queue is restricted, for its own memory or its virtual host's.
    pub restricted: bool,
}

/// One cause of waiting, in finished sentences. Only in `advice` do backticks mark commands.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Finding {
    /// A stable, machine-readable code.
    pub code: String,
    pub severity: Severity,
    pub cause: String,
    /// The object that is responsible.
    pub object: Option<Object>,
    /// The first message of an ordering group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// When or how the condition ends.
    pub ends: String,
    pub ends_at_ms: Option<u64>,
    /// What an operator can do. Following it never removes a message.
    pub advice: Option<String>,
}

string_enum! {
    /// How urgently a finding needs an operator.
    Severity { Ok, Info, Warning, Critical }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Object {
    pub kind: ObjectKind,
    pub name: String,
}

string_enum! {
    /// The kind of object that a finding names.
    ObjectKind {
        Queue, Message, Consumer, Connection, Throttle, OrderingGroup, Script, Exchange, Alarm,
        Policy, Redrive, FairnessKey,
    }
}

/// Why a message was dead-lettered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetter {
    /// A stable, machine-readable code.
    pub reason: String,
    /// The consumer's or script's last error, truncated.
    pub error: Option<String>,
    /// The queue that the message came from.
    pub queue: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DeadLetterProblem {
    pub code: String,
    pub hint: String,
}

/// Where a message is. `attempts` counts its deliveries so far.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "place", rename_all = "snake_case")]
pub enum Location {
    /// Not in the queue.
    Unknown,
    Ready(Ready),
    Delayed {
        due_at_ms: u64,
        attempts: u32,
    },
    Throttled(Throttled),
    /// Waiting for the first message of its ordering group, whose ID is `head`.
    Behind {
        head: String,
        /// A location. Generators of clients refuse a schema that refers to itself here.
        #[serde(rename = "head_place")]
        #[schemars(with = "Value")]
        head_location: Box<Self>,
    },
    Leased(Leased),
    Parked(Parked),
    /// Waiting behind a parked message, whose ID is `first_unclassified`.
    Stopped {
        first_unclassified: String,
        /// A location.
        #[serde(rename = "first_place")]
        #[schemars(with = "Value")]
        first_location: Box<Self>,
    },
    /// Waiting for the `on_failure` script.
    Deciding {
        attempts: u32,
    },
    Redriving,
    /// Being sent to the dead-letter exchange.
    #[serde(rename = "departing")]
    DeadLettering {
        reason: String,
    },
    /// In this dead-letter queue.
    DeadLettered {
        queue: String,
    },
    /// A location that this version does not know.
    #[serde(untagged)]
    Other {
        #[serde(rename = "place")]
        name: String,
    },
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ready {
    pub fairness_key: String,
    /// Earlier messages with the same fairness key; the count is capped.
    pub ahead_in_key: u64,
    /// Fairness keys that take turns, including this one.
    pub keys_in_ring: u64,
    /// The message exceeds the frame size of every consumer.
    #[serde(rename = "unfit")]
    pub oversized: bool,
    pub attempts: u32,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Throttled {
    pub throttle: String,
    /// The bucket is the one for messages without the throttle's key.
    pub shared: bool,
    /// The bucket's value for each part of the key.
    pub values: Vec<String>,
    /// The deliveries, or their cost, in the current window of each declared limit.
    pub counted: Vec<u64>,
    /// Messages that wait for the bucket.
    pub waiting: u64,
    /// When the bucket allows the next delivery.
    #[serde(rename = "next_room_at_ms")]
    pub next_capacity_at_ms: u64,
    pub attempts: u32,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Leased {
    /// `null` when the lease ends with its connection.
    pub expires_at_ms: Option<u64>,
    pub attempts: u32,
    /// `null` when the consumer has disconnected.
    pub consumer: Option<u64>,
}

/// The `on_enqueue` script failed on the message.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Parked {
    pub enqueued_at_ms: u64,
    pub tries: u32,
    /// `null` when the last try was before a restart.
    pub error: Option<String>,
    /// `null` when the next try waits for a change of the script.
    pub next_try_at_ms: Option<u64>,
}
