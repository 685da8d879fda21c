//! What the fairness keys of a queue could use, from which their due shares follow.

use serde::{Deserialize, Serialize};

use crate::{QueueStats, cost::CostReport};

/// The most lanes that [`super::work::SelectLanes`] selects by their size.
pub const SELECTED_LANES_MAX: u32 = 1_000;

/// The reply to [`super::work::SelectLanes`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneSelection {
    /// Lists only the selected lanes.
    pub stats: QueueStats,
    /// Has the selected lanes, and a sample that is scaled to the demand of all others.
    pub shares: ShareReport,
}

/// The reply to [`super::work::ShowShares`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareReport {
    /// Some of the lanes that have messages.
    pub lanes: Vec<LaneDemand>,
    /// Where the next report continues, if there are more lanes.
    pub next: Option<u32>,
    /// Only in the first report of a queue with `fairness: time`.
    pub worker_time: Option<WorkerTime>,
    /// Only in the first report of a queue that counts costs.
    pub costs: Option<CostReport>,
}

/// One fairness key at one priority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneDemand {
    /// The key.
    pub key: String,
    /// The weight in effect.
    pub weight: u32,
    /// 0 if priorities apply only within a key.
    pub priority: u8,
    /// The ready messages that no throttle holds back.
    pub ready: u64,
    /// The leases that the key may have; 0 during a pause or a cooldown.
    pub limit: Option<u32>,
    /// The key may start no further lease now.
    pub is_at_limit: bool,
    /// The deliveries per 1,000 seconds that throttles allow the key.
    pub rate_milli_max: Option<u64>,
    /// The same for the cost.
    pub cost_milli_max: Option<u64>,
}

/// The recent time of jobs, as the mean number of busy workers in millionths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerTime {
    /// Of all keys.
    pub all: u64,
    /// Of the keys whose jobs the queue counts.
    pub keys: Vec<(String, u64)>,
}
