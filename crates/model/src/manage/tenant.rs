//! What one fairness key has in a queue.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::controls::PauseReport;
use super::job_batches::JobBatchCounts;
use super::outcomes::RunningJob;
use super::work::Cooldown;
use crate::{DeadLetterCause, MessageId};

/// The most running jobs, and the most schedules, that a [`TenantSample`] names.
pub const NAMED_MAX: usize = 5;

/// One queue in the reply to [`super::work::SampleTenant`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSample {
    /// The queue's name.
    pub name: Arc<str>,
    /// It is an automatic dead-letter queue.
    pub is_dead_letter_queue: bool,
    /// A move has paused the queue, so the other fields are unknown.
    pub is_moving: bool,
    /// `None` if the key has no message.
    pub backlog: Option<Box<Backlog>>,
    /// The key's own pause.
    pub pause: Option<PauseReport>,
    /// The key's cooldown.
    pub cooldown: Option<Box<Cooldown>>,
    /// The key's own limit.
    pub limit: Option<u32>,
    /// The key's own weight.
    pub weight: Option<u32>,
    /// The limit in effect.
    pub max_in_flight: Option<u32>,
    /// The key's schedules.
    pub schedules: TenantSchedules,
    /// The key's job batches.
    pub job_batches: JobBatchCounts,
    /// What the queue knows of the request's idempotency key.
    pub job: KeyMatch,
}

/// The messages of a key, and what the queue has that can hold them back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backlog {
    /// They wait for their turn, or for the end of a pause, limit or cooldown.
    pub ready: u64,
    /// They wait for a throttle.
    pub throttled: u64,
    /// They wait for a time, their ordering group or `on_enqueue`. A lane has only the sum.
    pub not_ready: u64,
    /// They are leased. In a queue with very many leases, this includes `settling`.
    pub in_flight: u64,
    /// They wait for `on_failure` or a dead-letter target.
    pub settling: u64,
    /// The oldest message at the head of a lane, unless that is paged.
    pub first: Option<MessageId>,
    /// Some leases, oldest first.
    pub running: Vec<RunningJob>,
    /// The throttles that have no capacity for the key.
    pub throttles: Vec<String>,
    /// The messages count as dead letters.
    pub is_dead: bool,
    /// Why `first` was dead-lettered, if it was read.
    pub cause: Option<DeadLetterCause>,
    /// The pause of the whole queue.
    pub queue_pause: Option<PauseReport>,
    /// The queue's `max-in-flight`, if it is reached.
    pub reached_max_in_flight: Option<u32>,
    /// The queue's consumers.
    pub consumers: u32,
    /// Some message of the queue is delayed.
    pub has_delayed: bool,
    /// Some message of the queue waits for its ordering group.
    pub has_behind: bool,
    /// Some message of the queue waits for `on_enqueue`.
    pub has_parked: bool,
}

/// The schedules of a key in one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSchedules {
    /// Their number.
    pub count: u64,
    /// Those that have a miss.
    pub missed: u64,
    /// The first of them.
    pub names: Vec<String>,
    /// The queue's schedules after this one were not examined.
    pub next: Option<String>,
}

/// Whether a queue remembers an idempotency key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyMatch {
    /// It does not, or the request has no such key.
    #[default]
    Absent,
    /// Its `dedup-key` has other parts, so it cannot know.
    NotIndexed,
    /// It remembers the idempotency key alone, so the message may be another tenant's.
    ByIdempotencyKey,
    /// It remembers the idempotency key with the fairness key.
    ByBothKeys,
}

/// A job in the reply to [`super::work::SampleNamedJobs`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedJob {
    /// The queue that remembers the key.
    pub queue: Arc<str>,
    /// The idempotency key with its prefix.
    pub stored_key: String,
    /// How the queue remembers it.
    pub found: KeyMatch,
}

impl TenantSample {
    /// Whether the key has a pause, cooldown, limit or weight in the queue.
    #[must_use]
    pub const fn has_controls(&self) -> bool {
        self.pause.is_some()
            || self.cooldown.is_some()
            || self.limit.is_some()
            || self.weight.is_some()
    }
}

impl Backlog {
    /// The messages that are not in flight.
    #[must_use]
    pub const fn waiting(&self) -> u64 {
        self.ready + self.throttled + self.not_ready + self.settling
    }
}

impl TenantSchedules {
    /// Counts one schedule.
    pub fn add(&mut self, name: &str, has_miss: bool) {
        self.count += 1;
        self.missed += u64::from(has_miss);
        if self.names.len() < NAMED_MAX {
            self.names.push(name.to_owned());
        }
    }
}
