//! Queue statistics.

pub use tanda_wire::fila::consume::ThrottleLimit;
use tanda_wire::fila::consume::WhenThrottleKeyMissing;
use tanda_wire::fila::stats::{GetStats, GetStatsResult, ThrottleSummary as WireSummary};

use super::{Admin, check, read};
use crate::error::RequestError;
use crate::property_key::PropertyKey;

/// A snapshot of a queue's statistics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueStats {
    /// Waiting messages, excluding leased ones.
    pub depth: u64,
    /// Leased messages.
    pub in_flight: u64,
    /// Delayed messages; included in `depth`.
    pub delayed: u64,
    /// Messages parked after a script failure; included in `depth`.
    pub unclassified: u64,
    /// Enqueue time of the oldest parked message, if any, in Unix milliseconds.
    pub oldest_unclassified_at_ms: Option<u64>,
    /// Messages held by a throttle; included in `depth`.
    pub throttled: u64,
    /// Fairness keys with waiting messages.
    pub active_fairness_keys: u64,
    /// Number of subscriptions.
    pub active_consumers: u32,
    /// Messages per turn for each unit of weight.
    pub quantum: u32,
    /// The node that leads the queue; 0 on a single node.
    pub leader_node_id: u64,
    /// Number of replicas; 0 on a single node.
    pub replication_count: u32,
    /// One entry per fairness key with waiting messages.
    pub fairness_keys: Vec<FairnessKeyStats>,
    /// The throttles that apply to the queue.
    pub throttles: Vec<ThrottleSummary>,
}

/// Statistics of a fairness key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FairnessKeyStats {
    /// The key; empty for messages without one.
    pub key: String,
    /// Waiting messages.
    pub pending: u64,
    /// The round-robin deficit, in messages.
    pub deficit: i64,
    /// The key's share relative to other keys.
    pub weight: u32,
}

/// The effective settings of a throttle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThrottleSummary {
    /// The throttle name.
    pub name: String,
    /// All limits that apply, from every declaration.
    pub limits: Vec<ThrottleLimit>,
    /// The key that selects a bucket. An empty key means a single bucket.
    pub key: PropertyKey,
    /// Whether messages that lack a part of the key bypass the throttle instead of sharing a
    /// bucket.
    pub unthrottled_without_key: bool,
    /// Number of subscriptions that declare the throttle.
    pub declaring_subscribers: u32,
}

impl ThrottleSummary {
    pub(super) fn from_wire(summary: &WireSummary<'_>) -> Self {
        let unthrottled = WhenThrottleKeyMissing::Unthrottled.to_wire();
        Self {
            name: summary.name.to_owned(),
            limits: summary.limits.clone(),
            key: PropertyKey::from_wire(&summary.key),
            unthrottled_without_key: summary.when_key_missing == unthrottled,
            declaring_subscribers: summary.declaring_subscribers,
        }
    }
}

impl Admin {
    /// Returns the statistics of a queue or dead-letter queue.
    ///
    /// # Errors
    /// `QueueNotFound`, `Forbidden`.
    pub async fn queue_stats(&self, queue: &str) -> Result<QueueStats, RequestError> {
        let body = self.query(&GetStats { queue }).await?;
        let answer = read(GetStatsResult::decode(&body))?;
        check(answer.error_code)?;
        let oldest_ms = answer.oldest_unclassified_at_ms;
        let fairness_keys = answer.per_key_stats.iter().map(|stats| FairnessKeyStats {
            key: stats.key.to_owned(),
            pending: stats.pending_count,
            deficit: stats.current_deficit,
            weight: stats.weight,
        });
        Ok(QueueStats {
            depth: answer.depth,
            in_flight: answer.in_flight,
            delayed: answer.delayed,
            unclassified: answer.unclassified,
            oldest_unclassified_at_ms: (oldest_ms != 0).then_some(oldest_ms),
            throttled: answer.throttled,
            active_fairness_keys: answer.active_fairness_keys,
            active_consumers: answer.active_consumers,
            quantum: answer.quantum,
            leader_node_id: answer.leader_node_id,
            replication_count: answer.replication_count,
            fairness_keys: fairness_keys.collect(),
            throttles: answer
                .active_throttles
                .iter()
                .map(ThrottleSummary::from_wire)
                .collect(),
        })
    }
}
