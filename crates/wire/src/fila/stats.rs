//! Queue statistics (`GetStats`) and the throttle summary.

use super::consume::ThrottleLimit;
use super::error_code::ErrorCode;
use super::property_key::PropertyKey;
use super::wire_struct::wire_struct;

wire_struct! {
    /// Requests the statistics of a queue.
    pub struct GetStats<'a>: GetStats {
        /// The queue.
        queue: &'a str,
    }

    /// Answers `GetStats`.
    pub struct GetStatsResult<'a>: GetStatsResult {
        /// `Ok`, or an error, in which case all other fields are zero.
        error_code: ErrorCode,
        /// Waiting messages, excluding leased ones.
        depth: u64,
        /// Leased messages.
        in_flight: u64,
        /// Delayed messages; included in `depth`.
        delayed: u64,
        /// Messages parked after a script failure; included in `depth`.
        unclassified: u64,
        /// Unix time in milliseconds of the oldest parked message; 0 = none.
        oldest_unclassified_at_ms: u64,
        /// Messages held by a throttle; included in `depth`.
        throttled: u64,
        /// Fairness keys with waiting messages.
        active_fairness_keys: u64,
        /// Number of subscriptions.
        active_consumers: u32,
        /// Messages per turn for each unit of weight.
        quantum: u32,
        /// 0 on a single node.
        leader_node_id: u64,
        /// 0 on a single node.
        replication_count: u32,
        /// One entry per fairness key.
        per_key_stats: Vec<FairnessKeyStats<'a>>,
        /// The throttles active on the queue.
        active_throttles: Vec<ThrottleSummary<'a>>,
    }

    /// Statistics of a fairness key.
    pub struct FairnessKeyStats<'a> {
        /// The key; empty for messages without one.
        key: &'a str,
        /// Waiting messages.
        pending_count: u64,
        /// The round-robin deficit, in messages; negative if the key is ahead.
        current_deficit: i64,
        /// The key's share relative to other keys.
        weight: u32,
    }

    /// The effective settings of a throttle.
    pub struct ThrottleSummary<'a> {
        /// The throttle name.
        name: &'a str,
        /// All limits that apply, from every declaration.
        limits: Vec<ThrottleLimit> as list_u16,
        /// The bucket key; empty for a single bucket.
        key: PropertyKey<'a>,
        /// A [`WhenThrottleKeyMissing`](super::consume::WhenThrottleKeyMissing).
        when_key_missing: u8,
        /// Number of subscribers that declare the throttle.
        declaring_subscribers: u32,
    }
}
