//! Schedules, which store a message in their queue at set times.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::message::Encoding;

/// The body of `PUT .../queues/{name}/schedules/{schedule}`. The server refuses unknown fields, and
/// ignores those that only a [`Schedule`] has.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleSpec {
    /// Five fields, or a name such as `@daily`.
    pub cron: Option<String>,
    /// Instead of `cron`: the multiples of this since the Unix epoch.
    pub every_ms: Option<u64>,
    /// The IANA time zone of `cron`; UTC by default.
    pub time_zone: Option<String>,
    /// Every occurrence has the same delay below this, from a hash of the name.
    pub spread_ms: u64,
    /// How late an occurrence may be stored; 24 hours by default.
    pub catch_up_ms: Option<u64>,
    /// A header that gets a new UUID in each message.
    pub id_header: Option<String>,
    /// In a request, this applies only if the schedule is new.
    pub paused: bool,
    pub message: ScheduleMessage,
    /// In a request, replaces a schedule of this name even if it has another tenant or job name.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub replace: bool,
    /// In a request, the job names that count as the same job.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former_jobs: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleMessage {
    pub payload: String,
    /// `string` by default.
    pub payload_encoding: Option<Encoding>,
    /// Empty for a message without a tenant. A request may name the field `tenant`.
    pub fairness_key: String,
    pub headers: Map<String, Value>,
    pub content_type: Option<String>,
    pub ttl_ms: Option<u64>,
    /// Null leaves the weight of the fairness key unchanged; a response then has 1.
    pub weight: Option<u32>,
    /// The schedule names no weight. A `weight` of 1 then counts as none.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub keeps_weight: bool,
    pub priority: u8,
}

/// A schedule and its state. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Schedule {
    pub name: String,
    #[serde(flatten)]
    pub spec: ScheduleSpec,
    /// The next three occurrences; empty while the schedule is paused.
    pub next_times: Vec<u64>,
    /// The last occurrence that was stored.
    pub last_time: Option<u64>,
    /// Set until a message is stored, or the schedule is paused.
    pub missed: Option<ScheduleMiss>,
    /// The release of the IANA time zone database in the broker.
    pub zone_data_version: String,
    /// Why the pattern may have other times than were meant. Absent if there is no warning.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An occurrence that was not stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleMiss {
    pub time: u64,
    pub cause: MissCause,
    pub error: String,
}

string_enum! {
    /// Why an occurrence was not stored.
    MissCause { Late, Refused, ClockReset, Duplicate }
}

/// `GET .../queues/{name}/schedules`, by name.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SchedulePage {
    pub schedules: Vec<Schedule>,
    /// The `cursor` of the next page; `null` on the last. A page can be empty and still have one.
    pub next_cursor: Option<String>,
    /// All schedules of the queue, whatever the filter.
    pub total: u64,
}

/// The response of `POST .../schedules/{schedule}/run`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleRun {
    /// The new message, or the earlier one with its deduplication key.
    pub id: String,
    /// Nothing was stored, because the queue knew the deduplication key.
    pub duplicate: bool,
}

/// The body of `PUT .../applications/{name}/schedules`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleList {
    /// All schedules of the application. Each name occurs once.
    pub schedules: Vec<ScheduleListEntry>,
    /// Checks the list and changes nothing. Its queues need not exist.
    #[serde(default)]
    pub dry_run: bool,
}

/// An entry of a [`ScheduleList`]. Its `replace` has no effect.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleListEntry {
    pub queue: String,
    pub name: String,
    #[serde(flatten)]
    pub spec: ScheduleSpec,
}

/// The response of `PUT .../applications/{name}/schedules`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleListResult {
    /// The sorted names of the schedules that have left the list, or their queue.
    pub deleted: Vec<String>,
    /// By the schedule's name, why its pattern may have other times than were meant.
    pub warnings: BTreeMap<String, Vec<String>>,
}

/// An entry of `tanda_schedules` in definitions.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ScheduleDefinition {
    /// Absent in the definitions of one virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vhost: Option<String>,
    pub queue: String,
    pub name: String,
    #[serde(flatten)]
    pub spec: ScheduleSpec,
}
