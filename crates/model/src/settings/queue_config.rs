//! Queue settings as Fila's requests and the records of format versions 1 to 4 hold them. The
//! engine uses [`crate::settings`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{AmqpPolicy, Defaults, VhostId};

/// Settings for a new queue. Zero and `None` select the broker's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueSpec {
    /// The virtual host.
    pub vhost: VhostId,
    /// 1..=255 bytes of UTF-8 without control characters.
    pub name: String,
    /// A script run on every enqueue.
    pub on_enqueue: Option<String>,
    /// A script run on every failure.
    pub on_failure: Option<String>,
    /// Lease duration; 0 = default.
    pub lease_ms: u64,
    /// Which messages are delivered one at a time.
    pub ordering: Ordering,
    /// The deduplication key; `None` = the producer's idempotency key.
    pub dedup_key: Option<Vec<KeyPart>>,
    /// How long a deduplication key is retained after its message is removed; 0 = default.
    pub dedup_window_ms: u64,
    /// What happens to a message when `on_enqueue` fails.
    pub script_failure: ScriptFailure,
    /// Failed classifications before a parked message is dead-lettered; 0 = never.
    pub park_dead_letter_after: u32,
    /// Deliveries in total before dead-lettering; 0 = default.
    pub max_attempts: u32,
    /// Shape of the retry delay; `None` = default.
    pub backoff: Option<Backoff>,
    /// First retry delay; 0 = default.
    pub backoff_initial_ms: u64,
    /// Longest retry delay; 0 = default.
    pub backoff_max_ms: u64,
    /// Whether leases and acks must be durable.
    pub durability: DeliveryDurability,
    /// Grace for reclaiming leases after a restart; 0 = default; fast queues only.
    pub reclaim_grace_ms: u64,
    /// The length limit.
    pub max_length: Option<MaxLength>,
    /// The user or API key whose quota the queue counts against.
    pub creator: Option<crate::Subject>,
}

impl QueueSpec {
    /// Lets the part `fairness-key` see a header that an update or a policy names.
    pub fn use_tenant_keys(&mut self) {
        if let Ordering::Key { key, .. } = &mut self.ordering {
            key.iter_mut().for_each(KeyPart::use_tenant);
        }
        self.dedup_key
            .iter_mut()
            .flatten()
            .for_each(KeyPart::use_tenant);
    }

    /// The policies with every default filled in.
    #[must_use]
    pub fn resolve(&self, defaults: &Defaults) -> QueueConfig {
        QueueConfig {
            lease_ms: non_zero(self.lease_ms, defaults.lease_ms),
            ordering: self.ordering.clone(),
            dedup_key: self.dedup_key.clone(),
            dedup_window_ms: non_zero(self.dedup_window_ms, defaults.dedup_window_ms),
            script_failure: self.script_failure,
            park_dead_letter_after: self.park_dead_letter_after,
            retry: RetryPolicy {
                max_attempts: match self.max_attempts {
                    0 => defaults.retry.max_attempts,
                    n => n,
                },
                backoff: self.backoff.unwrap_or(defaults.retry.backoff),
                initial_ms: non_zero(self.backoff_initial_ms, defaults.retry.initial_ms),
                max_ms: non_zero(
                    self.backoff_max_ms,
                    defaults.retry.max_ms.max(self.backoff_initial_ms),
                ),
            },
            durability: self.durability,
            reclaim_grace_ms: non_zero(self.reclaim_grace_ms, defaults.reclaim_grace_ms),
            max_length: self.max_length,
            on_enqueue: self.on_enqueue.as_deref().map(Arc::from),
            on_failure: self.on_failure.as_deref().map(Arc::from),
            script_version: 1,
            amqp: None,
        }
    }
}

const fn non_zero(value: u64, default: u64) -> u64 {
    if value == 0 { default } else { value }
}

/// Changes to a live queue; `None` leaves a setting as it is, zero sets the broker's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueChanges {
    /// `Some(None)` removes the script.
    pub on_enqueue: Option<Option<String>>,
    /// `Some(None)` removes the script.
    pub on_failure: Option<Option<String>>,
    /// Lease duration.
    pub lease_ms: Option<u64>,
    /// How long a deduplication key is retained after its message is removed.
    pub dedup_window_ms: Option<u64>,
    /// Deliveries in total before dead-lettering.
    pub max_attempts: Option<u32>,
    /// Shape of the retry delay; `Some(None)` = default.
    pub backoff: Option<Option<Backoff>>,
    /// First retry delay.
    pub backoff_initial_ms: Option<u64>,
    /// Longest retry delay.
    pub backoff_max_ms: Option<u64>,
    /// Whether leases and acks must be durable.
    pub durability: Option<DeliveryDurability>,
    /// Grace for reclaiming leases after a restart.
    pub reclaim_grace_ms: Option<u64>,
    /// Failed classifications before a parked message is dead-lettered; 0 = never.
    pub park_dead_letter_after: Option<u32>,
}

/// The settings of format version 4, with defaults filled in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueConfig {
    /// Lease duration.
    pub lease_ms: u64,
    /// Which messages are delivered one at a time.
    pub ordering: Ordering,
    /// The deduplication key; `None` = the producer's idempotency key.
    pub dedup_key: Option<Vec<KeyPart>>,
    /// How long a deduplication key is retained after its message is removed.
    pub dedup_window_ms: u64,
    /// What happens to a message when `on_enqueue` fails.
    pub script_failure: ScriptFailure,
    /// Failed classifications before a parked message is dead-lettered; 0 = never.
    pub park_dead_letter_after: u32,
    /// The retry policy.
    pub retry: RetryPolicy,
    /// Whether leases and acks must be durable.
    pub durability: DeliveryDurability,
    /// Grace for reclaiming leases after a restart; fast queues only.
    pub reclaim_grace_ms: u64,
    /// The length limit.
    pub max_length: Option<MaxLength>,
    /// The script run on every enqueue.
    pub on_enqueue: Option<Arc<str>>,
    /// The script run on every failure.
    pub on_failure: Option<Arc<str>>,
    /// Incremented whenever `on_enqueue` changes; identifies the script that failed on a parked
    /// message.
    pub script_version: u64,
    /// The AMQP or FireMQ declaration; `None` for a Fila queue.
    pub amqp: Option<Box<AmqpPolicy>>,
}

/// How failed deliveries are retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetryPolicy {
    /// Deliveries in total before dead-lettering; at least 1.
    pub max_attempts: u32,
    /// Shape of the delay.
    pub backoff: Backoff,
    /// First delay.
    pub initial_ms: u64,
    /// Longest delay; exponential only.
    pub max_ms: u64,
}

impl RetryPolicy {
    /// The delay before the retry that follows failed delivery number `attempt` (1 = the first).
    #[must_use]
    pub fn delay_ms(&self, attempt: u32) -> u64 {
        match self.backoff {
            Backoff::None => 0,
            Backoff::Fixed => self.initial_ms,
            Backoff::Exponential => {
                let doublings = attempt.saturating_sub(1).min(63);
                self.initial_ms
                    .saturating_mul(1 << doublings)
                    .min(self.max_ms)
            }
        }
    }
}

/// Shape of the retry delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Backoff {
    /// Retry at once.
    None,
    /// The same delay each time.
    Fixed,
    /// Doubling from the initial delay up to the maximum.
    Exponential,
}

impl Backoff {
    /// The value of `retry-backoff`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Fixed => "fixed",
            Self::Exponential => "exponential",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::None, Self::Fixed, Self::Exponential]
            .into_iter()
            .find(|it| it.name() == name)
    }
}

/// Which messages are delivered one at a time, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ordering {
    /// No ordering.
    #[default]
    None,
    /// The whole queue.
    Queue,
    /// Messages with the same values of these parts.
    Key {
        /// At least one part; header, fairness key or attribute.
        key: Vec<KeyPart>,
        /// What happens to a message that lacks a part.
        missing: MissingOrderingKey,
    },
}

impl Ordering {
    /// Whether both group messages by the same properties.
    pub fn has_groups_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Key { key: own, .. }, Self::Key { key, .. }) => own
                .iter()
                .map(KeyPart::exact)
                .eq(key.iter().map(KeyPart::exact)),
            _ => self == other,
        }
    }
}

/// What happens to a message that lacks a part of the ordering key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingOrderingKey {
    /// The message is rejected.
    Reject,
    /// The message is delivered without ordering.
    Unordered,
}

/// One component of an ordering, deduplication or throttle key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPart {
    /// The message property.
    pub kind: KeyKind,
    /// The header's or attribute's name. For another kind it is empty, names a header that
    /// takes precedence, or marks a fairness key that can come from the queue's header.
    pub name: String,
}

/// The message property used by a key part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyKind {
    /// A header.
    Header,
    /// The fairness key.
    FairnessKey,
    /// An attribute returned by `on_enqueue`; missing until a script sets it.
    Attribute,
    /// The producer's idempotency key; deduplication only.
    IdempotencyKey,
    /// A hash of the payload; deduplication only.
    Payload,
    /// A hash of every header, in any order; deduplication only.
    AllHeaders,
}

/// What happens to a message when `on_enqueue` fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptFailure {
    /// The message is rejected.
    #[default]
    Reject,
    /// The message is stored unclassified.
    Park,
}

/// Whether leases and acks must be durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryDurability {
    /// Leases and acks are on disk before they take effect.
    #[default]
    Committed,
    /// A crash may lose leases and recent acks.
    Fast,
}

/// A queue's length limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaxLength {
    /// Maximum pending messages.
    pub messages: u64,
    /// The behaviour at the limit.
    pub overflow: Overflow,
}

/// What happens when a queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Overflow {
    /// The oldest pending messages are dropped.
    DropHead,
    /// The new message is rejected.
    Reject,
}
