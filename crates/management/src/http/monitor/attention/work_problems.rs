//! Finds the queues that have a cooldown, a missed schedule, a timing fault or a problem with a
//! throttle or batch. Such a queue may be empty, and then has no trend.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Duration};

use tanda_api::attention::AttentionSubject;
use tanda_model::Feature;
use tanda_model::Millis;
use tanda_model::manage::times::LateAcks;
use tanda_model::manage::work::{
    SampleFailedJobBatches, SampleFailures, SampleJobBatches, SampleLateAcks, SampleStarvation,
    SampleThrottleFaults, SampleTimingFaults, Selection, WorkStats,
};
use tokio::time::{Instant, timeout_at};

use super::{
    Snapshot,
    condition::{Cause, Condition, Subject},
    job_batches, limit_source,
    snapshot::QueueName,
    throttle_faults, timing_faults,
};
use crate::explain::{
    cooldowns,
    failures::{Fault, FaultKind},
};
use crate::http::deps::ApiDeps;
use crate::http::monitor::Monitor;
use crate::http::queries::{scan::QueueScan, work};

/// Further queues are listed without their key or schedule.
const DETAILED_QUEUES_MAX: usize = 200;
const DETAILS_TIME_MAX: Duration = Duration::from_secs(2);

/// The conditions of one queue.
#[derive(Debug, Default)]
pub(super) struct WorkProblems {
    pub(super) conditions: Vec<Condition>,
    /// These explain no other condition, so they come last.
    pub(super) independent: Vec<Condition>,
    /// The messages of the cooling keys; the maximum if they are unknown, and 0 if other keys'
    /// messages could be delivered.
    pub(super) cooling_messages: u64,
    /// The latest error, if the whole queue has failed several times in a row.
    pub(super) error: Option<String>,
}

impl WorkProblems {
    /// `None` if the broker does not answer.
    pub(super) async fn of_all(
        deps: &ApiDeps,
        previous: &Snapshot,
    ) -> Option<BTreeMap<QueueName, Self>> {
        let mut scan = QueueScan::begin(&deps.client).await;
        let found = scan.work(None, Selection::Problems).await.ok()?;
        let (mut all, end) = (BTreeMap::new(), Instant::now() + DETAILS_TIME_MAX);
        let mut detailed = 0;
        for ((vhost, name), stats) in found {
            let queue = QueueName { vhost, name };
            let mut details = Details::default();
            if detailed < DETAILED_QUEUES_MAX && Instant::now() < end {
                detailed += 1;
                let asked = timeout_at(end, Details::ask(deps, &queue, stats));
                details = asked.await.unwrap_or_default();
            }
            let Details {
                cooling,
                missed,
                has_other_work,
            } = details;
            let mut problems = Self::default();
            if stats.cooling_keys > 0 && !has_other_work {
                problems.cooling_messages = cooling.as_ref().map_or(u64::MAX, |it| it.messages);
            }
            for (cause, count, subject) in [
                (
                    Cause::CoolingDown {
                        keys: stats.cooling_keys,
                    },
                    stats.cooling_keys,
                    cooling,
                ),
                (
                    Cause::ScheduleMissed {
                        schedules: stats.missed_schedules,
                    },
                    stats.missed_schedules,
                    missed,
                ),
            ] {
                let since = previous
                    .since(&queue, cause)
                    .unwrap_or_else(|| deps.clock.now());
                problems.conditions.extend((count > 0).then(|| Condition {
                    subject: subject.map(Arc::new),
                    ..cause.since(since)
                }));
            }
            all.insert(queue, problems);
        }
        Some(all)
    }

    /// Adds failing types, lost workers and missing handlers. `None` if the broker does not answer.
    pub(super) async fn add_failures(
        all: &mut BTreeMap<QueueName, Self>,
        monitor: &Monitor,
    ) -> Option<()> {
        let mut scan = QueueScan::begin(&monitor.deps.client).await;
        let found = scan.list(|from| SampleFailures { from });
        let found = found.await.ok()?;
        let (previous, now) = (monitor.attention.snapshot(), monitor.deps.clock.now());
        for (vhost, name, report) in found {
            let queue = QueueName { vhost, name };
            let faults = Fault::all(&report, monitor.attention.threshold_ms);
            let own = all.entry(queue.clone()).or_default();
            let error = report.streak.and_then(|it| report.error_of(it.message));
            own.error = error.map(str::to_owned);
            own.conditions.extend(faults.into_iter().map(|it| {
                let cause = Cause::Fault(it.kind);
                let first_at = Millis(now.0.saturating_sub(it.streak.first_ago_ms));
                let since = previous.since(&queue, cause).unwrap_or(first_at);
                cause.since(since).about(it.subject, it.streak.failures)
            }));
        }
        Some(())
    }

    /// Adds the latest error to a condition about the failures of the whole queue.
    pub(super) fn with_error(&self, condition: Condition) -> Condition {
        if !matches!(condition.cause, Cause::Retrying | Cause::Backoff { .. }) {
            return condition;
        }
        let names = AttentionSubject {
            error: self.error.clone(),
            ..AttentionSubject::default()
        };
        condition.about(names, 0)
    }

    fn lacks_handler(&self) -> bool {
        let mut causes = self.conditions.iter().map(|it| it.cause);
        causes.any(|it| matches!(it, Cause::Fault(FaultKind::MissingHandler { .. })))
    }

    /// Adds the faults of times, costs, throttles, acknowledgements and batches. `None` if the
    /// broker does not answer.
    pub(super) async fn add_independent(
        all: &mut BTreeMap<QueueName, Self>,
        monitor: &Monitor,
    ) -> Option<()> {
        let mut scan = QueueScan::begin(&monitor.deps.client).await;
        let previous = monitor.attention.snapshot();
        let now = monitor.deps.clock.now();
        let threshold_ms = monitor.attention.threshold_ms;
        let mut add = |vhost, name: &Arc<str>, mut it: Condition| {
            let name = Arc::clone(name);
            let queue = QueueName { vhost, name };
            it.since = previous.since(&queue, it.cause).unwrap_or(it.since);
            let own = all.entry(queue).or_default();
            // The advice for endless postponements would lose the jobs that lack a handler.
            if !(matches!(it.cause, Cause::Postponed { .. }) && own.lacks_handler()) {
                own.independent.push(it);
            }
        };
        let found = scan.list(|from| SampleThrottleFaults { from });
        for (faults, source) in limit_source::of_all(monitor, found.await.ok()?).await {
            let conditions = throttle_faults::conditions(&faults, source, now);
            conditions.for_each(|it| add(faults.vhost, &faults.name, it));
        }
        let found = scan.list(|from| SampleStarvation { from });
        for (vhost, name, starvation) in found.await.ok()? {
            add(vhost, &name, throttle_faults::starved(starvation, now));
        }
        let found = scan.list(|from| SampleTimingFaults { from });
        for faults in found.await.ok()? {
            let conditions = timing_faults::conditions(&faults, now, threshold_ms);
            conditions.for_each(|it| add(faults.vhost, &faults.name, it));
        }
        let found = scan.list(|from| SampleLateAcks { from });
        for LateAcks {
            vhost,
            name,
            consumer,
        } in found.await.ok()?
        {
            let subject = Subject {
                names: AttentionSubject {
                    consumer: consumer.tag.as_deref().map(str::to_owned),
                    ..AttentionSubject::default()
                },
                conn: consumer.conn,
                ..Subject::default()
            };
            let mut condition = Cause::LateAcks.since(now);
            condition.subject = Some(Arc::new(subject));
            add(vhost, &name, condition);
        }
        let found = scan.list(|from| SampleJobBatches { from });
        for summary in found.await.ok()? {
            let (vhost, name) = (summary.vhost, Arc::clone(&summary.queue));
            for it in job_batches::conditions(summary, now, threshold_ms) {
                add(vhost, &name, it);
            }
        }
        if Feature::FailedJobBatches.is_in(monitor.deps.client.cluster_version()) {
            let found = scan.list(|from| SampleFailedJobBatches { from });
            for it in found.await.ok()? {
                add(
                    it.vhost,
                    &Arc::clone(&it.queue),
                    job_batches::failed(it, now),
                );
            }
        }
        Some(())
    }
}

#[derive(Default)]
struct Details {
    /// The cooling key with the most messages.
    cooling: Option<Subject>,
    /// The first schedule with a miss.
    missed: Option<Subject>,
    /// More could be delivered than a trial.
    has_other_work: bool,
}

impl Details {
    async fn ask(deps: &ApiDeps, QueueName { vhost, name }: &QueueName, stats: WorkStats) -> Self {
        let (mut cooling, mut missed, mut has_other_work) = (None, None, false);
        if stats.cooling_keys > 0
            && let Ok(report) = work::report(deps, *vhost, name, None).await
        {
            let (keys, demand) = (&report.cooldowns, report.stats.demand);
            has_other_work = demand.is_some_and(|it| it.demand > it.in_flight.max(1));
            let is_complete = keys.len() as u64 >= report.stats.cooling_keys;
            cooling = keys
                .iter()
                .min_by_key(|it| Reverse(it.messages))
                .map(|it| Subject {
                    names: AttentionSubject {
                        fairness_key: Some(it.key.clone()),
                        cooldown: Some(cooldowns::to_json(it)),
                        ..AttentionSubject::default()
                    },
                    messages: match is_complete {
                        true => keys.iter().map(|it| it.messages).sum(),
                        false => u64::MAX,
                    },
                    ..Subject::default()
                });
        }
        if stats.missed_schedules > 0 {
            missed = work::first_missed(deps, *vhost, name)
                .await
                .map(|it| Subject {
                    names: AttentionSubject {
                        schedule: Some(it.name.clone()),
                        ..AttentionSubject::default()
                    },
                    schedule: Some(Box::new(it)),
                    ..Subject::default()
                });
        }
        Self {
            cooling,
            missed,
            has_other_work,
        }
    }
}
