//! What becomes of a queue's messages and jobs. A job is one delivery of a message.
//!
//! The ledger is replicated. All other counts start at zero with each leader.

use serde::{Deserialize, Serialize};

use crate::{Ledger, MessageId, PublishError};

/// The most fairness keys whose jobs a queue counts, apart from the empty key.
pub const COUNTED_KEYS_MAX: usize = 224;

/// The outcomes of one queue. They do not change while the queue is idle.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    /// The queue's ledger.
    pub ledger: Ledger,
    /// The delayed messages that have used an attempt. The others are scheduled, postponed or
    /// debounced.
    pub retrying: u64,
    /// The jobs of all fairness keys.
    pub jobs: JobCounts,
    /// The failed jobs since the last one that did not fail.
    pub failures_in_row: u64,
    /// Why the queue last refused a publish.
    pub refusal: Option<PublishError>,
    /// A key setting for which no message has had a value.
    pub unmatched_key: Option<UnmatchedKey>,
    /// What the queue's settings declare as normal.
    pub expectations: Expectations,
}

impl Outcomes {
    /// The outcomes of a queue in which nothing has happened.
    pub const NONE: Self = Self {
        ledger: Ledger::EMPTY,
        retrying: 0,
        jobs: JobCounts::ZERO,
        failures_in_row: 0,
        refusal: None,
        unmatched_key: None,
        expectations: Expectations {
            max_wait_ms: None,
            expects_drops: false,
            needs_consumer: None,
        },
    };
}

/// The settings that only the attention list reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expectations {
    /// `max-wait`
    pub max_wait_ms: Option<u64>,
    /// `expect-drops`
    pub expects_drops: bool,
    /// `needs-consumer`, if it is set.
    pub needs_consumer: Option<bool>,
}

/// The jobs of a queue or of one fairness key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobCounts {
    /// Acknowledgements, and deliveries that need none.
    pub completed: u64,
    /// Nacks, rejections, expired leases, consumer timeouts and lost workers.
    pub failed: u64,
    /// Postponements, which use no attempt.
    pub deferred: u64,
    /// The times from a message's publish, or its later due time, to its first delivery.
    pub wait: Durations,
    /// The times from a delivery to its acknowledgement.
    pub run: Durations,
    /// The longest time of `run` among the last 100 to 200 jobs; `None` before the first.
    pub usual_ms: Option<u64>,
}

impl JobCounts {
    /// No job.
    pub const ZERO: Self = Self {
        completed: 0,
        failed: 0,
        deferred: 0,
        wait: Durations::ZERO,
        run: Durations::ZERO,
        usual_ms: None,
    };
}

/// A sum of durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Durations {
    /// The number of durations.
    pub count: u64,
    /// Their sum.
    pub total_ms: u64,
}

impl Durations {
    const ZERO: Self = Self {
        count: 0,
        total_ms: 0,
    };

    /// Adds one duration.
    #[inline]
    pub const fn add(&mut self, ms: u64) {
        self.count += 1;
        self.total_ms = self.total_ms.saturating_add(ms);
    }

    /// `None` without a duration.
    #[must_use]
    pub const fn mean_ms(self) -> Option<u64> {
        self.total_ms.checked_div(self.count)
    }

    /// The durations that were added after `earlier`.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Self {
        Self {
            count: self.count.saturating_sub(earlier.count),
            total_ms: self.total_ms.saturating_sub(earlier.total_ms),
        }
    }
}

/// A key that every message has lacked since the key was set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnmatchedKey {
    /// The key.
    pub key: KeyUse,
    /// The messages that have lacked it.
    pub messages: u64,
}

/// What a key decides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyUse {
    /// `fairness-key`
    Fairness,
    /// `ordering-key`
    Ordering,
    /// `dedup-key`
    Dedup,
    /// The bucket of the throttle of this name.
    Throttle(String),
}

impl KeyUse {
    /// The name of the key's throttle.
    #[must_use]
    pub fn throttle(&self) -> Option<&str> {
        match self {
            Self::Throttle(name) => Some(name),
            Self::Fairness | Self::Ordering | Self::Dedup => None,
        }
    }
}

/// The reply to [`super::work::ShowJobs`]. Each search visits a bounded sample of the queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobReport {
    /// The outcomes of the whole queue.
    pub outcomes: Outcomes,
    /// By name: the busiest and the failing keys. The empty key stands for messages without one.
    pub keys: Vec<KeyJobs>,
    /// The ready or throttled message that has been due for the longest time.
    pub longest_wait: Option<Wait>,
    /// The key that has had no delivery for the longest time, because of other keys' priorities.
    pub outranked: Option<Wait>,
    /// The oldest job.
    pub oldest_job: Option<RunningJob>,
    /// The newest job of the key that has been at its limit for the longest time, with messages
    /// ready.
    pub blocking_job: Option<RunningJob>,
}

impl JobReport {
    /// The counts of one key, if the queue has them.
    #[must_use]
    pub fn key(&self, key: &str) -> Option<&KeyJobs> {
        let index = self.keys.binary_search_by(|it| it.key.as_str().cmp(key));
        self.keys.get(index.ok()?)
    }

    /// Whether other keys succeed during a key's failures. In a general outage, the whole queue
    /// has failed as often in a row, although an idle key may still look healthy.
    #[must_use]
    pub fn others_succeed(&self, streak: Streak) -> bool {
        let is_healthy = |it: &KeyJobs| it.jobs.completed > 0 && it.streak.is_none();
        self.outcomes.failures_in_row < streak.failures && self.keys.iter().any(is_healthy)
    }
}

/// The jobs of a fairness key. They start at zero when the key enters the queue's table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyJobs {
    /// The key.
    pub key: String,
    /// Its counts.
    pub jobs: JobCounts,
    /// Its failures since its last job that did not fail.
    pub streak: Option<Streak>,
    /// Its messages in any state.
    pub messages: u64,
}

/// Failures in a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Streak {
    /// Their number.
    pub failures: u64,
    /// The time since the first.
    pub first_ago_ms: u64,
    /// The time since the last.
    pub last_ago_ms: u64,
    /// The message that failed last.
    pub message: MessageId,
}

/// A fairness key that waits for a delivery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wait {
    /// The key.
    pub key: String,
    /// If the message is in a page, this may include its delay.
    pub waited_ms: u64,
    /// The key's messages in any state.
    pub messages: u64,
}

/// A message in flight.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningJob {
    /// The message.
    pub id: MessageId,
    /// Its fairness key.
    pub key: String,
    /// The time since its delivery.
    pub age_ms: u64,
    /// The number of its consumer; 0 if that is unknown.
    pub consumer: u64,
}
