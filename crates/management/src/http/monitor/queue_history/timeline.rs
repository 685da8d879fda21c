//! The decoded history of one queue, for one request.

use serde::{Deserialize, Serialize};
use tanda_model::{Millis, manage::monitor::Counter};
use tanda_runtime::shard::Monotonic;

use super::{jobs::JobTotals, point::Point};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Timeline {
    /// The oldest first.
    pub(super) points: Vec<Point>,
    /// No sample is missing since the last point.
    pub(super) is_current: bool,
}

impl Timeline {
    /// Ends the timeline with the present values, and continues the counters across restarts.
    pub(crate) fn ending_with(mut self, mut present: Point) -> Self {
        self.truncate(present.at_ms.saturating_sub(1));
        if let Some(last) = self.points.last() {
            present.follow(last, self.is_current);
        }
        self.points.push(present);
        let mut totals: [Monotonic; Counter::COUNT] = Default::default();
        let mut job_totals: [Monotonic; JobTotals::COUNT] = Default::default();
        let mut last = Point::default();
        for point in &mut self.points {
            if point.has_restarted_since(&last) {
                let all = totals.iter_mut().chain(&mut job_totals);
                all.for_each(|it| it.follow(0));
            }
            last = *point;
            let has_jobs = point.jobs().is_some();
            let jobs = point.jobs.fields().into_iter().zip(&mut job_totals);
            let counters = point.counters.iter_mut().zip(&mut totals);
            for (value, sum) in counters.chain(jobs.filter(|_| has_jobs)) {
                sum.follow(*value);
                *value = sum.total;
            }
        }
        self
    }

    /// The values at a time; `None` if they are unknown. Between two points, the lengths are those
    /// of the first. The counters rise evenly, or else a steady rate would alternate with zeros.
    pub(crate) fn at(&self, at_ms: u64) -> Option<Point> {
        let index = self.points.partition_point(|it| it.at_ms <= at_ms);
        let before = self.points.get(index.checked_sub(1)?)?;
        if before.at_ms == at_ms {
            return Some(*before);
        }
        let after = self.points.get(index).filter(|it| it.gaps == before.gaps)?;
        let elapsed_ms = at_ms.checked_sub(before.at_ms)?;
        let span_ms = after.at_ms.checked_sub(before.at_ms)?;
        let mut point = before.at(at_ms);
        let mut outcomes = after.outcomes().unwrap_or(before.outcomes);
        let outcomes = outcomes.fields().map(|it| *it);
        let failed = after.jobs().unwrap_or(before.jobs).failed;
        let counters = point.counters.iter_mut().zip(after.counters);
        let counters = counters.chain([(&mut point.jobs.failed, failed)]);
        for (value, end) in counters.chain(point.outcomes.fields().into_iter().zip(outcomes)) {
            let rise = end.saturating_sub(*value).saturating_mul(elapsed_ms);
            *value = value.saturating_add(rise.checked_div(span_ms)?);
        }
        Some(point)
    }

    /// The mean wait between the stored points that enclose a period. A count and a sum that both
    /// rose evenly would be rounded differently, and give a mean that no job had.
    pub(crate) fn mean_wait_ms(&self, start_ms: u64, end_ms: u64) -> Option<u64> {
        let first = self.points.partition_point(|it| it.at_ms <= start_ms);
        let first = self.points.get(first.checked_sub(1)?)?;
        let last = self.points.partition_point(|it| it.at_ms < end_ms);
        let last = self.points.get(last)?;
        last.jobs()?.mean_wait_ms_since(first.jobs()?)
    }

    /// The first known values from `start_ms` on.
    pub(crate) fn first_since(&self, start_ms: u64) -> Option<Point> {
        let next = self.points.partition_point(|it| it.at_ms < start_ms);
        self.at(start_ms).or_else(|| self.points.get(next).copied())
    }

    /// The part from `start_ms` on.
    pub(crate) fn since(mut self, start_ms: u64) -> Self {
        let first = self.at(start_ms);
        let older = self.points.partition_point(|it| it.at_ms <= start_ms);
        self.points.splice(..older, first);
        self
    }

    /// Converts the times of a clock that reads `from` to one that reads `to`.
    pub(crate) fn shifted(mut self, from: Millis, to: Millis) -> Self {
        for point in &mut self.points {
            point.at_ms = to.0.saturating_sub(Millis(point.at_ms).until(from));
        }
        self
    }

    /// Whether all values from `start_ms` on are known.
    pub(crate) fn is_unbroken_since(&self, start_ms: u64) -> bool {
        let ends = self.at(start_ms).zip(self.points.last());
        self.is_current && ends.is_some_and(|(first, last)| first.gaps == last.gaps)
    }

    /// The time whose values are known.
    pub(crate) fn covered_ms(&self) -> u64 {
        let known = self.pairs().filter(|(a, b)| a.gaps == b.gaps);
        known.map(|(a, b)| b.at_ms.saturating_sub(a.at_ms)).sum()
    }

    /// Removes the points after `end_ms`, which the sampler has added since the request began.
    fn truncate(&mut self, end_ms: u64) {
        let count = self.points.partition_point(|it| it.at_ms <= end_ms);
        let next = self.points.drain(count..).next();
        if let Some((last, next)) = self.points.last().copied().zip(next) {
            self.is_current = last.gaps == next.gaps;
            // The removed point was the only record that nothing has changed until now.
            if next == last.at(next.at_ms) {
                self.points.push(last.at(end_ms));
            }
        }
    }

    fn pairs(&self) -> impl Iterator<Item = (&Point, &Point)> {
        self.points.iter().zip(self.points.iter().skip(1))
    }
}
