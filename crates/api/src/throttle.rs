//! Throttles and their buckets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::queue::Throttle;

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
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Bucket {
    /// The bucket is the one for messages without the throttle's key.
    pub shared: bool,
    /// The bucket's value for each part of the key.
    pub values: Vec<String>,
    /// Deliveries in the current window of each limit.
    pub counted: Vec<u64>,
    pub waiting: u64,
    /// `null` when the bucket allows a delivery now.
    pub next_capacity_at_ms: Option<u64>,
}
