//! Statistics of throttles and their buckets.

use serde::{Deserialize, Serialize};

use super::packed::PackedSummary;
use crate::{KeyPart, Millis, MissingThrottleKey, ThrottleLimit, ThrottleUnit};

/// A throttle's effective settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "PackedSummary", into = "PackedSummary")]
pub struct ThrottleSummary {
    /// Its [qualified name](crate::ThrottleName); in a queue's statistics, the declared one.
    pub name: String,
    /// The active limits of all declarations, by window.
    pub limits: Vec<ThrottleLimit>,
    /// Messages with equal values share a bucket; empty = one bucket for all.
    pub key: Vec<KeyPart>,
    /// What happens to messages that lack a part of the key.
    pub missing: MissingThrottleKey,
    /// What the limits count.
    pub counts: ThrottleUnit,
    /// Subscribers that declare the throttle.
    pub subscribers: u32,
}

impl ThrottleSummary {
    /// Whether both describe the same buckets.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.name, &self.key, self.counts) == (&other.name, &other.key, other.counts)
    }

    /// Shortens a list that is sorted by name. The throttles of one name stay together, because the
    /// next page begins after that name.
    pub fn truncate(all: &mut Vec<Self>, len: usize) {
        let last = all.iter().take(len).next_back().map(|it| it.name.clone());
        all.retain(|it| Some(&it.name) <= last.as_ref());
    }
}

/// The state of a throttle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThrottleStats {
    /// The throttle; its subscribers are counted over all queues.
    pub summary: ThrottleSummary,
    /// The queues that the throttle applies to, by name.
    pub queues: Vec<String>,
    /// Buckets with deliveries inside a window.
    pub active_buckets: u64,
    /// Buckets that are currently exhausted.
    pub buckets_at_limit: u64,
    /// Waiting messages in all queues.
    pub waiting: u64,
    /// The buckets with the most waiting messages, in descending order.
    pub buckets: Vec<BucketStats>,
}

/// The state of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketStats {
    /// Whether this is the shared bucket for messages that lack a key part.
    pub shared: bool,
    /// The key's values; empty for an unkeyed throttle or the shared bucket.
    pub values: Vec<String>,
    /// Deliveries or costs in each limit's window, including those not yet sent.
    pub counted: Vec<u64>,
    /// Messages waiting for the bucket.
    pub waiting: u64,
    /// When all limits allow the next delivery; zero = now.
    pub next_room_at: Millis,
}

/// No subscriber declares a throttle of that name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThrottleNotFound;
