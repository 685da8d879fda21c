//! The counts of one series of jobs.

use tanda_model::manage::outcomes::{Durations, JobCounts, Streak};
use tanda_model::{MessageId, Meter, Millis};

use super::busy_time::BusyTime;

/// The usual time is the longest one in the current and the previous window of this many jobs.
const WINDOW_JOBS: u64 = 100;

/// How a job has ended; see [`JobCounts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JobEnd {
    Completed,
    Failed,
    Deferred,
}

/// Small, because every queue that was ever used has one.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    completed: u64,
    wait: Durations,
    run: Durations,
    /// Of the current and the previous window.
    longest_ms: (u32, u32),
    pub(super) delivered_at: Millis,
    details: Option<Box<Details>>,
}

/// What most queues never need: the jobs that ended without an acknowledgement, worker time and
/// costs.
#[derive(Clone, Debug, Default)]
struct Details {
    failed: u64,
    deferred: u64,
    /// The next two fields describe these failures.
    failures_in_row: u64,
    failed_at: (Millis, Millis),
    failed_message: MessageId,
    /// Only with `fairness: time`.
    busy: Option<BusyTime>,
    cost: Meter,
}

impl Tally {
    pub(super) fn cost(&self) -> Meter {
        self.details.as_ref().map(|it| it.cost).unwrap_or_default()
    }

    pub(super) fn add_cost(&mut self, now: Millis, cost: u32) {
        self.details
            .get_or_insert_default()
            .cost
            .add(now, cost.into());
    }

    pub(super) fn busy(&self) -> Option<BusyTime> {
        self.details.as_ref()?.busy
    }

    pub(super) fn busy_mut(&mut self) -> &mut BusyTime {
        self.details
            .get_or_insert_default()
            .busy
            .get_or_insert_default()
    }

    #[inline]
    pub(super) fn on_delivery(&mut self, now: Millis, wait_ms: Option<u64>, needs_ack: bool) {
        self.delivered_at = now;
        if let Some(ms) = wait_ms {
            self.wait.add(ms);
        }
        if !needs_ack {
            self.complete(None);
        }
    }

    #[inline]
    pub(super) fn on_end(&mut self, now: Millis, id: MessageId, end: JobEnd, run_ms: Option<u64>) {
        match end {
            JobEnd::Completed => self.complete(run_ms),
            JobEnd::Deferred => {
                let it = self.details.get_or_insert_default();
                (it.deferred, it.failures_in_row) = (it.deferred + 1, 0);
            }
            JobEnd::Failed => {
                let it = self.details.get_or_insert_default();
                if it.failures_in_row == 0 {
                    it.failed_at.0 = now;
                }
                (it.failed_at.1, it.failed_message) = (now, id);
                it.failed += 1;
                it.failures_in_row += 1;
            }
        }
    }

    #[inline]
    fn complete(&mut self, run_ms: Option<u64>) {
        self.completed += 1;
        if let Some(it) = &mut self.details {
            it.failures_in_row = 0;
        }
        if let Some(ms) = run_ms {
            self.run.add(ms);
            self.longest_ms.0 = self.longest_ms.0.max(ms.try_into().unwrap_or(u32::MAX));
            if self.run.count.is_multiple_of(WINDOW_JOBS) {
                self.longest_ms = (0, self.longest_ms.0);
            }
        }
    }

    pub(super) fn counts(&self) -> JobCounts {
        let (details, (current_ms, previous_ms)) = (self.details.as_ref(), self.longest_ms);
        JobCounts {
            completed: self.completed,
            failed: details.map_or(0, |it| it.failed),
            deferred: details.map_or(0, |it| it.deferred),
            wait: self.wait,
            run: self.run,
            usual_ms: (self.run.count > 0).then(|| current_ms.max(previous_ms).into()),
        }
    }

    pub(super) fn failures_in_row(&self) -> u64 {
        self.details.as_ref().map_or(0, |it| it.failures_in_row)
    }

    pub(super) fn streak(&self, now: Millis) -> Option<Streak> {
        let it = self.details.as_ref().filter(|it| it.failures_in_row > 0)?;
        Some(Streak {
            failures: it.failures_in_row,
            first_ago_ms: it.failed_at.0.until(now),
            last_ago_ms: it.failed_at.1.until(now),
            message: it.failed_message,
        })
    }

    /// The most memory that this many tallies have outside of themselves, if they are among the
    /// jobs of `self`.
    pub(super) fn extra_bytes(&self, tallies: usize) -> usize {
        let ends = self
            .details
            .as_ref()
            .map_or(0, |it| it.failed + it.deferred + it.cost.total());
        let ends = self.busy().map_or(ends, |_| u64::MAX);
        tallies.min(ends.try_into().unwrap_or(usize::MAX)) * size_of::<Details>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_job_is_usual_for_two_windows() {
        let mut tally = Tally::default();
        assert_eq!(tally.counts().usual_ms, None);
        for job in 1..=2 * WINDOW_JOBS {
            let run_ms = if job == 1 { 9000 } else { 5 };
            tally.on_end(Millis(0), MessageId(1), JobEnd::Completed, Some(run_ms));
            let expected_ms = if job < 2 * WINDOW_JOBS { 9000 } else { 5 };
            assert_eq!(tally.counts().usual_ms, Some(expected_ms), "job {job}");
        }
    }
}
