//! Statistics of throttles and their buckets.

use crate::{KeyPart, Millis, MissingThrottleKey, ThrottleLimit};

/// A throttle as it applies now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThrottleSummary {
    /// Its name.
    pub name: String,
    /// All limits that apply, of all declarations, by window.
    pub limits: Vec<ThrottleLimit>,
    /// What messages share a bucket; no parts = all messages share one.
    pub key: Vec<KeyPart>,
    /// What happens to messages that lack a part of the key.
    pub missing: MissingThrottleKey,
    /// Subscribers that declare it.
    pub subscribers: u32,
}

/// The state of a throttle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThrottleStats {
    /// The throttle; its subscribers are counted over all queues.
    pub summary: ThrottleSummary,
    /// The queues it applies to, by name.
    pub queues: Vec<String>,
    /// Buckets with deliveries inside a window.
    pub active_buckets: u64,
    /// Buckets without room now.
    pub buckets_at_limit: u64,
    /// Messages it holds, over all queues.
    pub waiting: u64,
    /// The buckets that most messages wait for, most first.
    pub buckets: Vec<BucketStats>,
}

/// The state of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketStats {
    /// It is the one of messages that lack a part of the key.
    pub shared: bool,
    /// The values of the key; none of an unkeyed throttle's and of a shared bucket.
    pub values: Vec<String>,
    /// Deliveries inside the window of each limit, those under way to their consumers included.
    pub counted: Vec<u64>,
    /// Messages that wait for it.
    pub waiting: u64,
    /// When one more delivery fits all limits; zero = now.
    pub next_room_at: Millis,
}

/// No subscriber declares a throttle of that name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThrottleNotFound;
