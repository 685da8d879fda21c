//! Counts the jobs of a queue and of its fairness keys.

use std::collections::BTreeMap;

use ahash::RandomState;
use tanda_model::cost::CostReport;
use tanda_model::manage::outcomes::{JobCounts, KeyJobs, Streak};
use tanda_model::manage::shares::WorkerTime;
use tanda_model::manage::times::{Periods, QueueTimes, TenantRow};
use tanda_model::{Millis, Settlement};

use super::Activity;
use super::costs::CostWatch;
use super::failures::FailureWatch;
use super::job_types::JobTypes;
use super::served_keys::ServedKeys;
use super::tally::{JobEnd, Tally};
use super::times::{FirstWait, Times};
use crate::leader::queue::Queue;
use crate::leader::queue::leases::Lease;
use crate::state::queue::entries::{Location, Slot};

/// The leases whose time so far a report includes.
const REPORTED_LEASES_MAX: usize = 16_384;

/// Allocated at a queue's first delivery.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    all: Tally,
    /// Kept apart, so that a message without a key needs no lookup. Until a job has a key, it is
    /// the same as `all`.
    unkeyed: Option<Box<Tally>>,
    pub(super) keys: Option<Box<ServedKeys>>,
    pub(super) costs: Option<Box<CostWatch>>,
    pub(super) types: Option<Box<JobTypes>>,
    times: Times,
}

impl JobEnd {
    /// `None` if the settlement says nothing about the job.
    #[inline]
    pub(crate) const fn of(settlement: Settlement) -> Option<Self> {
        match settlement {
            Settlement::Ack | Settlement::Complete { .. } => Some(Self::Completed),
            Settlement::Postpone { .. } => Some(Self::Deferred),
            Settlement::Fail { .. }
            | Settlement::Nack { .. }
            | Settlement::RejectAndRequeue
            | Settlement::Reject
            | Settlement::Abandon { .. } => Some(Self::Failed),
            Settlement::Requeue
            | Settlement::Release
            | Settlement::Unsent { .. }
            | Settlement::Oversized { .. }
            | Settlement::Extend { .. }
            | Settlement::Progress { .. }
            | Settlement::Refused(_) => None,
        }
    }
}

impl Jobs {
    pub(crate) fn of(queue: &Queue) -> Option<&Self> {
        queue.activity.as_ref()?.jobs.as_deref()
    }

    /// Call after the message was taken, and before its delivery replaces its due time.
    #[inline]
    pub(crate) fn on_delivery(
        queue: &mut Queue,
        now: Millis,
        slot: Slot,
        hasher: &RandomState,
        bytes_max: usize,
    ) {
        let wait = FirstWait::take(queue, now, slot);
        let wait_ms = wait.map(|it| it.ms);
        let needs_ack = queue.entries.at(slot).location == Location::Leased;
        let Some((jobs, key)) = Self::with_key(queue, now, slot) else {
            return;
        };
        jobs.all.on_delivery(now, wait_ms, needs_ack);
        jobs.times.on_delivery(now, wait);
        let own = if key.is_empty() {
            jobs.unkeyed.as_deref_mut()
        } else {
            let new = || Box::new(ServedKeys::new(hasher.clone()));
            let keys = jobs.keys.get_or_insert_with(new);
            keys.add(now, key, wait_ms, bytes_max)
        };
        if let Some(it) = own {
            it.on_delivery(now, wait_ms, needs_ack);
        }
        if queue.settings().type_header.is_some() {
            JobTypes::on_taken(queue, slot, wait_ms);
        }
    }

    /// Adds to the rates of cost, and returns the queue's watch.
    pub(super) fn on_cost(
        queue: &mut Queue,
        now: Millis,
        slot: Slot,
        cost: u32,
    ) -> Option<&mut CostWatch> {
        let (jobs, key) = Self::with_key(queue, now, slot)?;
        jobs.all.add_cost(now, cost);
        let own = match key.is_empty() {
            true => jobs.unkeyed.as_deref_mut(),
            false => jobs
                .keys
                .as_mut()
                .and_then(|it| it.find(now, key, JobEnd::Completed)),
        };
        if let Some(it) = own {
            it.add_cost(now, cost);
        }
        Some(jobs.costs.get_or_insert_default())
    }

    /// A report with only the rates.
    pub(crate) fn cost_rates(&self, now: Millis) -> CostReport {
        let rate = |it: &Tally| it.cost().read(now).rate_milli;
        let all = self
            .keys
            .iter()
            .flat_map(|it| it.tallies())
            .chain([("", self.unkeyed())]);
        let mut keys: Vec<_> = all.map(|(key, it)| (key.to_owned(), rate(it))).collect();
        keys.sort_unstable();
        CostReport {
            rate_milli: rate(&self.all),
            keys,
            ..CostReport::default()
        }
    }

    /// Call while the message is still in the queue.
    #[inline]
    pub(crate) fn on_end(queue: &mut Queue, now: Millis, lease: Lease, end: JobEnd) {
        let id = queue.entries.at(lease.slot).id;
        // The start of an inherited lease is unknown.
        let run_ms = (lease.consumer != 0).then(|| lease.since.until(now));
        let busy_ms = queue
            .settings()
            .shares_time
            .then(|| busy_ms(queue, &lease, now));
        let Some((jobs, key)) = Self::with_key(queue, now, lease.slot) else {
            return;
        };
        let count = |it: &mut Tally| {
            it.on_end(now, id, end, run_ms);
            if let Some(ms) = busy_ms {
                it.busy_mut().add(now, ms);
            }
        };
        count(&mut jobs.all);
        if let Some(ms) = run_ms {
            jobs.times.on_end(now, ms);
        }
        if let Some(types) = &mut jobs.types {
            types.on_end(now, lease.slot, end, run_ms);
        }
        let own = match key.is_empty() {
            true => jobs.unkeyed.as_deref_mut(),
            false => jobs.keys.as_mut().and_then(|it| it.find(now, key, end)),
        };
        if let Some(it) = own {
            count(it);
        }
    }

    pub(crate) fn on_expired(
        queue: &mut Queue,
        now: Millis,
        lease: Lease,
        error: &[u8],
        has_lost_worker: bool,
    ) {
        Self::on_unanswered(queue, now, lease, error);
        if has_lost_worker {
            FailureWatch::on_worker_lost(queue, now, lease.slot);
        }
    }

    /// Counts an attempt that has ended without an answer from its worker.
    #[cold]
    pub(crate) fn on_unanswered(queue: &mut Queue, now: Millis, lease: Lease, error: &[u8]) {
        Self::on_end(queue, now, lease, JobEnd::Failed);
        FailureWatch::on_failure(queue, now, lease.slot, error);
    }

    #[inline(always)]
    fn with_key(queue: &mut Queue, now: Millis, slot: Slot) -> Option<(&mut Self, &str)> {
        if queue.activity.is_none() {
            Activity::of(queue, now);
        }
        let jobs = queue.activity.as_mut()?.jobs.get_or_insert_default();
        let key = queue.state.key_of(slot);
        if jobs.unkeyed.is_none() && !key.is_empty() {
            jobs.unkeyed = Some(Box::new(jobs.all.clone()));
        }
        Some((jobs, key))
    }

    fn unkeyed(&self) -> &Tally {
        self.unkeyed.as_deref().unwrap_or(&self.all)
    }

    /// Shrinks the statistics of a queue that has no messages.
    pub(crate) fn trim(queue: &mut Queue) {
        if let Some(jobs) = queue.activity.as_mut().and_then(|it| it.jobs.as_mut()) {
            jobs.times.pack();
        }
        if let Some(activity) = &mut queue.activity {
            activity.returned = None;
        }
        JobTypes::shrink(queue);
    }

    /// `None` unless the queue has had an event.
    pub(super) fn start(queue: &mut Queue) -> Option<&mut Self> {
        Some(queue.activity.as_mut()?.jobs.get_or_insert_default())
    }

    pub(crate) fn times(&self, now: Millis) -> QueueTimes {
        self.times.read(now)
    }

    /// The counts and waits of the counted keys, or of one. The empty key has the queue's waits if
    /// no job had a key. A key whose counts are partial has no age.
    pub(crate) fn tenants(&self, now: Millis, key: Option<&str>) -> Vec<(&str, TenantRow)> {
        let times = self.times(now);
        let row = |tally: &Tally, waits: Periods| TenantRow {
            completed: tally.counts().completed,
            failed: tally.counts().failed,
            wait_last_hour: waits.last_hour,
            wait_last_day: waits.last_day,
            age_ms: times.age_ms.unwrap_or(0).max(1),
            ..TenantRow::default()
        };
        let is_wanted = |name: &str| key.is_none_or(|it| it == name);
        let keyed = self.keys.iter().flat_map(|it| it.waits());
        let keyed = keyed.filter(|it| is_wanted(it.0));
        let keyed = keyed.map(|(name, tally, waits)| (name, row(tally, waits.read(now))));
        let mut rows: Vec<_> = keyed.collect();
        for (name, row) in &mut rows {
            if self.keys.as_ref().is_some_and(|it| it.is_partial(name)) {
                row.age_ms = 0;
            }
        }
        if is_wanted("") && self.unkeyed().counts() != JobCounts::ZERO {
            let mut waits = Periods::default();
            if self.keys.is_none() {
                for it in [&times.quiet_wait, &times.backlogged_wait] {
                    waits.last_hour += &it.last_hour;
                    waits.last_day += &it.last_day;
                }
            }
            rows.push(("", row(self.unkeyed(), waits)));
        }
        rows
    }

    /// Whether some key's jobs or waits were not counted.
    pub(crate) fn has_uncounted_keys(&self) -> bool {
        self.keys.as_ref().is_some_and(|it| it.has_gaps())
    }

    pub(crate) fn counts(&self) -> JobCounts {
        self.all.counts()
    }

    pub(crate) fn failures_in_row(&self) -> u64 {
        self.all.failures_in_row()
    }

    pub(super) fn streak(&self, now: Millis) -> Option<Streak> {
        self.all.streak(now)
    }

    /// The last delivery of a key, if the key is counted.
    pub(crate) fn delivered_at(&self, key: &str) -> Option<Millis> {
        let own = match key.is_empty() {
            true => self.unkeyed(),
            false => self.keys.as_ref()?.tally(key)?,
        };
        Some(own.delivered_at)
    }

    /// The counted keys of a queue, by name.
    pub(crate) fn by_key(&self, queue: &Queue, now: Millis) -> Vec<KeyJobs> {
        let unkeyed = Some(("", self.unkeyed())).filter(|it| it.1.counts() != JobCounts::ZERO);
        let all = self.keys.iter().flat_map(|it| it.tallies()).chain(unkeyed);
        let describe = |(key, it): (&str, &Tally)| KeyJobs {
            key: key.to_owned(),
            jobs: it.counts(),
            streak: it.streak(now),
            messages: queue.keys.held_by(key).0,
        };
        let mut keys: Vec<_> = all.map(describe).collect();
        keys.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        keys
    }

    /// The time of the jobs that have ended recently, and of those that still run.
    pub(crate) fn worker_time(queue: &Queue, now: Millis) -> WorkerTime {
        let Some(jobs) = Self::of(queue) else {
            return WorkerTime::default();
        };
        let ended = |it: &Tally| it.busy().unwrap_or_default();
        let mut all = ended(&jobs.all);
        let mut keys = BTreeMap::from([("", ended(jobs.unkeyed()))]);
        let keyed = jobs.keys.iter().flat_map(|it| it.tallies());
        keys.extend(keyed.map(|(key, it)| (key, ended(it))));
        for (_, lease) in queue.leases.iter().take(REPORTED_LEASES_MAX) {
            let ms = busy_ms(queue, lease, now);
            all.add(now, ms);
            keys.entry(queue.key_of(lease.slot))
                .and_modify(|it| it.add(now, ms));
        }
        let keys = keys
            .into_iter()
            .map(|(key, it)| (key.to_owned(), it.workers(now)));
        WorkerTime {
            all: all.workers(now),
            keys: keys.collect(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let keys = self.keys.as_ref();
        let (count, bytes) = keys.map_or((0, 0), |it| (it.len(), it.memory_bytes()));
        let costs = self.costs.as_deref().map_or(0, size_of_val);
        let types = self.types.as_deref().map_or(0, JobTypes::memory_bytes);
        let tallies =
            self.unkeyed.as_deref().map_or(0, size_of_val) + self.all.extra_bytes(count + 2);
        size_of::<Self>() + bytes + costs + types + tallies + self.times.heap_bytes()
    }
}

/// How long a job has run, as time fairness counts it.
fn busy_ms(queue: &Queue, lease: &Lease, now: Millis) -> u64 {
    let start = queue
        .tenants
        .as_ref()
        .and_then(|it| it.running_since(lease.slot));
    start.map_or(0, |it| it.until(now))
}

/// When a pending message was published, or became due.
#[inline]
pub(crate) fn due_since(queue: &Queue, slot: Slot) -> Millis {
    let enqueued_at = queue.entries.at(slot).id.enqueued_at();
    queue
        .due(slot)
        .map_or(enqueued_at, |it| it.max(enqueued_at))
}
