//! Infers how many jobs a consumer runs at once, and thus when each job started.
//!
//! If a consumer settles the third of its open deliveries, it runs at least 3. Jobs of similar
//! lengths overtake too few others to reveal all. However, a wrong number adds unrelated intervals
//! to the job times, so the best candidate is the one with which each key's times vary least.

use tanda_model::Millis;

use super::ends::Ends;
use super::equal_jobs::EqualJobs;

/// The concurrency of a consumer that starts every delivery at once.
const UNBUFFERED: usize = usize::MAX;
const CANDIDATES: [usize; 40] = [
    2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 20, 22, 24, 26, 28, 30, 32, 36, 40,
    44, 50, 56, 64, 72, 80, 90, 100, 128, 160, 200, 256, 512, UNBUFFERED,
];
/// The jobs of one comparison of the candidates.
pub(super) const SAMPLE_JOBS: usize = 48;
/// Limits the CPU time that a fast consumer's comparisons take.
pub(super) const SAMPLE_PAUSE_MS: u64 = 250;
/// The first comparisons need no pause, so that a wrong guess is corrected soon.
const UNPAUSED_JOBS: f64 = 500.0;
/// The part of a candidate's penalty that remains after the next comparison.
const PENALTY_DECAY: f64 = 0.95;
/// A smaller difference of penalties can be chance.
const PENALTY_MARGIN: f64 = 8.0;
/// With a large buffer, a wrong choice costs much more, so each compared job adds this margin.
const JOB_MARGIN: f64 = 0.1;
/// Jobs of different keys are weak evidence, because their estimates have errors too.
const MIXED_WEIGHT: f64 = 0.5;
/// The greatest position is kept for at least this many jobs.
const WINDOW_JOBS_MIN: usize = 128;

/// A delivery to one consumer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Operation {
    /// Counts the consumer's deliveries from 0.
    pub(super) number: usize,
    pub(super) delivered_at: Millis,
    /// The time of the delivery, or the end of the job's wait behind other queues.
    pub(super) earliest_start: Millis,
    pub(super) account: u32,
    /// The estimate of its key at delivery.
    pub(super) expected_ms: u32,
    /// The level of its tier, if this is the first delivery after its key was idle.
    pub(super) arrival_level: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Concurrency {
    /// The jobs that run beside the oldest one.
    others: usize,
    /// The most deliveries that a job has overtaken, in this window and in the previous one.
    overtaken: (usize, usize),
    window_jobs: usize,
    open_max: usize,
    ends: Ends,
    equal_jobs: EqualJobs,
    /// Jobs with their ends.
    sample: Vec<(Operation, Millis)>,
    sample_from: Millis,
    /// How much worse than the best each candidate has explained the samples.
    penalties: Vec<f64>,
    /// The jobs on which the penalties rest, with the same decay.
    compared_jobs: f64,
}

impl Concurrency {
    pub(super) const fn jobs(&self) -> usize {
        self.others + 1
    }

    /// `None` if the job waits in the consumer's buffer, or started too long ago.
    pub(super) fn start_of(&self, job: &Operation) -> Option<Millis> {
        self.ends.start_of(self.jobs(), job)
    }

    /// Call when a job has finished before `overtaken` earlier ones, of `open` deliveries in all.
    /// It is the `nth` job of its request.
    pub(super) fn on_finish(
        &mut self,
        now: Millis,
        job: Operation,
        overtaken: usize,
        open: usize,
        nth: usize,
    ) {
        let before = (self.lower_bound(), self.open_max);
        self.window_jobs += 1;
        if self.window_jobs > WINDOW_JOBS_MIN + 16 * self.lower_bound() {
            self.overtaken = (0, self.overtaken.0);
            (self.window_jobs, self.open_max) = (0, 0);
        }
        self.overtaken.0 = self.overtaken.0.max(overtaken);
        self.open_max = self.open_max.max(open);
        if self.lower_bound() == 1 {
            if before.0 > 1 {
                let jobs = self.jobs().min(before.1);
                let job_ms = self.ends.job_ms(jobs, &job, now);
                self.equal_jobs.assume(jobs, job_ms, job.account);
            }
            self.equal_jobs
                .on_finish((job, now), nth, self.open_max, &self.ends);
            self.others = self.equal_jobs.concurrency() - 1;
            return;
        }
        if now >= self.sample_from {
            self.sample.push((job, now));
        }
        if self.sample.len() >= SAMPLE_JOBS {
            self.compare_candidates();
            if self.compared_jobs > UNPAUSED_JOBS {
                self.sample_from = now.after_ms(SAMPLE_PAUSE_MS);
            }
        } else if before == (self.lower_bound(), self.open_max) {
            return;
        }
        self.others = self.choose() - 1;
    }

    /// Call when a delivery has ended in any way.
    pub(super) fn on_end(&mut self, now: Millis, account: u32) {
        self.ends
            .push(now, account, 2 * (self.open_max + SAMPLE_JOBS));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.ends.memory_bytes()
            + self.equal_jobs.memory_bytes()
            + size_of_val(&*self.penalties)
            + size_of_val(&*self.sample)
    }

    fn lower_bound(&self) -> usize {
        self.overtaken.0.max(self.overtaken.1) + 1
    }

    /// Prefers the lower bound, or no buffer if that bound is over half of the prefetch.
    fn choose(&self) -> usize {
        let least = self.lower_bound();
        // Before the first comparison, the bound rests on few jobs and is probably too low.
        let preferred = if 2 * least + usize::from(self.penalties.is_empty()) > self.open_max {
            UNBUFFERED
        } else {
            least
        };
        let from = |least| {
            let all = CANDIDATES.into_iter().zip(self.penalties.iter().copied());
            all.filter(move |it| it.0 >= least)
        };
        let margin = match preferred {
            UNBUFFERED => PENALTY_MARGIN,
            _ => PENALTY_MARGIN + JOB_MARGIN * self.compared_jobs,
        };
        let best = from(least).min_by(|a, b| a.1.total_cmp(&b.1));
        match best.zip(from(preferred).next()) {
            Some((best, (_, penalty))) if best.1 + margin < penalty => best.0,
            Some(_) | None => preferred,
        }
    }

    fn compare_candidates(&mut self) {
        let mut sample = core::mem::take(&mut self.sample);
        // All candidates are compared on the same jobs.
        sample.retain(|it| it.0.number.saturating_sub(self.open_max) >= self.ends.forgotten);
        let least = self.lower_bound();
        // Jobs that arrive together and end in a row have similar ages, even if they have waited.
        // Without a buffer, such jobs would have overtaken many others.
        let spread_ms = |time: fn(&(Operation, Millis)) -> Millis| {
            let times = || sample.iter().map(time);
            (times().min().zip(times().max())).map_or(0, |(first, last)| first.until(last))
        };
        let most = match 2 * spread_ms(|it| it.0.earliest_start) < spread_ms(|it| it.1) {
            true => self.open_max.min(2 * least),
            false => self.open_max,
        };
        sample.sort_by_key(|it| it.0.account);
        let keys = || sample.chunk_by(|a, b| a.0.account == b.0.account);
        let singles: Vec<_> = keys()
            .filter(|it| it.len() < 4)
            .flatten()
            .copied()
            .collect();
        self.compared_jobs = self.compared_jobs * PENALTY_DECAY + float(sample.len() as u64);
        self.penalties.resize(CANDIDATES.len(), 0.0);
        self.penalties
            .iter_mut()
            .for_each(|it| *it *= PENALTY_DECAY);
        let sets = keys().map(|it| (it, false)).chain([(&*singles, true)]);
        for (jobs, is_mixed) in sets.filter(|it| it.0.len() >= 4) {
            let mut previous = (0, 0.0);
            let variances = CANDIDATES.map(|it| {
                let it = it.min(most).max(least);
                if it != previous.0 {
                    previous = (
                        it,
                        if is_mixed {
                            self.mixed_variance(it, jobs)
                        } else {
                            self.variance(it, jobs)
                        },
                    );
                }
                previous.1
            });
            let weight = if is_mixed { MIXED_WEIGHT } else { 1.0 };
            let best = variances.into_iter().fold(f64::MAX, f64::min);
            for (penalty, variance) in self.penalties.iter_mut().zip(variances) {
                // This approximates the logarithm of the likelihood ratio, and bounds an outlier.
                *penalty += weight * float(jobs.len() as u64 - 1) * 2.0 * (variance - best)
                    / (variance + best);
            }
        }
    }

    /// Like [`Self::variance`] for jobs of different keys. It uses the mean deviation from their
    /// estimates, so that one key with irregular jobs does not hide the others.
    fn mixed_variance(&self, concurrency: usize, jobs: &[(Operation, Millis)]) -> f64 {
        let errors = jobs
            .iter()
            .map(|(job, end)| self.job_ms(concurrency, job, *end) - f64::from(job.expected_ms));
        let mut errors: Vec<_> = errors.collect();
        let median = *errors
            .select_nth_unstable_by(jobs.len() / 2, f64::total_cmp)
            .1;
        let sum: f64 = errors.iter().map(|it| (it - median).abs()).sum();
        let deviation = sum / float(jobs.len() as u64);
        deviation * deviation + 0.25
    }

    fn job_ms(&self, concurrency: usize, job: &Operation, end: Millis) -> f64 {
        float(self.ends.job_ms(concurrency, job, end))
    }

    /// The variance of the jobs' times, plus that of the clock's resolution.
    fn variance(&self, concurrency: usize, jobs: &[(Operation, Millis)]) -> f64 {
        let mut sum = 0.0;
        let mut squares = 0.0;
        for (job, end) in jobs {
            let ms = self.job_ms(concurrency, job, *end);
            sum += ms;
            squares += ms * ms;
        }
        let count = float(jobs.len() as u64);
        ((squares - sum * sum / count) / count).max(0.0) + 0.25
    }
}

fn float(value: u64) -> f64 {
    u32::try_from(value).unwrap_or(u32::MAX).into()
}
