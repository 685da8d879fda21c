//! The reader threads. Their jobs have random sizes and durations, run in any order, and return in
//! any order. The disk's injected faults make them fail.

use tanda_model::Millis;
use tanda_node::{FetchJob, FetchOutcome};

use super::{Pace, Process};
use crate::disk::SimDisk;
use crate::random::Random;

/// One job in this many takes this many times as long, so that much else happens meanwhile.
const STRAGGLER: u64 = 16;

#[derive(Default)]
pub(super) struct Readers {
    /// Each with its earliest end.
    jobs: Vec<(Millis, FetchJob<SimDisk>)>,
    outcomes: Vec<FetchOutcome>,
    calls: u64,
}

impl Readers {
    pub(super) const fn is_idle(&self) -> bool {
        self.jobs.is_empty() && self.outcomes.is_empty()
    }

    pub(super) fn next_end(&self) -> Option<Millis> {
        self.jobs.iter().map(|it| it.0).min()
    }

    pub(super) fn take(&mut self, process: &mut Process, now: Millis, pace: Pace) -> bool {
        let (mut random, before) = (self.random(now), self.jobs.len());
        while let Some(job) = process.take_fetch(1 << random.below(7)) {
            let factor = if random.one_in(STRAGGLER) {
                STRAGGLER
            } else {
                1
            };
            let read_ms = random.between(0, 2 * pace.read_ms * factor);
            let until = now.after_ms(read_ms.min(pace.read_ms_max.unwrap_or(u64::MAX)));
            self.jobs
                .insert(random.index(self.jobs.len() + 1), (until, job));
        }
        self.jobs.len() > before
    }

    /// Runs some of the jobs that are due, and returns about how many reads they made.
    pub(super) fn run(&mut self, now: Millis) -> u64 {
        let most = 1 + self.random(now).index(2 * self.jobs.len());
        let mut reads = 0;
        for (_, job) in self.jobs.extract_if(.., |it| it.0 <= now).take(most) {
            reads += job.cost() as u64;
            self.outcomes.push(job.run());
        }
        reads
    }

    pub(super) fn finish(&mut self, process: &mut Process, now: Millis) -> bool {
        let (mut random, count) = (self.random(now), self.outcomes.len());
        for _ in 0..count.min(1 + random.index(2 * count)) {
            let outcome = self.outcomes.swap_remove(random.index(self.outcomes.len()));
            process.on_fetched(now, outcome);
        }
        count > 0
    }

    pub(super) fn hurry(&mut self) {
        self.jobs.iter_mut().for_each(|it| it.0 = Millis(0));
    }

    /// The time and the number of calls both follow from the run's seed.
    fn random(&mut self, now: Millis) -> Random {
        self.calls += 1;
        Random::stream(now.0 ^ self.calls << 32, "reads")
    }
}
