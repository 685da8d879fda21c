//! The recent history of a queue.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ledger::Ledger;

/// `GET /api/tanda/vhosts/{vhost}/queues/{name}/history`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueueHistory {
    /// The oldest first; the last is the present. A time whose values are unknown has no sample.
    pub samples: Vec<QueueHistorySample>,
    /// At the time of the last sample.
    pub ledger: Ledger,
}

/// One queue at one time. Rates are per second over the preceding 10 seconds, or null if unknown.
/// With an `age` above an hour, they are over the preceding step.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueueHistorySample {
    pub at_ms: u64,
    /// In any state, including dead letters that wait for their target.
    pub messages: u64,
    pub ready: u64,
    pub in_flight: u64,
    pub delayed: u64,
    /// The part of `delayed` that waits for a retry; null if unknown.
    pub retrying: Option<u64>,
    pub throttled: u64,
    pub behind: u64,
    pub parked: u64,
    pub publish_rate: Option<f64>,
    pub deliver_rate: Option<f64>,
    pub redeliver_rate: Option<f64>,
    pub ack_rate: Option<f64>,
    /// Null if the ledger is unknown.
    pub outcomes: Option<Outcomes>,
    /// The attempts that have failed; null if unknown. Only differences of its `total` have a
    /// meaning.
    pub failures: Option<OutcomeCount>,
    /// The mean wait of the jobs that were first delivered around this time; null without any.
    pub mean_wait_ms: Option<u64>,
}

/// Where messages went. Each reason of the ledger belongs to one outcome.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Outcomes {
    /// Acknowledged, or delivered to a consumer that does not acknowledge.
    pub completed: OutcomeCount,
    /// Taken by a dead-letter target.
    pub dead_lettered: OutcomeCount,
    /// Discarded by the broker without a dead letter.
    pub dropped: OutcomeCount,
    /// Purged, cancelled, redriven, replaced, or found to be a duplicate.
    pub removed: OutcomeCount,
    /// Publishes that the queue refused.
    pub refused: OutcomeCount,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct OutcomeCount {
    /// For an outcome, over the queue's life.
    pub total: u64,
    pub rate: Option<f64>,
}
