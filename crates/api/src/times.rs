//! How long jobs wait and run, the running jobs, and the list of tenants.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The durations of one period. A percentile is the upper bound of its bucket, and null without
/// durations. 12 hours stands for more than 6.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Percentiles {
    pub count: u64,
    pub p50_ms: Option<u64>,
    pub p95_ms: Option<u64>,
    pub p99_ms: Option<u64>,
}

/// The hour can include 15 more minutes, and the day 4 more hours.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RecentPercentiles {
    pub last_hour: Percentiles,
    pub last_day: Percentiles,
}

/// `GET .../queues/{name}/times`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueueTimes {
    /// The first delivery since the last restart, failover or move; null if there was none.
    pub since_ms: Option<u64>,
    /// Until the first delivery, for jobs that neither their tenant's other jobs nor a pause or
    /// limit held back.
    pub quiet_wait: RecentPercentiles,
    /// The same for all other jobs.
    pub backlogged_wait: RecentPercentiles,
    /// From a delivery to its settlement, including the time in a consumer's buffer.
    pub run: RecentPercentiles,
    pub type_header: Option<String>,
    /// The most delivered first.
    pub types: Vec<JobType>,
}

/// The jobs of one type. The counts start at `since_ms`, or when `type-header` last changed.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JobType {
    /// Empty for jobs without the header, and `other` for the types that are not counted.
    pub name: String,
    pub delivered: u64,
    pub completed: u64,
    pub failed: u64,
    pub dead_lettered: u64,
    pub wait: RecentPercentiles,
    pub run: RecentPercentiles,
}

/// `GET /api/tanda/running`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunningJobs {
    /// The longest first.
    pub jobs: Vec<RunningJob>,
    /// The jobs that `limit` has left out.
    pub omitted: u64,
    /// Why a job that has run for longer may be missing.
    pub warnings: Vec<String>,
}

/// A job that a consumer holds.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RunningJob {
    pub vhost: String,
    pub queue: String,
    pub id: String,
    /// Null without `type-header`, and after a restart or failover.
    pub job_type: Option<String>,
    /// The first 255 bytes.
    pub fairness_key: String,
    /// The number of this delivery.
    pub attempt: u32,
    /// Since the delivery, or since a later restart or failover.
    pub running_ms: u64,
    /// Whether it has run much longer than the jobs of its queue and tenant do; null if unknown.
    pub overdue: Option<bool>,
    pub consumer_tag: Option<String>,
    /// The `name` of the consumer's connection, if the caller may see it.
    pub connection: Option<String>,
    /// The `user_provided_name` of that connection.
    pub client_name: Option<String>,
}

/// `GET /api/tanda/tenants`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TenantList {
    pub vhost: String,
    pub tenants: Vec<ListedTenant>,
    /// The tenants that `limit` has left out.
    pub omitted: u64,
    /// The last time at which a restart, failover or move has reset the counts of a queue.
    pub since_ms: Option<u64>,
    /// Why the answer is partial.
    pub warnings: Vec<String>,
}

/// One tenant in all queues that the caller may read or inspect.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListedTenant {
    /// The first 255 bytes; empty for the jobs without a tenant.
    pub key: String,
    pub waiting: u64,
    pub in_flight: u64,
    /// In automatic dead-letter queues.
    pub dead_letters: u64,
    /// For how long its oldest ready or throttled job has been due.
    pub oldest_wait_ms: u64,
    pub completed: u64,
    pub failed: u64,
    pub wait: RecentPercentiles,
    /// `waiting`, `in_flight` and `dead_letters` are lower bounds.
    pub partial_backlog: bool,
    /// `completed` and `failed` are lower bounds, and `wait` may lack some jobs.
    pub partial_counts: bool,
    /// It is paused in a queue that the caller may configure or monitor. Null until an upgraded
    /// cluster is finalized.
    pub paused: Option<bool>,
}
