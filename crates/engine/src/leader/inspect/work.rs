//! Reports the cooldowns and the other [`WorkStats`] of queues.

use tanda_model::manage::monitor::Slice;
use tanda_model::manage::work::{
    Demand, QueueScope, REPORTED_COOLDOWNS_MAX, Reply, Request, SampleWork, Selection, ShowWork,
    WorkReport, WorkSample, WorkStats,
};
use tanda_model::{Millis, QueueNotFound};

use super::costs::QueueCosts;
use super::demand::DemandCount;
use super::job_batches::{JobBatchReports, needed_queues};
use super::jobs::JobSearch;
use super::sampler::{QUEUE_COST, SLICE_BUDGET};
use super::shares;
use super::starvation::StarvationCheck;
use super::tenant::TenantSearch;
use super::throttle_faults::ThrottleCheck;
use super::times::TimeReports;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::Activity;
use crate::leader::inspect::activity::costs::CostWatch;
use crate::leader::inspect::activity::failures::FailureWatch;
use crate::leader::inspect::activity::timing::TimingWatch;
use crate::leader::queue::Queue;
use crate::record::queue::DEAD_LETTER_SUFFIX;

/// The cost of a lane in a demand, in the units of [`SLICE_BUDGET`].
const LANE_COST: usize = 4;

/// Answers one request.
pub(crate) struct WorkQueries<'a> {
    core: &'a LeaderCore,
    now: Millis,
    /// Work done so far, in the units of [`SLICE_BUDGET`].
    spent: usize,
}

impl<'a> WorkQueries<'a> {
    pub(crate) const fn new(core: &'a LeaderCore, now: Millis) -> Self {
        let spent = 0;
        Self { core, now, spent }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    pub(crate) fn on_request(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        match request {
            Request::ShowWork(it) => Reply::ShowWork(self.show(cx, it)),
            Request::SampleWork(it) => Reply::SampleWork(self.sample(cx, it)),
            Request::SampleTenant(it) => {
                Reply::SampleTenant(TenantSearch::new(self.core, it).slice(cx))
            }
            Request::SampleTimingFaults(it) => {
                let core = self.core;
                Reply::SampleTimingFaults(self.faults(it.from, |queue, now| {
                    TimingWatch::report(queue, now, QueueCosts::new(core, queue, now).faults())
                }))
            }
            Request::SampleThrottleFaults(it) => {
                let throttles = &self.core.throttles;
                Reply::SampleThrottleFaults(self.faults(it.from, |queue, now| {
                    ThrottleCheck::new(throttles, queue, now).faults()
                }))
            }
            Request::ShowStarvation(it) => {
                let core = self.core;
                let index = core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                Reply::ShowStarvation(index.map(|it| {
                    StarvationCheck::new(&core.throttles, core.queue(it), self.now).longest(it)
                }))
            }
            Request::SampleStarvation(it) => {
                let throttles = &self.core.throttles;
                Reply::SampleStarvation(self.faults(it.from, |queue, now| {
                    let index = self.core.index_of(queue.identity().id)?;
                    let found = StarvationCheck::new(throttles, queue, now).longest(index)?;
                    Some((queue.identity().vhost, queue.identity().name.clone(), found))
                }))
            }
            Request::ShowFailures(it) => {
                let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                let report = |it| FailureWatch::report(self.core.queue(it), self.now);
                Reply::ShowFailures(index.map(|it| Box::new(report(it).unwrap_or_default())))
            }
            Request::SampleFailures(it) => {
                Reply::SampleFailures(self.faults(it.from, |queue, now| {
                    let found = FailureWatch::report(queue, now).filter(|it| !it.is_ordinary())?;
                    Some((queue.identity().vhost, queue.identity().name.clone(), found))
                }))
            }
            Request::SampleVhostMemory(it) => {
                Reply::SampleVhostMemory(super::vhost_memory::slice(self.core, it.from))
            }
            Request::SampleLargeQueues(it) => {
                let core = self.core;
                Reply::SampleLargeQueues(
                    self.faults(it.from, |it, _| super::move_size::report(core, it)),
                )
            }
            Request::ListFinalJobQueues(it) => {
                Reply::ListFinalJobQueues(needed_queues(self.core, it.vhost, it.name.as_deref()))
            }
            Request::SampleJobBatches(it) => {
                Reply::SampleJobBatches(self.faults(it.from, |queue, now| {
                    JobBatchReports::new(queue, now).problems()
                }))
            }
            Request::SampleFailedJobBatches(it) => {
                Reply::SampleFailedJobBatches(self.faults(it.from, |queue, now| {
                    JobBatchReports::new(queue, now).failed()
                }))
            }
            Request::ShowTimes(it) => {
                let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                let core = self.core;
                Reply::ShowTimes(
                    index.map(|it| Box::new(self.of(core.queue(it)).times(usize::MAX))),
                )
            }
            Request::SampleTimes(it) => Reply::SampleTimes(self.reports(it.from, |mut of| {
                let is_wanted = it.queues.contains(&of.queue.identity().id);
                (is_wanted && of.queue.placement().is_here()).then(|| of.times(it.types_max))
            })),
            Request::SampleRunning(it) => {
                let consumers = &self.core.consumers;
                Reply::SampleRunning(self.reports(it.from, |mut of| {
                    is_in(&it.scope, of.queue).then(|| of.running(consumers, it.limit))?
                }))
            }
            Request::SampleTenants(it) => Reply::SampleTenants(self.reports(it.from, |mut of| {
                let is_wanted = is_in(&it.scope, of.queue) || is_source_in(&it.scope, of.queue);
                is_wanted.then(|| of.tenants(it.order, it.key.as_deref()))?
            })),
            Request::SampleResets(it) => {
                let reset_at = self.core.metrics().reset_at;
                Reply::SampleResets(self.reports(it.from, |mut of| {
                    is_in(&it.scope, of.queue).then(|| of.reset(reset_at))?
                }))
            }
            Request::SamplePausedTenants(it) => {
                Reply::SamplePausedTenants(self.reports(it.from, |mut of| {
                    is_in(&it.scope, of.queue).then(|| of.paused(&it.keys))?
                }))
            }
            Request::SampleNamedJobs(it) => {
                let core = self.core;
                Reply::SampleNamedJobs(self.reports(it.from, |of| {
                    super::named_jobs::find(core, of.queue, of.now, it, of.spent)
                }))
            }
            Request::SampleLateAcks(it) => {
                let consumers = &self.core.consumers;
                Reply::SampleLateAcks(self.reports(it.from, |of| of.late_acks(consumers)))
            }
            Request::ShowShares(it) => {
                let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                Reply::ShowShares(index.map(|index| {
                    let queue = self.core.queue(index);
                    Box::new(shares::report(self.core, queue, it.from, self.now))
                }))
            }
            Request::SelectLanes(it) => {
                let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                let select = |index| super::lane_selection::select(self.core, index, it, self.now);
                Reply::SelectLanes(index.map(select).map(Box::new))
            }
            Request::ShowJobs(it) => {
                let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound);
                Reply::ShowJobs(index.map(|index| {
                    let (queue, now) = (self.core.queue(index), self.now);
                    Box::new(JobSearch { queue, now }.report())
                }))
            }
        }
    }

    fn show(&mut self, cx: &mut Cx<'_>, it: &ShowWork) -> Result<WorkReport, QueueNotFound> {
        let index = self.core.find_in(it.vhost, &it.name).ok_or(QueueNotFound)?;
        let queue = self.core.queue(index);
        let is_listed = |(number, key): &(usize, &str)| {
            *number < REPORTED_COOLDOWNS_MAX || it.key.as_deref() == Some(*key)
        };
        let keys = cooling_keys(queue).enumerate().filter(is_listed);
        let cooldowns = keys.filter_map(|(_, key)| {
            let cooldowns = &queue.tenants.as_ref()?.cooldowns;
            cooldowns.report(self.now, key, queue.keys.held_by(key).0)
        });
        Ok(WorkReport {
            cooldowns: cooldowns.collect(),
            stats: WorkStats {
                demand: self.demand(cx, queue),
                ..self.stats(queue)
            },
        })
    }

    fn sample(&mut self, cx: &mut Cx<'_>, it: &SampleWork) -> Slice<Vec<WorkSample>> {
        let (queues, mut part) = (self.core.queues(), Vec::new());
        let mut indexes = it.from..queues.end();
        while self.spent < SLICE_BUDGET
            && let Some(index) = indexes.next()
        {
            self.spent += 1;
            let Some(queue) = queues.get(index).filter(|it| it.is_listed()) else {
                continue;
            };
            let identity = queue.identity();
            if it.vhost.is_some_and(|it| it != identity.vhost) {
                continue;
            }
            let mut stats = self.stats(queue);
            let is_selected = match it.selection {
                Selection::All => {
                    stats.demand = self.demand(cx, queue);
                    true
                }
                Selection::Problems => stats.cooling_keys + stats.missed_schedules > 0,
                Selection::Scheduled => stats.schedules > 0,
            };
            if is_selected {
                self.spent += QUEUE_COST;
                part.push(((identity.vhost, identity.name.clone()), stats));
            }
        }
        let next = indexes.next();
        Slice { part, next }
    }

    fn faults<T>(
        &mut self,
        from: u32,
        report: impl Fn(&Queue, Millis) -> Option<T>,
    ) -> Slice<Vec<T>> {
        self.reports(from, |of| report(of.queue, of.now))
    }

    const fn of<'q>(&'q mut self, queue: &'q Queue) -> TimeReports<'q> {
        TimeReports {
            queue,
            now: self.now,
            spent: &mut self.spent,
        }
    }

    fn reports<T>(
        &mut self,
        from: u32,
        report: impl Fn(TimeReports<'_>) -> Option<T>,
    ) -> Slice<Vec<T>> {
        let mut indexes = from..self.core.queues().end();
        let mut part = Vec::new();
        while self.spent < SLICE_BUDGET
            && let Some(index) = indexes.next()
        {
            let queue = self.core.queues().get(index).filter(|it| it.is_listed());
            let faults = queue.and_then(|it| report(self.of(it)));
            self.spent += if faults.is_some() { QUEUE_COST } else { 1 };
            part.extend(faults);
        }
        let next = indexes.next();
        Slice { part, next }
    }

    fn stats(&mut self, queue: &Queue) -> WorkStats {
        self.spent += queue.tenants.as_ref().map_or(0, |it| it.cooldowns.len());
        let (counts, schedules) = (Activity::rare(queue), queue.schedules.as_deref());
        WorkStats {
            cooling_keys: cooling_keys(queue).count() as u64,
            postponed: counts.postponed,
            invalid_due_headers: counts.invalid_due_headers,
            schedules: schedules.map_or(0, |it| it.len() as u64),
            missed_schedules: schedules.map_or(0, |it| it.missed_len() as u64),
            schedule_misses: counts.schedule_misses,
            demand: None,
        }
    }

    /// A frozen queue has no lanes or leases, so it would seem to have no demand.
    fn demand(&mut self, cx: &mut Cx<'_>, queue: &Queue) -> Option<Demand> {
        let next = QueueCosts::new(self.core, queue, self.now).next_costs(cx);
        self.spent += next.len() * QUEUE_COST;
        let cost = next.into_iter().chain(CostWatch::lowest(queue)).min();
        let mut count = DemandCount::new(self.core, queue, self.now, cost.unwrap_or(1).into());
        let demand = queue.placement().is_here().then(|| count.count());
        self.spent += count.visited * LANE_COST;
        demand
    }
}

fn is_in(scope: &QueueScope, queue: &Queue) -> bool {
    scope.includes(queue.identity().vhost, &queue.identity().name)
}

/// Whether this is the automatic dead-letter queue of a selected queue.
fn is_source_in(scope: &QueueScope, queue: &Queue) -> bool {
    let source = queue.identity().name.strip_suffix(DEAD_LETTER_SUFFIX);
    queue.is_dead_letter() && source.is_some_and(|it| scope.includes(queue.identity().vhost, it))
}

/// A key with nothing to try counts only while its cooldown runs.
fn cooling_keys(queue: &Queue) -> impl Iterator<Item = &str> {
    let all = queue
        .tenants
        .iter()
        .flat_map(|it| it.cooldowns.cooling_keys());
    let shown = all.filter(|(key, is_cooling)| *is_cooling || has_trial(queue, key));
    shown.map(|(key, _)| key)
}

/// Whether a message of the key is ready or in flight.
fn has_trial(queue: &Queue, key: &str) -> bool {
    let mut found = (queue.tenants.as_ref()).is_some_and(|it| it.leases_of(queue, key) > 0);
    (queue.keys).visit_lanes(key, |lane, _| found |= queue.lanes.has_ready_in(lane));
    found
}
