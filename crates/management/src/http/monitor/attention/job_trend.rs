//! What successive samples show of a queue's jobs, and how long they may take.

use tanda_model::{
    Millis,
    manage::{
        monitor::{Counter, QueueSample},
        outcomes::{Expectations, JobCounts},
    },
};

use crate::explain::{losses::Loss, series::expects_failures};

/// After this many jobs, the queue's usual time is known.
const KNOWN_JOBS: u64 = 5;
/// A job may take this multiple of the usual time.
const USUAL_FACTOR: u64 = 3;
/// Fewer messages in backoff are ordinary retries.
pub(super) const BACKOFF_MESSAGES_MIN: u64 = 3;

#[derive(Clone, Debug, Default)]
pub(super) struct JobTrend {
    pub(super) expectations: Expectations,
    pub(super) retrying: u64,
    pub(super) backoff: Option<Backoff>,
    /// The mean wait of the latest first deliveries, while a backlog remains.
    pub(super) last_wait_ms: u64,
    /// No message has been due for longer than since this sample.
    pub(super) no_backlog_at: Millis,
    /// The last sample with a new completion.
    pub(super) completed_at: Millis,
    counts: JobCounts,
    rejected: u64,
    usual_ms: u64,
    pub(super) is_usual_known: bool,
}

/// A period in which messages have waited for retries, and no more jobs have succeeded than failed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backoff {
    pub(super) since: Millis,
    /// Failures minus other ends of jobs.
    excess: u64,
}

/// What else waits while a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delays {
    Messages,
    /// Only its consumer.
    Consumer,
    Nothing,
}

impl JobTrend {
    /// The totals of the first sample may be of any age, so they say nothing about the present.
    pub(super) fn new(sample: &QueueSample, now: Millis) -> Self {
        let mut this = Self {
            counts: sample.outcomes().jobs,
            rejected: rejected(sample),
            ..Self::default()
        };
        this.record(sample, now, false);
        this
    }

    /// Returns the jobs that consumers have ended on purpose without an acknowledgement.
    pub(super) fn record(&mut self, sample: &QueueSample, now: Millis, is_new_leader: bool) -> u64 {
        let Some(outcomes) = &sample.outcomes else {
            return 0;
        };
        let (jobs, mut before) = (outcomes.jobs, self.counts);
        if is_new_leader {
            before = JobCounts::ZERO;
        }
        let rejected = rejected(sample);
        let is_expected = expects_failures(outcomes.expectations, outcomes.failures_in_row);
        let expected = u64::from(is_expected) * rejected.saturating_sub(self.rejected);
        let answered = jobs.deferred.saturating_sub(before.deferred) + expected;
        let completed = jobs.completed.saturating_sub(before.completed);
        let failed = jobs.failed.saturating_sub(before.failed + expected);

        // After a restart, only the backlog shows that its jobs have failed.
        let in_row = Some(outcomes.failures_in_row).filter(|it| *it >= BACKOFF_MESSAGES_MIN);
        let begins = failed > 0 || in_row.is_some() || jobs.completed + jobs.deferred == 0;
        let new = begins.then_some(Backoff {
            since: now,
            excess: 0,
        });
        let backoff = self
            .backoff
            .or(new)
            .filter(|_| outcomes.retrying >= BACKOFF_MESSAGES_MIN);
        self.backoff = backoff.and_then(|it| {
            let excess = (it.excess + failed)
                .checked_sub(completed + answered)
                .max(in_row)?;
            Some(Backoff { excess, ..it })
        });

        if completed > 0 {
            self.completed_at = now;
        }
        self.last_wait_ms = jobs
            .wait
            .since(before.wait)
            .mean_ms()
            .unwrap_or(self.last_wait_ms);
        if sample.depths.ready + sample.depths.throttled + sample.depths.behind == 0 {
            (self.no_backlog_at, self.last_wait_ms) = (now, 0);
        }
        self.follow_usual(sample, jobs);
        (self.counts, self.rejected) = (jobs, rejected);
        (self.expectations, self.retrying) = (outcomes.expectations, outcomes.retrying);
        answered
    }

    /// The time of an earlier leader applies until the new one has seen enough jobs.
    fn follow_usual(&mut self, sample: &QueueSample, jobs: JobCounts) {
        let readings = sample.readings();
        let unacked = readings[Counter::DeliverNoAck].total + readings[Counter::GetNoAck].total;
        let is_known = jobs.run.count + unacked >= KNOWN_JOBS;
        let usual_ms = jobs.usual_ms.unwrap_or(0);
        self.usual_ms = if is_known {
            usual_ms
        } else {
            usual_ms.max(self.usual_ms)
        };
        self.is_usual_known |= is_known;
    }

    /// Whether every job that has ended without an acknowledgement was deferred.
    pub(super) const fn only_defers(&self) -> bool {
        self.counts.deferred > 0 && self.counts.failed == 0
    }

    /// Whether a consumer may have caused the delay of a message.
    pub(super) const fn has_delayed_any(&self) -> bool {
        self.counts.deferred + self.retrying > 0
    }

    /// How long messages may wait for any reason.
    pub(super) fn wait_ms_max(&self, threshold_ms: u64) -> u64 {
        threshold_ms.max(self.expectations.max_wait_ms.unwrap_or(0))
    }

    /// How long a job may take. A queue's first jobs get longer, because they may be usual.
    pub(super) fn job_ms_max(&self, delays: Delays, threshold_ms: u64) -> u64 {
        let thresholds = match (delays, self.is_usual_known) {
            (Delays::Messages, false) => 4,
            (Delays::Consumer | Delays::Nothing, false) => 30,
            (Delays::Messages, true) => 1,
            (Delays::Consumer, true) => 5,
            (Delays::Nothing, true) => 10,
        };
        self.usual_ms_max(thresholds * threshold_ms)
    }

    /// Raises a limit to what the queue's jobs and its `max-wait` make normal.
    pub(super) fn usual_ms_max(&self, limit_ms: u64) -> u64 {
        self.wait_ms_max(limit_ms)
            .max(Self::tolerated_ms(self.usual_ms))
    }

    pub(super) const fn tolerated_ms(usual_ms: u64) -> u64 {
        usual_ms.saturating_mul(USUAL_FACTOR)
    }
}

fn rejected(sample: &QueueSample) -> u64 {
    let ledger = &sample.outcomes().ledger;
    Loss::Rejected.count(ledger) + Loss::DeadLetteredFailed.count(ledger)
}
