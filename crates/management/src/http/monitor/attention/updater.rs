//! After each round of the sampler, inspects some queues and replaces the snapshot.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tanda_model::{
    GroupId, Millis,
    manage::monitor::{Depths, QueueSample},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    AttentionMonitor, Snapshot,
    condition::Cause,
    full_vhosts::FullVhost,
    inspection::Inspection,
    offload,
    rules::Rules,
    snapshot::{Entry, QueueName},
    trend::Trend,
    work_problems::WorkProblems,
};
use crate::http::monitor::{Monitor, QueueKey, observer::observe_findings, sampler::Round};
use crate::http::queries::scan::QueueScan;
use crate::{collections::CollectTree, listing};

/// Inspections in one round, however many queues there are.
const INSPECTIONS_MAX: usize = 200;
const INSPECTIONS_TIME_MAX: Duration = Duration::from_secs(4);
/// An inspection takes a shard up to a millisecond.
const INSPECTION_PAUSE: Duration = Duration::from_millis(5);
/// An unattended queue that does not change is inspected this rarely, in case it has changed and
/// changed back between two samples.
const UNCHANGED_THRESHOLDS: u64 = 60;
const STALE_INTERVALS: u64 = 3;
const STALE_MS_MIN: u64 = 15_000;

pub(crate) struct Updater(pub(crate) Arc<Monitor>);

impl Updater {
    /// Never returns. If an update fails, the last snapshot stays and becomes stale.
    pub(crate) async fn run(self) {
        let mut rounds = self.0.attention.last_round.subscribe();
        rounds.mark_changed();
        while rounds.changed().await.is_ok() {
            let round = rounds.borrow_and_update().clone();
            if let Some(round) = round {
                self.update(&round).await;
            }
        }
    }

    async fn update(&self, round: &Round) -> Option<()> {
        let started_at = round.started_at;
        let attention = &self.0.attention;
        let refused = self.0.deps.node.quotas().failed_publishes();
        attention
            .rate_refusals
            .lock()
            .record(refused, started_at, attention.threshold_ms);
        let monitor = Arc::clone(&self.0);
        let due = offload(round.queues, move || {
            due_inspections(&monitor.attention, started_at)
        })
        .await?;
        let mut inspections = Vec::new();
        let end = Instant::now() + INSPECTIONS_TIME_MAX;
        // The remaining queues are the first of the next round.
        for (key, trend) in &due {
            if Instant::now() >= end {
                break;
            }
            // One slow queue must not use the time of all.
            let found = timeout(
                INSPECTIONS_TIME_MAX / 2,
                Inspection::run(&self.0, *key, trend),
            );
            inspections.push((*key, found.await.ok().flatten()));
            sleep(INSPECTION_PAUSE).await;
        }

        let mut problems = WorkProblems::of_all(&self.0.deps, &self.0.attention.snapshot()).await?;
        WorkProblems::add_failures(&mut problems, &self.0).await?;
        WorkProblems::add_independent(&mut problems, &self.0).await?;
        let scan = QueueScan::begin(&self.0.deps.client).await;
        let unavailable = scan.unavailable_queues(None).await.ok()?;
        let mut snapshot = self.empty_snapshot(round, &scan).await?;
        snapshot.full_vhosts = FullVhost::of_all(&self.0).await?;
        let monitor = Arc::clone(&self.0);
        offload(round.queues + unavailable.len(), move || {
            let attention = &monitor.attention;
            fill(&mut snapshot, attention, inspections, unavailable, problems);
            // This reference frees the previous snapshot after the lock is released.
            let previous = attention.snapshot();
            observe_findings(&monitor, &previous, &snapshot);
            *attention.snapshot.lock() = Arc::new(snapshot);
        })
        .await
    }

    async fn empty_snapshot(&self, round: &Round, scan: &QueueScan<'_>) -> Option<Snapshot> {
        let (monitor, previous) = (&*self.0, self.0.attention.snapshot());
        let groups = scan.view.iter().flat_map(|it| &it.groups).map(|it| it.id);
        let missing = groups
            .chain([GroupId::META])
            .filter(|it| !round.complete_groups.contains(it));
        let since = |group| {
            *previous
                .missing_groups
                .get(&group)
                .unwrap_or(&round.started_at)
        };
        let missing_groups = missing.map(|it| (it, since(it))).collect_tree();
        let vhosts = listing::vhosts(&monitor.deps.client).await.ok()?;
        let fresh_ms = STALE_INTERVALS * round.next_interval_ms(monitor);
        Some(Snapshot {
            sampled_at: Some(round.started_at),
            stale_at: round.started_at.after_ms(fresh_ms.max(STALE_MS_MIN)),
            wall_offset: monitor.deps.clock.wall_offset(),
            vhosts: vhosts.into_iter().map(|it| (it.id, it.name)).collect_tree(),
            missing_groups,
            ..Snapshot::default()
        })
    }
}

/// The queues that have waited longest for an inspection. Virtual hosts and kinds of queues take
/// turns, so that thousands of abandoned queues do not hide a poison message in another.
pub(super) fn due_inspections(
    monitor: &AttentionMonitor,
    round_at: Millis,
) -> Vec<(QueueKey, Trend)> {
    let (trends, threshold_ms) = (monitor.trends.lock(), monitor.threshold_ms);
    let mut classes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, trend) in trends
        .active
        .iter()
        .filter(|(_, trend)| trend.seen_at >= round_at)
    {
        let (last, depths) = (trend.inspection.as_deref(), &trend.depths);
        let has_condition = last.is_some_and(Inspection::has_condition);
        let is_inert = trend.is_unattended() && depths.behind == 0 && !has_condition;
        let due_at = match last {
            None => trend.occupied_since.after_ms(threshold_ms / 4),
            Some(last) if is_inert && trend.changed_at <= last.at => {
                last.at.after_ms(UNCHANGED_THRESHOLDS * threshold_ms)
            }
            Some(last) if is_inert => last.at.after_ms(threshold_ms),
            Some(last) => last.at,
        };
        let failed_at = trend.failed_inspections.map(|it| it.last_at);
        let due_at = failed_at.unwrap_or(due_at);
        let job_failed_at = trends.outcomes.get(key).and_then(|it| it.failed_at);
        // The success of another key makes a backlog of retries one tenant's fault.
        let completed_at = (trend.jobs.retrying > 0).then_some(trend.jobs.completed_at);
        let is_needed = has_condition
            || failed_at.is_some()
            || depths.messages > depths.delayed
            || job_failed_at.max(completed_at) > last.map(|it| it.at);
        if due_at <= trend.seen_at && is_needed {
            let is_stalled = trend.stall.is_some_and(|it| it.since < trend.seen_at);
            let class = (key.0, has_condition, is_inert, is_stalled);
            classes.entry(class).or_default().push((due_at, *key));
        }
    }
    let mut turns = Vec::new();
    for mut class in classes.into_values() {
        class.sort_unstable();
        turns.extend(class.into_iter().take(INSPECTIONS_MAX).enumerate());
    }
    turns.sort_unstable();
    let keys = turns
        .into_iter()
        .take(INSPECTIONS_MAX)
        .map(|(_, (_, key))| key);
    keys.filter_map(|it| Some((it, trends.active.get(&it)?.clone())))
        .collect()
}

pub(super) fn fill(
    snapshot: &mut Snapshot,
    monitor: &AttentionMonitor,
    inspections: Vec<(QueueKey, Option<Inspection>)>,
    unavailable: Vec<QueueSample>,
    mut problems: BTreeMap<QueueName, WorkProblems>,
) {
    let leaderless = add_unavailable(snapshot, unavailable);
    for entry in &snapshot.entries {
        problems.remove(&entry.queue);
    }
    let (mut trends, threshold_ms) = (monitor.trends.lock(), monitor.threshold_ms);
    for (key, inspection) in inspections {
        if let Some(trend) = trends.active.get_mut(&key) {
            trend.on_inspected(inspection);
        }
    }
    let name_of = |key: &QueueKey, name: &Arc<str>| QueueName {
        vhost: key.0,
        name: Arc::clone(name),
    };
    let mut losses = BTreeMap::new();
    for (key, it) in &trends.outcomes {
        let exists = Some(it.seen_at) >= snapshot.sampled_at
            || snapshot.missing_groups.contains_key(&it.group) && !leaderless.contains(&it.group);
        let conditions = it.conditions(threshold_ms);
        if exists && !conditions.is_empty() {
            losses.insert(name_of(key, &it.name), conditions);
        }
    }
    let active = trends.active.iter_mut();
    for (key, trend) in active.filter(|(_, trend)| !leaderless.contains(&trend.group)) {
        let queue = name_of(key, &trend.name);
        let own = problems.remove(&queue).unwrap_or_default();
        trend.on_cooling(own.cooling_messages);
        trend.follow_timed_pauses();
        let rules = Rules {
            trend,
            threshold_ms,
            round_at: snapshot.sampled_at.unwrap_or_default(),
        };
        let found = rules.condition().map(|it| own.with_error(it));
        let mut lost = losses.remove(&queue).unwrap_or_default();
        lost.extend(
            own.independent
                .into_iter()
                .filter(|it| !rules.tolerates(it)),
        );
        if let Some(entry) = Entry::new(queue.clone(), trend.depths, found, own.conditions, lost) {
            trend.on_listed(&entry.condition);
            snapshot.entries.push(entry);
        } else if rules.is_undecided() {
            snapshot.undecided.push(queue);
        } else if rules.awaits_first_job() {
            snapshot.first_jobs.push(queue);
        } else if trend.failed_inspections.is_some_and(|it| it.count > 1) {
            // One failure may only mean that the queue was deleted after its sample.
            snapshot.uninspected.push(queue);
        }
    }
    drop(trends);
    for queue in losses.keys() {
        problems.entry(queue.clone()).or_default();
    }
    let empty = problems.into_iter().filter_map(|(queue, it)| {
        let mut lost = losses.remove(&queue).unwrap_or_default();
        lost.extend(it.independent);
        Entry::new(queue, Depths::default(), None, it.conditions, lost)
    });
    snapshot.entries.extend(empty);
    snapshot.sort();
}

/// Lists the queues of the groups that did not answer, and returns those groups.
fn add_unavailable(snapshot: &mut Snapshot, queues: Vec<QueueSample>) -> BTreeSet<GroupId> {
    let mut leaderless = BTreeSet::new();
    for sample in queues {
        if let Some(since) = snapshot.missing_groups.get(&sample.group) {
            leaderless.insert(sample.group);
            snapshot.entries.push(Entry {
                queue: QueueName {
                    vhost: sample.vhost,
                    name: sample.name,
                },
                depths: sample.depths,
                condition: Cause::Unavailable.since(*since),
                others: Vec::new(),
            });
        }
    }
    leaderless
}
