//! How long jobs wait and run, by queue, type and tenant. A new leader starts without any times.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::messages::EventConsumer;
use crate::stats::histogram::Histogram;
use crate::{MessageId, QueueId, VhostId};

/// The most types that a queue counts, apart from [`OTHER_TYPE`].
pub const TYPES_MAX: usize = 100;
/// Stands for further types, long names, and jobs whose header was not read.
pub const OTHER_TYPE: &str = "other";
/// The most running jobs or tenants that one queue reports.
pub const QUEUE_ROWS_MAX: usize = 1000;

/// One kind of duration over three periods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Periods {
    /// Since the count began.
    pub total: Histogram,
    /// An hour, and up to 15 minutes more.
    pub last_hour: Histogram,
    /// A day, and up to 4 hours more.
    pub last_day: Histogram,
}

/// The times of one queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueTimes {
    /// The queue.
    pub id: QueueId,
    /// For how long the leader has counted; `None` before its first delivery.
    pub age_ms: Option<u64>,
    /// The waits of jobs that neither their tenant's other jobs nor a pause or limit held back.
    pub quiet_wait: Periods,
    /// The waits of all other jobs.
    pub backlogged_wait: Periods,
    /// The times from a delivery to its settlement.
    pub run: Periods,
    /// The queue's `type-header`.
    pub type_header: Option<Arc<str>>,
    /// The most delivered first, unless a limit applies.
    pub types: Vec<TypeTimes>,
    /// The types that the request's limit has added to [`OTHER_TYPE`].
    pub omitted_types: usize,
}

/// The jobs of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeTimes {
    /// Empty for jobs without the header.
    pub name: String,
    /// The counts.
    pub counts: TypeCounts,
    /// The times until the first delivery.
    pub wait: Periods,
    /// The times from a delivery to its settlement.
    pub run: Periods,
}

/// What has happened to the jobs of one type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are enough")]
pub struct TypeCounts {
    pub delivered: u64,
    pub completed: u64,
    pub failed: u64,
    pub dead_lettered: u64,
}

/// What one queue adds to a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRows<T> {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: Arc<str>,
    /// The first rows.
    pub rows: Vec<T>,
    /// The rows that the request's limit has left out.
    pub omitted: u64,
    /// The queue has more than a request examines or its leader counts, or a move has paused it.
    pub is_partial: bool,
}

/// A leased job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningRow {
    /// The message.
    pub id: MessageId,
    /// Its fairness key, which may be shortened.
    pub key: String,
    /// `None` without `type-header`, or if this leader has not read the header.
    pub job_type: Option<String>,
    /// The number of this delivery.
    pub attempt: u32,
    /// The time since the delivery, or since the leader has inherited the lease.
    pub age_ms: u64,
    /// `None` for an inherited lease.
    pub consumer: Option<EventConsumer>,
}

/// One tenant in a queue, or its sum over several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantRow {
    /// Its fairness key, which may be shortened.
    pub key: String,
    /// The jobs that are neither in flight nor dead letters.
    pub waiting: u64,
    /// The jobs in flight.
    pub in_flight: u64,
    /// The jobs in automatic dead-letter queues.
    pub dead_letters: u64,
    /// For how long its oldest ready job has been due.
    pub oldest_wait_ms: u64,
    /// Completed deliveries.
    pub completed: u64,
    /// Failed deliveries.
    pub failed: u64,
    /// The waits of [`Periods::last_hour`].
    pub wait_last_hour: Histogram,
    /// The waits of [`Periods::last_day`].
    pub wait_last_day: Histogram,
    /// For how long the leader has counted; 0 if it has no counts of the tenant, or partial ones.
    pub age_ms: u64,
}

/// Which tenants come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantOrder {
    /// Those with the most waiting jobs.
    Backlog,
    /// Those with the longest 95th percentile in the last hour, or the oldest ready job.
    Wait,
    /// Those with the most failed deliveries.
    Failures,
}

impl QueueTimes {
    /// Keeps the `most` busiest types, and adds the rest to [`OTHER_TYPE`].
    pub fn limit_types(&mut self, most: usize) {
        if self.types.len() <= most {
            return;
        }
        let other = self.types.extract_if(.., |it| it.name == OTHER_TYPE).last();
        // The sums of the rest jump when two types change places, so similar types keep theirs.
        (self.types)
            .sort_by_cached_key(|it| (it.counts.delivered.leading_zeros(), it.name.clone()));
        let rest = self.types.split_off(most.min(self.types.len()));
        self.omitted_types += rest.len();
        let mut other = other.unwrap_or_default();
        OTHER_TYPE.clone_into(&mut other.name);
        rest.iter().for_each(|it| other.add(it));
        self.types.push(other);
    }
}

impl TypeTimes {
    /// Adds the jobs of another type.
    pub fn add(&mut self, other: &Self) {
        self.counts.delivered += other.counts.delivered;
        self.counts.completed += other.counts.completed;
        self.counts.failed += other.counts.failed;
        self.counts.dead_lettered += other.counts.dead_lettered;
        for (sum, it) in [(&mut self.wait, &other.wait), (&mut self.run, &other.run)] {
            sum.total += &it.total;
            sum.last_hour += &it.last_hour;
            sum.last_day += &it.last_day;
        }
    }
}

impl TenantOrder {
    /// Sorts the rows, and the equal ones by key.
    pub fn sort(self, rows: &mut [TenantRow]) {
        rows.sort_by(|a, b| a.key.cmp(&b.key));
        rows.sort_by_cached_key(|it| {
            core::cmp::Reverse(match self {
                Self::Backlog => (it.waiting, it.in_flight),
                Self::Wait => {
                    let usual_ms = it.wait_last_hour.percentile_ms(95).unwrap_or(0);
                    (it.oldest_wait_ms.max(usual_ms), it.waiting)
                }
                Self::Failures => (it.failed, it.dead_letters),
            })
        });
    }
}

impl TenantRow {
    /// Adds the same tenant's row of another queue.
    pub fn add(&mut self, other: &Self) {
        for (sum, count) in [
            (&mut self.waiting, other.waiting),
            (&mut self.in_flight, other.in_flight),
            (&mut self.dead_letters, other.dead_letters),
            (&mut self.completed, other.completed),
            (&mut self.failed, other.failed),
        ] {
            *sum = sum.saturating_add(count);
        }
        self.oldest_wait_ms = self.oldest_wait_ms.max(other.oldest_wait_ms);
        self.age_ms = self.age_ms.max(other.age_ms);
        self.wait_last_hour += &other.wait_last_hour;
        self.wait_last_day += &other.wait_last_day;
    }
}

/// A consumer that acknowledges jobs together, in a queue with time fairness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateAcks {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: Arc<str>,
    /// The consumer.
    pub consumer: EventConsumer,
}
