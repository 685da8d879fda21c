//! A queue's demand, jobs, cooldowns and counts of schedules.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::failures::FailureReport;
use super::job_batches::{FailedJobBatches, JobBatchSummary};
use super::monitor::Slice;
use super::outcomes::JobReport;
use super::shares::ShareReport;
use super::tenant::{NamedJob, TenantSample};
use super::times::{LateAcks, QueueRows, QueueTimes, RunningRow, TenantOrder, TenantRow};
use crate::cost::CostFaults;
use crate::throttle::faults::{Starvation, ThrottleFaults};
use crate::{MessageId, QueueId, QueueNotFound, StateKind, VhostId};

/// The most cooldowns in a [`WorkReport`].
pub const REPORTED_COOLDOWNS_MAX: usize = 1024;
/// The lanes, each of one fairness key and priority, whose limits a [`Demand`] applies.
pub const DEMAND_LANES_MAX: usize = 4096;

family! { Work:
    /// Reports one queue.
    ShowWork {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// A fairness key whose cooldown the report must include.
        key: Option<String>,
    } -> Result<WorkReport, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`].
    SampleWork {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// Which queues to list.
        selection: Selection,
    } -> Slice<Vec<WorkSample>>;
    /// Reports the jobs of one queue, and of its fairness keys.
    ShowJobs {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<Box<JobReport>, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have [`TimingFaults`].
    SampleTimingFaults {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<TimingFaults>>;
    /// Reports what the fairness keys of one queue could use.
    ShowShares {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// 0, or the `next` of the previous report.
        from: u32,
    } -> Result<Box<ShareReport>, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`], for one fairness key in the queues that are not
    /// exclusive.
    SampleTenant {
        /// The virtual host.
        vhost: VhostId,
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The fairness key.
        key: String,
        /// Also finds the queues that remember this key.
        idempotency_key: Option<String>,
    } -> Slice<Vec<TenantSample>>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have an idle job batch or a
    /// blocked final job.
    SampleJobBatches {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<JobBatchSummary>>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have [`ThrottleFaults`].
    SampleThrottleFaults {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<ThrottleFaults>>;
    /// Like [`super::monitor::SampleQueues`], for the bytes of each virtual host that has a
    /// restriction or can create nothing more.
    SampleVhostMemory {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, StateKind, u64)>>;
    /// Like [`super::monitor::SampleQueues`], for the queues that are too large to move by
    /// themselves.
    SampleLargeQueues {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, Arc<str>)>>;
    /// Lists the queues that a planned or waiting final job comes from or goes to. All groups
    /// answer.
    ListFinalJobQueues {
        /// The virtual host.
        vhost: VhostId,
        /// Selects one queue.
        name: Option<String>,
    } -> BTreeSet<String>;
    /// Reports the times of one queue.
    ShowTimes {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<Box<QueueTimes>, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`], for the times of some queues.
    SampleTimes {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        queues: BTreeSet<QueueId>,
        /// The most types of each queue.
        types_max: usize,
    } -> Slice<Vec<QueueTimes>>;
    /// Like [`super::monitor::SampleQueues`], for the oldest leases of each queue.
    SampleRunning {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        scope: QueueScope,
        /// The most leases of each queue.
        limit: usize,
    } -> Slice<Vec<QueueRows<RunningRow>>>;
    /// Like [`super::monitor::SampleQueues`], for the first tenants of each queue.
    SampleTenants {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        scope: QueueScope,
        /// Which tenants come first.
        order: TenantOrder,
        /// Selects one fairness key.
        key: Option<String>,
    } -> Slice<Vec<QueueRows<TenantRow>>>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have [`LateAcks`].
    SampleLateAcks {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<LateAcks>>;
    /// Reports the starvation of one queue.
    ShowStarvation {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<Option<Starvation>, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have a [`Starvation`].
    SampleStarvation {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, Arc<str>, Starvation)>>;
    /// Like [`super::monitor::SampleQueues`], for the milliseconds since each queue's leader has
    /// last reset any counts.
    SampleResets {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        scope: QueueScope,
    } -> Slice<Vec<QueueRows<u64>>>;
    /// Like [`super::monitor::SampleQueues`], for each queue's named jobs with a key.
    SampleNamedJobs {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        scope: QueueScope,
        /// The fairness key.
        key: String,
        /// The idempotency key, without the SDK's prefix.
        idempotency_key: String,
        /// The names to try, besides the types that a queue has counted.
        names: Vec<String>,
    } -> Slice<Vec<Vec<NamedJob>>>;
    /// Reports one queue's failures.
    ShowFailures {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
    } -> Result<Box<FailureReport>, QueueNotFound>;
    /// Like [`super::monitor::SampleQueues`], for the queues with more than ordinary retries.
    SampleFailures {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, Arc<str>, FailureReport)>>;
    /// Like [`super::monitor::SampleQueues`], for the queues that have a failed job batch.
    SampleFailedJobBatches {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<FailedJobBatches>>;
    /// Like [`super::monitor::SampleQueues`], for those of some tenants that each queue has paused.
    SamplePausedTenants {
        /// 0, or the `next` of the previous slice.
        from: u32,
        /// The queues.
        scope: QueueScope,
        /// The fairness keys.
        keys: Vec<String>,
    } -> Slice<Vec<QueueRows<String>>>;
    /// Like [`ShowShares`] and a queue's statistics, for some of its fairness keys.
    SelectLanes {
        /// The virtual host.
        vhost: VhostId,
        /// The queue's name.
        name: String,
        /// Selects the keys of this many lanes with the most waiting messages.
        largest: u32,
        /// Selects these keys too.
        keys: Vec<String>,
    } -> Result<Box<super::shares::LaneSelection>, QueueNotFound>;
}

/// Selects the queues that match every field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueScope {
    /// The virtual host.
    pub vhost: Option<VhostId>,
    /// The queue's name.
    pub name: Option<String>,
}

impl QueueScope {
    /// Whether a queue is selected.
    #[must_use]
    pub fn includes(&self, vhost: VhostId, name: &str) -> bool {
        self.vhost.is_none_or(|it| it == vhost) && self.name.as_ref().is_none_or(|it| it == name)
    }
}

/// The queues of a [`SampleWork`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All, and only then each with its demand.
    All,
    /// Those with a cooldown or a missed schedule.
    Problems,
    /// Those with a schedule, also while they are being moved.
    Scheduled,
}

/// The messages that would be in flight now if the queue had unlimited consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Demand {
    /// Includes `in_flight`.
    pub demand: u64,
    /// The messages that are in flight.
    pub in_flight: u64,
    /// Otherwise `demand` may be too high.
    pub is_exact: bool,
}

/// A queue's virtual host and name, with its statistics.
pub type WorkSample = ((VhostId, Arc<str>), WorkStats);

/// The statistics of one queue. Its counters start at zero with each leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkStats {
    /// The fairness keys that have a [`Cooldown`].
    pub cooling_keys: u64,
    /// Postponements by consumers.
    pub postponed: u64,
    /// Messages whose `due-header` had an invalid value.
    pub invalid_due_headers: u64,
    /// The queue's schedules.
    pub schedules: u64,
    /// Those that have a miss now.
    pub missed_schedules: u64,
    /// Occurrences that were refused or late. Several that one outage has skipped count once.
    pub schedule_misses: u64,
    /// `None` if it was not asked for, or the queue is being moved. That never means 0.
    pub demand: Option<Demand>,
}

/// The reply to [`ShowWork`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkReport {
    /// The statistics.
    pub stats: WorkStats,
    /// By key.
    pub cooldowns: Vec<Cooldown>,
}

/// A fairness key that starts no delivery, or only a trial.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cooldown {
    /// The key.
    pub key: String,
    /// 0 once the key may start a trial, and until that ends.
    pub remaining_ms: u64,
    /// A trial follows, because failures have caused the cooldown and not only a consumer.
    pub needs_trial: bool,
    /// The key's failures since its last ack.
    pub failures: u32,
    /// The start of the last error.
    pub error: String,
    /// The key's messages, including those in flight.
    pub messages: u64,
}

/// The signs that jobs of a queue run too early, or never finish. A new leader starts without any.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimingFaults {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: Arc<str>,
    /// The invalid values of the present `due-header`.
    pub invalid_due_times: Option<InvalidDueTimes>,
    /// The job without a TTL that has been postponed repeatedly for the longest time.
    pub postponed: Option<PostponedJob>,
    /// Costs that were not counted as intended.
    pub costs: Option<Box<CostFaults>>,
}

/// Messages that were not delayed, because their due time was invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvalidDueTimes {
    /// Their number.
    pub messages: u64,
    /// The time since the last of them.
    pub ago_ms: u64,
    /// A message with a valid due time has arrived since.
    pub has_valid_since: bool,
}

/// A job that consumers have postponed repeatedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostponedJob {
    /// The message.
    pub id: MessageId,
    /// The number of its postponements.
    pub count: u64,
    /// The time since the first of them.
    pub age_ms: u64,
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        const KEY_BYTES: usize = 512;
        match self {
            Self::ShowWork(it) => (it.as_ref()).map_or(0, |it| it.cooldowns.len() * KEY_BYTES),
            Self::ShowJobs(it) => (it.as_ref()).map_or(0, |it| it.keys.len() * KEY_BYTES),
            Self::ShowShares(it) => {
                let lanes = it.iter().flat_map(|it| &it.lanes);
                lanes.map(|it| size_of_val(it) + it.key.len()).sum()
            }
            Self::SelectLanes(it) => it
                .as_ref()
                .map_or(0, |it| it.shares.lanes.len() * KEY_BYTES),
            Self::SampleJobBatches(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleFailedJobBatches(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleThrottleFaults(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleVhostMemory(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleLargeQueues(slice) => slice.part.len() * KEY_BYTES,
            Self::ListFinalJobQueues(names) => names.len() * KEY_BYTES,
            Self::ShowTimes(it) => it.as_ref().map_or(0, |it| (it.types.len() + 2) * KEY_BYTES),
            Self::SampleTimes(slice) => {
                slice
                    .part
                    .iter()
                    .map(|it| it.types.len() + 2)
                    .sum::<usize>()
                    * KEY_BYTES
            }
            Self::SampleRunning(slice) => {
                slice.part.iter().map(|it| it.rows.len()).sum::<usize>() * KEY_BYTES
            }
            Self::SampleTenants(slice) => {
                slice.part.iter().map(|it| it.rows.len()).sum::<usize>() * KEY_BYTES
            }
            Self::SamplePausedTenants(slice) => {
                slice.part.iter().map(|it| it.rows.len()).sum::<usize>() * KEY_BYTES
            }
            Self::SampleLateAcks(slice) => slice.part.len() * KEY_BYTES,
            Self::ShowFailures(it) => it.as_ref().map_or(0, |it| it.weight_bytes()),
            Self::SampleFailures(slice) => slice.part.iter().map(|it| it.2.weight_bytes()).sum(),
            Self::ShowStarvation(_) => KEY_BYTES,
            Self::SampleStarvation(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleResets(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleNamedJobs(slice) => {
                let jobs = slice.part.iter().flatten();
                jobs.map(|it| KEY_BYTES + it.stored_key.len()).sum()
            }
            Self::SampleTenant(slice) => slice.part.len() * KEY_BYTES,
            Self::SampleTimingFaults(slice) => size_of_val(slice.part.as_slice()),
            Self::SampleWork(slice) => size_of_val(slice.part.as_slice()),
        }
    }
}
