//! Schedules, which store a message in their queue at set times.

use std::collections::BTreeMap;
use std::time::Duration;

use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::message::whole_ms;

/// The times and the message of a schedule, for
/// [`Management::set_schedule`](super::Management::set_schedule).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct ScheduleSpec {
    /// See [`Self::cron`].
    pub cron: Option<String>,
    /// See [`Self::every`].
    pub every_ms: Option<u64>,
    /// See [`Self::time_zone`].
    pub time_zone: Option<String>,
    /// See [`Self::spread`].
    pub spread_ms: u64,
    /// See [`Self::catch_up`].
    pub catch_up_ms: Option<u64>,
    /// See [`Self::id_header`].
    pub id_header: Option<String>,
    /// See [`Self::paused`].
    pub paused: bool,
    /// What the schedule stores.
    pub message: ScheduledMessage,
    /// See [`Self::replace`].
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub replace: bool,
    /// See [`Self::former_jobs`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_jobs: Vec<String>,
}

/// The message of a schedule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScheduledMessage {
    /// The payload, in `payload_encoding`.
    pub payload: String,
    /// `string`, which is the default, or `base64`.
    pub payload_encoding: Option<String>,
    /// Empty if the message has none.
    pub fairness_key: String,
    /// The headers.
    pub headers: Map<String, Value>,
    /// The MIME type of the payload.
    pub content_type: Option<String>,
    /// Counted from the time at which the message is stored.
    pub ttl_ms: Option<u64>,
    /// The weight of the fairness key; `None` leaves it unchanged.
    pub weight: Option<u32>,
    /// The schedule names no weight. A `weight` of 1 then counts as none.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub keeps_weight: bool,
    /// Higher priorities are delivered first.
    pub priority: u8,
}

impl ScheduleSpec {
    /// The times that match five fields such as `0 9 * * mon-fri`, or a name such as `@daily`.
    pub fn cron(pattern: impl Into<String>) -> Self {
        Self {
            cron: Some(pattern.into()),
            ..Self::default()
        }
    }

    /// The multiples of an interval since the Unix epoch. The shortest is a second.
    pub fn every(interval: Duration) -> Self {
        Self {
            every_ms: Some(whole_ms(interval)),
            ..Self::default()
        }
    }

    /// Sets the IANA time zone of the cron pattern; UTC by default.
    pub fn time_zone(mut self, name: impl Into<String>) -> Self {
        self.time_zone = Some(name.into());
        self
    }

    /// Delays every occurrence by the same time below this, from a hash of the schedule's name.
    pub fn spread(mut self, spread: Duration) -> Self {
        self.spread_ms = whole_ms(spread);
        self
    }

    /// Sets how late an occurrence may be stored; 24 hours by default.
    pub fn catch_up(mut self, limit: Duration) -> Self {
        self.catch_up_ms = Some(whole_ms(limit));
        self
    }

    /// Names a header that gets a new UUID in each message.
    pub fn id_header(mut self, name: impl Into<String>) -> Self {
        self.id_header = Some(name.into());
        self
    }

    /// Creates the schedule paused. An existing schedule keeps its state.
    pub const fn paused(mut self) -> Self {
        self.paused = true;
        self
    }

    /// Replaces a schedule of the same name even if it has another tenant or job name.
    pub const fn replace(mut self) -> Self {
        self.replace = true;
        self
    }

    /// Sets the job names that count as the same job in an existing schedule.
    pub fn former_jobs(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.former_jobs = names.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the message's payload.
    pub fn payload(mut self, payload: impl AsRef<[u8]>) -> Self {
        let (text, encoding) = match str::from_utf8(payload.as_ref()) {
            Ok(text) => (text.to_owned(), "string"),
            Err(_) => (BASE64.encode(payload.as_ref()), "base64"),
        };
        self.message.payload = text;
        self.message.payload_encoding = Some(encoding.to_owned());
        self
    }

    /// Sets the message's fairness key.
    pub fn fairness_key(mut self, key: impl Into<String>) -> Self {
        self.message.fairness_key = key.into();
        self
    }

    /// Adds a header to the message.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Value>) -> Self {
        self.message.headers.insert(name.into(), value.into());
        self
    }

    /// Sets the MIME type of the payload.
    pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
        self.message.content_type = Some(content_type.into());
        self
    }

    /// Sets the message's time to live.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.message.ttl_ms = Some(whole_ms(ttl));
        self
    }

    /// Sets the weight of the message's fairness key.
    pub const fn weight(mut self, weight: u32) -> Self {
        self.message.weight = Some(weight);
        self.message.keeps_weight = false;
        self
    }

    /// Sets the message's priority.
    pub const fn priority(mut self, priority: u8) -> Self {
        self.message.priority = priority;
        self
    }
}

/// A schedule and its state. Times are Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Schedule {
    /// The schedule's name.
    pub name: String,
    /// Its times and message, and whether it is paused.
    #[serde(flatten)]
    pub spec: ScheduleSpec,
    /// The next three occurrences; empty while the schedule is paused.
    pub next_times: Vec<u64>,
    /// The last occurrence that was stored.
    pub last_time: Option<u64>,
    /// Set until a message is stored, or the schedule is paused.
    pub missed: Option<MissedOccurrence>,
    /// The release of the IANA time zone database in the broker.
    pub zone_data_version: String,
    /// Why the pattern may have other times than were meant, such as a step beyond its field.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// The response to an application's list of schedules.
#[derive(Deserialize)]
pub(super) struct ListResult {
    pub(super) deleted: Vec<String>,
    /// By the schedule's name.
    pub(super) warnings: BTreeMap<String, Vec<String>>,
}

/// An occurrence that a schedule has not stored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MissedOccurrence {
    /// The time, in Unix milliseconds.
    pub time: u64,
    /// `late`, `refused`, `duplicate` or `clock_reset`.
    pub cause: String,
    /// A description of the cause.
    pub error: String,
}
