//! What one fairness key has been charged in one tier.

use tanda_model::Millis;

/// Charges are in microseconds. A round of time fairness gives each weight unit a millisecond,
/// which is also the least that a job costs. A unit of cost counts as a millisecond.
pub(super) const MS: u64 = 1_000;
/// The estimate is an average of about this many jobs.
const AVERAGED_JOBS: u8 = 16;
/// A running job is expected to continue for its age, but for at most this many estimates.
const REMAINING_ESTIMATES_MAX: u64 = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Standing {
    /// The key has nothing to deliver or is paused. It keeps its credit, and earns no more.
    #[default]
    Idle,
    /// The key waits for its first delivery after it was idle.
    Arrived,
    Level,
    /// A limit, cooldown, throttle or ordering has held the key back, and it has not caught up.
    Behind,
}

/// A moving average of job times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Estimate {
    pub(super) us: u64,
    mean_us: u64,
    jobs: u8,
}

impl Estimate {
    pub(super) fn add(&mut self, us: u64) {
        self.jobs = AVERAGED_JOBS.min(self.jobs + 1);
        let jobs = u64::from(self.jobs);
        self.mean_us = self.mean_us.saturating_mul(jobs - 1).saturating_add(us) / jobs;
        // One short job must not let its key fill the buffers with long ones.
        self.us = self.mean_us.max(self.us / 2);
    }

    /// Uses twice `other` until the first job has ended. An estimate that is too high is refunded,
    /// but a worker that a long job occupies cannot be taken back.
    pub(super) fn default_to(&mut self, other: Self) {
        if self.jobs == 0 {
            self.us = other.us.saturating_mul(2).max(MS);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Account {
    /// The round from which `charged_us` counts.
    base: u64,
    charged_us: u64,
    /// The charge that fills one round, in proportion to the key's weight.
    round_us: u64,
    pub(super) estimate: Estimate,
    /// With time fairness: the deliveries that are not charged yet, and those of them that run.
    pub(super) open: u32,
    running: u32,
    /// The wrapping sum of the running jobs' start times.
    starts: u64,
    pub(super) standing: Standing,
    /// The level at which the key became idle while it was behind, or 0.
    pub(super) idle_level: u64,
    pub(super) tier: u8,
    /// With fairness by time or cost: the hash of the key and the tier.
    pub(super) hash: u64,
}

impl Account {
    /// The round of the key's next delivery. Between settlements it only grows.
    pub(super) fn round(&self, now: Millis) -> u64 {
        if self.open == 0 {
            return self.round_with(0);
        }
        let estimated = |jobs: u32| self.estimate.us.saturating_mul(jobs.into());
        let ages = self.ages_us(now);
        let remaining = ages.min(estimated(self.running).saturating_mul(REMAINING_ESTIMATES_MAX));
        let running = estimated(self.running).max(ages.saturating_add(remaining));
        self.round_with(running.saturating_add(estimated(self.open - self.running)))
    }

    /// Like [`Self::round`], without the time that jobs are still expected to take, and without
    /// what finished jobs have used beyond `level`.
    pub(super) fn elapsed_round(&self, now: Millis, level: u64) -> u64 {
        let ages = self.ages_us(now);
        self.round_with(ages)
            .min(level.saturating_add(self.rounds_of(ages)))
    }

    pub(super) fn rounds_of(&self, us: u64) -> u64 {
        us / self.round_us.max(1)
    }

    /// The rounds of an average job, unless none has ended.
    pub(super) fn turn(&self) -> Option<u64> {
        (self.estimate.jobs > 0).then(|| self.rounds_of(self.estimate.mean_us))
    }

    /// The time of an average job, unless none has ended.
    pub(super) fn job_ms(&self) -> Option<u64> {
        (self.estimate.jobs > 0).then(|| self.estimate.mean_us.div_ceil(MS))
    }

    /// Drops what finished jobs have used beyond `round`.
    pub(super) fn forgive_beyond(&mut self, round: u64) {
        if self.round_with(0) > round {
            self.base = round;
            self.charged_us = 0;
        }
    }

    /// Drops the credit from before `round`.
    pub(super) fn advance_to(&mut self, now: Millis, round: u64) {
        let missed = round.saturating_sub(self.round(now));
        if missed > 0 {
            self.base = self.round_with(0).saturating_add(missed);
            self.charged_us = 0;
        }
    }

    /// A new weight does not change the rounds that the key has used.
    pub(super) fn set_round_us(&mut self, round_us: u64) {
        if round_us != self.round_us {
            self.base = self.round_with(0);
            self.charged_us = (self.charged_us % self.round_us.max(1)).min(round_us - 1);
            self.round_us = round_us;
        }
    }

    pub(super) const fn charge(&mut self, us: u64) {
        self.charged_us = self.charged_us.saturating_add(us);
    }

    pub(super) const fn on_start(&mut self, at: Millis) {
        self.running += 1;
        self.starts = self.starts.wrapping_add(at.0);
    }

    pub(super) const fn on_stop(&mut self, started_at: Millis) {
        self.running -= 1;
        self.starts = self.starts.wrapping_sub(started_at.0);
    }

    fn ages_us(&self, now: Millis) -> u64 {
        let ms = (now.0.wrapping_mul(self.running.into())).wrapping_sub(self.starts);
        u64::try_from(ms.cast_signed()).map_or(0, |it| it.saturating_mul(MS))
    }

    fn round_with(&self, us: u64) -> u64 {
        (self.base).saturating_add(self.rounds_of(self.charged_us.saturating_add(us)))
    }
}
