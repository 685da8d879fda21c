//! An hour of each queue's lengths and counters. Documented in `docs/monitoring.md`.

mod point;
mod samples;
mod series;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::{BTreeMap, btree_map::Entry};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tanda_model::{Millis, QueueId, VhostId, manage::monitor::QueueSample};

pub(super) use self::samples::{SAMPLE_OPTIONS, SampleRequest};
use self::{point::Point, series::Series, timeline::Timeline};
use super::{
    ApiState,
    peers::{Call, Nodes},
    problem::Problem,
    sampler::{Observer, Round, SampledSlice},
};

const RETENTION_MS: u64 = 3_600_000;
/// The queues that change share this much, or a part of a low memory limit.
const BUDGET_BYTES_MAX: usize = 32 << 20;
const MEMORY_LIMIT_DIVISOR: usize = 32;
/// Every queue may use this much, whatever the others do.
const SERIES_BYTES_MIN: usize = 128;
/// About an hour of a busy queue at the shortest interval.
const SERIES_BYTES_MAX: usize = 12 << 10;

/// An ID follows a moved queue and is never reused, so a recreated queue starts anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct QueueKey(VhostId, QueueId);

impl QueueKey {
    const fn of(sample: &QueueSample) -> Self {
        Self(sample.vhost, sample.id)
    }
}

#[derive(Debug)]
pub(super) struct QueueHistory {
    budget_bytes: usize,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    series: BTreeMap<QueueKey, Series>,
    /// The series with more than one point, which share the budget.
    changing: usize,
    last_round: Round,
}

impl QueueHistory {
    /// A limit of 0 is none.
    pub(super) fn new(memory_limit_bytes: u64) -> Self {
        let limit = usize::try_from(memory_limit_bytes)
            .ok()
            .filter(|it| *it > 0);
        Self {
            budget_bytes: BUDGET_BYTES_MAX.min(limit.unwrap_or(usize::MAX) / MEMORY_LIMIT_DIVISOR),
            table: Mutex::default(),
        }
    }

    fn timeline(&self, queue: QueueKey, now: Millis) -> Timeline {
        let table = self.table.lock();
        let Some(series) = table.series.get(&queue).cloned() else {
            return Timeline::default();
        };
        let is_current = table.last_round.is_continuous(series.seen_at, now);
        drop(table);
        Timeline {
            points: series.points(),
            is_current,
        }
    }
}

impl Observer for QueueHistory {
    fn on_slice(&self, round: &Round, slice: &SampledSlice) {
        for sample in &slice.queues {
            let point = Point::of(sample, slice.leader, slice.at);
            // Locked for each queue, so that a request does not wait for a whole slice.
            let mut table = self.table.lock();
            let share = self.budget_bytes / table.changing.max(1);
            match table.series.entry(QueueKey::of(sample)) {
                Entry::Vacant(entry) => {
                    entry.insert(Series::new(&point));
                }
                Entry::Occupied(entry) => {
                    let bytes_max = share.clamp(SERIES_BYTES_MIN, SERIES_BYTES_MAX);
                    entry.into_mut().record(point, round, bytes_max);
                }
            }
        }
    }

    fn on_round_end(&self, round: &Round) {
        let mut table = self.table.lock();
        table.series.retain(|_, it| !it.is_obsolete(round));
        table.changing = table.series.values().filter(|it| it.has_changed()).count();
        table.last_round = round.clone();
    }
}

/// Asks a node for its history of one queue.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReadQueueHistory {
    queue: QueueKey,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeTimeline {
    /// The time of the answer, on the clock of the points.
    now: Millis,
    timeline: Timeline,
}

impl Call for ReadQueueHistory {
    const METHOD: &str = "queue.history";
    type Reply = NodeTimeline;

    async fn answer(self, state: &ApiState) -> Result<NodeTimeline, Problem> {
        let now = state.clock.now();
        let timeline = state.queue_history.timeline(self.queue, now);
        Ok(NodeTimeline { now, timeline })
    }
}

/// The most complete history of any node, since this one may have been stopped or cut off.
async fn longest_timeline(state: &ApiState, queue: QueueKey) -> Result<Timeline, Problem> {
    let own = state.queue_history.timeline(queue, state.clock.now());
    if own.is_unbroken() && own.covered_ms() >= RETENTION_MS {
        return Ok(own);
    }
    let replies = Nodes::Others.ask(state, ReadQueueHistory { queue }).await?;
    let now = state.clock.now();
    let others = replies
        .into_parts()
        .0
        .map(|it| it.timeline.shifted(it.now, now));
    let all = others
        .chain([own])
        .map(|it| it.since(now.0.saturating_sub(RETENTION_MS)));
    Ok(all.max_by_key(Timeline::covered_ms).unwrap_or_default())
}
