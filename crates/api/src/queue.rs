//! Queues under `/api/tanda/`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Field;

/// `GET /api/tanda/queues`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct List {
    pub queues: Vec<Summary>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Summary {
    pub name: String,
    /// Null if the queue is unavailable.
    pub counts: Option<Counts>,
    /// Present if the queue's group has no leader or does not answer.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unavailable: bool,
    /// Present if the queue has a pause or held messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub controls: Option<crate::controls::ControlSummary>,
}

/// `GET /api/tanda/queues/{name}`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Details {
    pub name: String,
    pub vhost: String,
    pub id: String,
    pub dead_letter_queue: Option<String>,
    /// For a dead-letter queue, the queue that its messages come from.
    pub parent: Option<String>,
    pub config: Config,
    pub counts: Counts,
    /// The present end of the queue. As `before`, it keeps a purge, removal or redrive from the
    /// jobs that arrive later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<crate::ledger::Ledger>,
    /// Absent while the queue is being moved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub demand: Option<Demand>,
    /// The number of schedules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedules: Option<u64>,
    /// The resources of the broker that are low: `memory`, `disk`.
    pub alarms: Vec<String>,
}

/// `GET /api/tanda/queues/{name}/demand`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Demand {
    /// The messages that would be in flight now if the queue had unlimited consumers.
    pub demand: u64,
    pub in_flight: u64,
    /// If false, `demand` may be too high, or is estimated from the costs of recent jobs.
    pub exact: bool,
}

/// Numbers of messages, unless the name says otherwise.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Counts {
    /// Pending: ready, delayed, behind, throttled, unclassified or stopped.
    pub depth: u64,
    pub ready: u64,
    pub delayed: u64,
    /// Waiting for an earlier message of their ordering group.
    pub behind: u64,
    pub throttled: u64,
    /// Leased to consumers.
    pub in_flight: u64,
    pub active_fairness_keys: u64,
    pub active_consumers: u32,
    /// Size of the pending and leased messages.
    pub bytes: u64,
    /// Deduplication keys.
    pub remembered_keys: u64,
    /// Parked because the `on_enqueue` script failed.
    pub unclassified: u64,
    pub oldest_unclassified_at_ms: Option<u64>,
    /// Waiting behind a parked message in an ordered queue.
    pub stopped: u64,
    /// Dropped since startup as duplicates after they were parked.
    pub late_duplicates: u64,
    /// Since startup.
    pub expired: u64,
    /// Being sent to the dead-letter exchange.
    #[serde(rename = "departing")]
    pub dead_lettering: u64,
    /// Sent to the dead-letter exchange since startup.
    pub dead_lettered: u64,
    /// Dead letters that could not be sent and will be retried.
    pub dead_letters_waiting: u64,
    /// Dead letters since startup that did not reach every target queue.
    pub dead_letters_dropped: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Config {
    /// Length of a lease.
    pub visibility_timeout_ms: u64,
    pub ordering: Ordering,
    /// `null` means the producer's idempotency key.
    pub dedup_key: Option<Vec<KeyPart>>,
    pub dedup_window_ms: u64,
    pub on_enqueue: Option<Script>,
    pub on_failure: Option<Script>,
    pub script_failure: ScriptFailure,
    /// Failed tries before a parked message is dead-lettered; 0 means never.
    pub park_dead_letter_after: u32,
    pub retry: Retry,
    pub delivery_durability: DeliveryDurability,
    /// How long consumers of a `fast` queue may reclaim leases after a restart.
    pub reclaim_grace_ms: u64,
    pub max_length: Option<MaxLength>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Ordering {
    pub by: OrderBy,
    /// Only when ordered by key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Vec<KeyPart>>,
    /// Only when ordered by key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<MissingOrderingKey>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct KeyPart {
    pub kind: KeyKind,
    /// The name of the header or attribute; otherwise empty.
    pub name: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Script {
    pub bytes: u64,
    /// Digest of `text`, in hexadecimal.
    pub sha256: String,
    pub text: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Retry {
    /// Deliveries before a message is dead-lettered.
    pub max_attempts: u32,
    pub backoff: Backoff,
    pub initial_ms: u64,
    pub max_ms: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MaxLength {
    pub messages: u64,
    pub overflow: Overflow,
}

string_enum! { Fairness { Deliveries, Time, Cost } }
string_enum! { OrderBy { None, Queue, Key } }
string_enum! { MissingOrderingKey { Reject, Unordered } }
string_enum! { KeyKind { Header, FairnessKey, Attribute, IdempotencyKey, Payload, AllHeaders } }
string_enum! { ScriptFailure { Reject, Park } }
string_enum! { Backoff { None, Fixed, Exponential } }
string_enum! { DeliveryDurability { Committed, Fast } }
string_enum! { Overflow { DropHead, Reject } }
string_enum! { MissingThrottleKey { SharedBucket, Unthrottled } }
string_enum! { ThrottleCounts { Deliveries, Cost } }

/// `GET /api/tanda/vhosts/{vhost}/queues/{name}/stats`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Stats {
    pub counts: Counts,
    /// Quantum of the deficit round robin.
    pub quantum: u32,
    /// The unit of `received_share` and `due_share`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fairness: Option<Fairness>,
    pub fairness_keys: Vec<FairnessKey>,
    /// Keys that `top` left out.
    pub fairness_keys_omitted: u64,
    pub throttles: Vec<Throttle>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FairnessKey {
    /// Empty for messages without a fairness key.
    pub key: String,
    pub pending: u64,
    /// 0 for a key without pending messages.
    pub weight: u32,
    /// What remains of the key's turn.
    pub deficit: i64,
    /// Deliveries since the key became one of the queue's 200 counted keys.
    pub delivered: u64,
    /// Deliveries per second.
    pub delivery_rate: f64,
    /// The key's part of the queue's recent deliveries, 0 to 1.
    pub share: f64,
    /// The key's part of the recent deliveries or worker time, 0 to 1. Absent if the queue has too
    /// many busy keys to count this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received_share: Option<f64>,
    /// The key's weighted max-min share of the same, 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub due_share: Option<f64>,
    /// Absent if the queue does not count the key's jobs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jobs: Option<TenantJobs>,
    /// Only for the key whose ready or throttled message has been due for the longest time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_wait_ms: Option<u64>,
}

/// The deliveries of one fairness key, since the queue's leader began to count them.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantJobs {
    /// The key's messages in any state, now.
    pub messages: u64,
    pub completed: u64,
    /// Nacks, rejections, expired leases, consumer timeouts and lost workers.
    pub failed: u64,
    /// The failures since the last job that did not fail.
    pub failed_in_a_row: u64,
    /// Postponements, which use no attempt.
    pub deferred: u64,
    /// From a message's publish, or its later due time, to its first delivery.
    pub waiting_time: Durations,
    /// From a delivery to its acknowledgement.
    pub job_time: Durations,
}

/// A sum of durations. The difference of two readings gives the mean between them.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Durations {
    pub count: u64,
    pub total_ms: u64,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Throttle {
    pub name: String,
    pub limits: Vec<ThrottleLimit>,
    /// What selects a bucket; empty when all messages share one.
    pub key: Vec<KeyPart>,
    pub missing: MissingThrottleKey,
    /// What the limits count.
    pub counts: ThrottleCounts,
    pub declaring_subscribers: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ThrottleLimit {
    /// The total cost, if the throttle counts cost.
    pub max_deliveries: u64,
    pub window_ms: u64,
}

/// `POST /api/tanda/queues/{name}/purge`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Purged {
    /// Messages removed.
    pub purged: u64,
}

/// The request of `POST /api/tanda/scripts/check`: Lua source code.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CheckScripts {
    pub on_enqueue: Field<String>,
    pub on_failure: Field<String>,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScriptsChecked {
    pub ok: bool,
    /// Why a script cannot be used.
    pub problem: Option<String>,
}
