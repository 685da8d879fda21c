//! Infers the concurrency of a consumer whose jobs all have one length.
//!
//! Such jobs never overtake each other, but they end at uneven intervals. If they counted as
//! running one at a time, a tenant would pay for the interval in which its job happens to end.

use tanda_model::Millis;

use super::concurrency::{Operation, SAMPLE_JOBS, SAMPLE_PAUSE_MS};
use super::ends::{ACCOUNTS_KEPT, Ends};

/// Smaller differences can come from the clock's resolution.
const UNEVEN_MS_MIN: u64 = 3;
/// A job of another length cancels this many that have confirmed a guess.
const MISS_JOBS: usize = 4;

#[derive(Debug, Default)]
pub(super) struct EqualJobs {
    guess: Option<Guess>,
    /// Jobs with their ends.
    sample: Vec<(Operation, Millis)>,
    sample_from: Millis,
    /// The most jobs of the sample that one request has settled.
    request_jobs: usize,
}

/// A sample can fit by chance, and would then overcharge its tenants many times. A guess therefore
/// counts only after it has predicted further jobs.
#[derive(Debug)]
struct Guess {
    concurrency: usize,
    job_ms: u64,
    tolerance_ms: u64,
    score: usize,
    is_confirmed: bool,
    /// The repeating turns of several tenants could keep a wrong assumption alive.
    only_account: Option<u32>,
}

impl EqualJobs {
    pub(super) fn concurrency(&self) -> usize {
        (self.guess.as_ref().filter(|it| it.is_confirmed)).map_or(1, |it| it.concurrency)
    }

    /// Keeps the concurrency that overtaking jobs have shown, while only one tenant's equal jobs
    /// follow. No search could find it in those.
    pub(super) fn assume(&mut self, concurrency: usize, job_ms: u64, account: u32) {
        self.guess = Some(Guess {
            concurrency,
            job_ms,
            tolerance_ms: 1 + job_ms / 16 / concurrency as u64,
            score: SAMPLE_JOBS,
            is_confirmed: true,
            only_account: Some(account),
        });
    }

    /// Call when the `nth` job of a request has finished, while no job overtakes another.
    pub(super) fn on_finish(
        &mut self,
        (job, now): (Operation, Millis),
        nth: usize,
        open_max: usize,
        ends: &Ends,
    ) {
        self.guess.take_if(|it| {
            it.only_account.is_some_and(|only| only != job.account)
                || !it.survives(ends.job_ms(it.concurrency, &job, now))
        });
        if self.guess.is_some() || now < self.sample_from {
            return;
        }
        self.sample.push((job, now));
        self.request_jobs = self.request_jobs.max(nth);
        if self.sample.len() >= SAMPLE_JOBS {
            self.guess = self.search(open_max, ends);
            (self.sample, self.request_jobs) = (Vec::new(), 0);
            self.sample_from = now.after_ms(SAMPLE_PAUSE_MS);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.sample)
    }

    fn search(&self, open_max: usize, ends: &Ends) -> Option<Guess> {
        let times = |concurrency| {
            (self.sample.iter()).map(move |(job, end)| ends.job_ms(concurrency, job, *end))
        };
        let uneven_ms = times(1).max()? - times(1).min()?;
        if uneven_ms < UNEVEN_MS_MIN {
            return None;
        }
        let tolerance_ms = 1 + uneven_ms / 16;
        let (concurrency, job_ms) = (2..=open_max.min(ACCOUNTS_KEPT)).find_map(|it| {
            let first_ms = times(it).next()?;
            (times(it).all(|ms| ms.abs_diff(first_ms) <= tolerance_ms)).then_some((it, first_ms))
        })?;
        // A consumer with one job at a time looks the same if it acknowledges jobs together, or if
        // the tenants' turns repeat. In the second case no tenant gets the interval of another.
        let intervals = || self.sample.iter().map(|it| it.0).zip(times(1));
        let takes_interval = |(job, ms): (Operation, u64)| {
            (ends.account_before(concurrency, &job)).is_some_and(|it| it != job.account)
                && intervals()
                    .any(|it| it.0.account == job.account && 2 * it.1.abs_diff(ms) > uneven_ms)
        };
        (concurrency > self.request_jobs && intervals().any(takes_interval)).then_some(Guess {
            concurrency,
            job_ms,
            tolerance_ms,
            score: 0,
            is_confirmed: false,
            only_account: None,
        })
    }
}

impl Guess {
    fn survives(&mut self, job_ms: u64) -> bool {
        let needed = SAMPLE_JOBS.max(3 * self.concurrency);
        if job_ms.abs_diff(self.job_ms) <= self.tolerance_ms {
            self.score = (self.score + 1).min(MISS_JOBS * needed);
            self.is_confirmed |= self.score >= needed;
            return true;
        }
        self.score = self.score.saturating_sub(MISS_JOBS);
        self.is_confirmed && self.score > 0
    }
}
