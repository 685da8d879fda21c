//! A day of each queue's lengths, counters and outcomes. Documented in
//! `docs/operations/monitoring.md`.

pub(crate) mod jobs;
pub(crate) mod outcomes;
pub(crate) mod point;
mod series;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tanda_model::{
    Ledger, Millis,
    manage::monitor::{Counter, QueueSample},
};

use self::{point::Point, series::Series, timeline::Timeline};
use super::sampler::{QueueKey, Round, SampledSlice};

pub(crate) const RETENTION_MS: u64 = 24 * HOUR_MS;
/// Older points have a lower resolution.
pub(crate) const HOUR_MS: u64 = 3_600_000;
/// The queues that change share this much, or a part of a low memory limit.
const BUDGET_BYTES_MAX: usize = 32 << 20;
const MEMORY_LIMIT_DIVISOR: usize = 32;
/// Every queue may use this much, whatever the others do.
const SERIES_BYTES_MIN: usize = 128;
/// About a day of a busy queue at the shortest interval.
const SERIES_BYTES_MAX: usize = 32 << 10;

#[derive(Debug)]
pub(crate) struct QueueHistory {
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

impl Table {
    /// The zero point of a queue that was created since the last round, dated at that round.
    ///
    /// A move can also hide a queue from a round. Its ledger then has jobs that the counters lack,
    /// as it has after a change of leader.
    fn origin(&self, queue: QueueKey, point: &Point, ledger: &Ledger) -> Option<Point> {
        let is_new = self.last_round.is_complete
            && !self.series.contains_key(&queue)
            && point.counters.get(Counter::Enqueue as usize) >= Some(&ledger.arrived);
        is_new.then(|| point.zero_at(self.last_round.started_at))
    }
}

impl QueueHistory {
    /// A limit of 0 is none.
    pub(crate) fn new(memory_limit_bytes: u64) -> Self {
        let limit = usize::try_from(memory_limit_bytes)
            .ok()
            .filter(|it| *it > 0);
        Self {
            budget_bytes: BUDGET_BYTES_MAX.min(limit.unwrap_or(usize::MAX) / MEMORY_LIMIT_DIVISOR),
            table: Mutex::default(),
        }
    }

    pub(crate) fn timeline(&self, queue: QueueKey, now: Millis) -> Timeline {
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

    /// The timeline of a queue that is too new to have a sample. Read `ledger` before `present`.
    pub(crate) fn of_new_queue(
        &self,
        queue: QueueKey,
        present: &Point,
        ledger: &Ledger,
    ) -> Option<Timeline> {
        let table = self.table.lock();
        let origin = table.origin(queue, present, ledger)?;
        Some(Timeline {
            points: vec![origin],
            is_current: (table.last_round)
                .is_continuous(Millis(origin.at_ms), Millis(present.at_ms)),
        })
    }

    /// The delayed messages of `sample` that wait for a retry. In a cluster, only the sampler's
    /// requests return that count, so it comes from the newest point.
    pub(crate) fn retrying(&self, sample: &QueueSample) -> Option<u64> {
        let retrying = match (sample.depths.delayed, &sample.outcomes) {
            (0, _) => 0,
            (_, Some(outcomes)) => outcomes.retrying,
            (_, None) => {
                let table = self.table.lock();
                table
                    .series
                    .get(&QueueKey::of(sample))?
                    .newest()
                    .retrying()?
            }
        };
        Some(retrying.min(sample.depths.delayed))
    }

    pub(super) fn on_slice(&self, round: &Round, slice: &SampledSlice) {
        for sample in &slice.queues {
            let point = Point::of(sample, slice.leader, slice.at).with_outcomes(sample.outcomes());
            // Locked for each queue, so that a request does not wait for a whole slice.
            let mut table = self.table.lock();
            let share = self.budget_bytes / table.changing.max(1);
            let queue = QueueKey::of(sample);
            if let Some(origin) = table.origin(queue, &point, &sample.outcomes().ledger) {
                table.series.insert(queue, Series::new(&origin));
            }
            let bytes_max = share.clamp(SERIES_BYTES_MIN, SERIES_BYTES_MAX);
            (table.series.entry(queue))
                .and_modify(|it| it.record(point, round, bytes_max))
                .or_insert_with(|| Series::new(&point));
        }
    }

    pub(super) fn on_round_end(&self, round: &Round) {
        let mut table = self.table.lock();
        table.series.retain(|_, it| !it.is_obsolete(round));
        table.changing = table.series.values().filter(|it| it.has_changed()).count();
        table.last_round = round.clone();
    }
}
