//! Throttles and their buckets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::queue::{Throttle, ThrottleCounts, ThrottleLimit};

/// `GET /api/tanda/throttles`, ordered by name.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ThrottleList {
    pub throttles: Vec<ScopedThrottle>,
    /// `null` on the last page.
    pub next_cursor: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScopedThrottle {
    /// `null` if the throttle is broker-wide.
    pub vhost: Option<String>,
    #[serde(flatten)]
    pub throttle: Throttle,
}

/// `GET /api/tanda/throttles/{name}`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ThrottleState {
    pub throttle: ScopedThrottle,
    /// The first 100 queues that the throttle applies to.
    pub queues: Vec<String>,
    pub queue_count: usize,
    /// Buckets with deliveries in a current window.
    pub active_buckets: u64,
    pub buckets_at_limit: u64,
    /// Messages that wait for any bucket.
    pub waiting: u64,
    /// The buckets with the most waiting messages.
    pub buckets: Vec<Bucket>,
    /// The first 100 overrides, by bucket.
    #[serde(default)]
    pub overrides: Vec<ThrottleOverride>,
    #[serde(default)]
    pub override_count: usize,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Bucket {
    /// The bucket is the one for messages without the throttle's key.
    pub shared: bool,
    /// The bucket's value for each part of the key.
    pub values: Vec<String>,
    /// The deliveries, or their cost, in the current window of each declared limit.
    pub counted: Vec<u64>,
    /// If the bucket has an override: the limits that apply instead of the declared ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effective_limits: Vec<LimitUsage>,
    pub waiting: u64,
    /// `null` when the bucket allows a delivery now.
    pub next_capacity_at_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LimitUsage {
    #[serde(flatten)]
    pub limit: ThrottleLimit,
    /// The deliveries, or their cost, in the current window.
    pub counted: u64,
}

/// The limits that one bucket has instead of those of queues and policies.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ThrottleOverride {
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub throttle: String,
    /// The bucket's value for each part of the key.
    pub bucket: Vec<String>,
    pub limits: Vec<ThrottleLimit>,
    /// The override applies only to a throttle that counts this. Absent until the throttle has been
    /// declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub counts: Option<ThrottleCounts>,
}

/// `GET /api/tanda/throttle-limits`, ordered by throttle and bucket.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ThrottleOverrideList {
    pub overrides: Vec<ThrottleOverride>,
}

/// The request of `PUT /api/tanda/throttles/{name}/limits`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetThrottleLimits {
    /// The bucket's value for each part of the key.
    #[serde(default)]
    pub bucket: Vec<String>,
    /// An empty list restores the declared limits.
    pub limits: Vec<ThrottleLimit>,
    /// What the limits count; by default, what the throttle counts now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<ThrottleCounts>,
}

/// The response of `PUT /api/tanda/throttles/{name}/limits`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ThrottleLimitsChanged {
    #[serde(flatten)]
    pub current: ThrottleOverride,
    /// Empty if the bucket had no override.
    pub previous_limits: Vec<ThrottleLimit>,
    /// The further limits that apply to the bucket because consumers declare them.
    pub consumer_limits: Vec<ThrottleLimit>,
    /// The earlier limits of the bucket whose windows it no longer has.
    #[serde(default)]
    pub dropped_limits: Vec<ThrottleLimit>,
}
