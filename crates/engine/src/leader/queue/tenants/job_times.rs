//! Measures the worker time of each delivery, without its wait in the consumer's buffer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ahash::RandomState;
use tanda_base::collections::IncrementalMap;
use tanda_model::Millis;

use super::account::MS;
use super::accounts::Accounts;
use super::concurrency::{Concurrency, Job};
use super::streak::Streak;
use crate::state::queue::entries::Slot;

/// The deliveries that are measured for one consumer, which bounds the work of a settlement.
const OPEN_MAX: usize = 8_192;
/// Consumers without a delivery whose concurrency is remembered.
const IDLE_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct JobTimes {
    workers: BTreeMap<u64, Box<Worker>>,
    idle: BTreeSet<u64>,
    /// The consumer of each open delivery, and the number of its job.
    open: IncrementalMap<Slot, (u64, usize)>,
    ended: Vec<Ended>,
    /// The memory of all [`Concurrency`] values.
    history_bytes: usize,
    pub(super) streak: Streak,
}

/// How a lease has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    /// The consumer has reported the job's result.
    Finished,
    /// The job may never have started.
    Returned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ended {
    consumer: u64,
    number: usize,
    end: End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct JobTime {
    pub(super) job: Job,
    pub(super) us: u64,
    pub(super) end: End,
}

impl JobTimes {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            workers: BTreeMap::new(),
            idle: BTreeSet::new(),
            open: IncrementalMap::new(hasher),
            ended: Vec::new(),
            history_bytes: 0,
            streak: Streak::default(),
        }
    }

    /// Numbers the job, and begins to measure it. Returns false if the consumer has too many.
    pub(super) fn on_delivery(
        &mut self,
        consumer: u64,
        slot: Slot,
        job: Job,
        accounts: &mut Accounts,
    ) -> bool {
        let worker = self.workers.entry(consumer).or_default();
        match worker.open.len() {
            0 => _ = self.idle.remove(&consumer),
            OPEN_MAX.. => return false,
            _ => {}
        }
        let number = worker.deliveries;
        worker.deliveries += 1;
        worker.open.push_back(Job { number, ..job });
        accounts.at_mut(job.account).open += 1;
        worker.start_jobs(accounts);
        self.open.insert(slot, (consumer, number));
        true
    }

    pub(super) fn on_lease_end(&mut self, slot: Slot, end: End) {
        if let Some((consumer, number)) = self.open.remove(&slot) {
            self.ended.push(Ended {
                consumer,
                number,
                end,
            });
        }
    }

    pub(super) const fn has_ended(&self) -> bool {
        !self.ended.is_empty()
    }

    /// The times of the leases that have ended. Their accounts still count them as open.
    pub(super) fn take_ended(&mut self, now: Millis, accounts: &mut Accounts) -> Vec<JobTime> {
        let mut ended = core::mem::take(&mut self.ended);
        let mut times = Vec::with_capacity(ended.len());
        // The order within one request says nothing about the order in which the jobs finished.
        ended.sort_unstable();
        for batch in ended.chunk_by(|a, b| a.consumer == b.consumer) {
            let consumer = batch.first().map_or(0, |it| it.consumer);
            let Some(worker) = self.workers.get_mut(&consumer) else {
                continue;
            };
            self.history_bytes -= worker.concurrency.memory_bytes();
            self.streak = worker.end_jobs(now, batch, accounts, &mut times);
            self.history_bytes += worker.concurrency.memory_bytes();
            if worker.open.is_empty() {
                worker.open.shrink_to(4);
                worker.starts.shrink_to(4);
                self.on_idle(consumer);
            }
        }
        ended.clear();
        ended.shrink_to(16);
        self.ended = ended;
        times
    }

    pub(super) const fn len(&self) -> usize {
        self.open.len() + self.ended.len()
    }

    pub(super) fn running_since(&self, slot: Slot) -> Option<Millis> {
        let (consumer, number) = self.open.get(&slot)?;
        let worker = self.workers.get(consumer)?;
        let is_next = |it: &Job| it.number == *number;
        let position = match worker.open.front().is_some_and(is_next) {
            true => 0,
            false => worker.open.partition_point(|it| it.number < *number),
        };
        worker.starts.get(position).copied()
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.open.iter().map(|it| *it.0)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.workers.len() * size_of::<Worker>()
            + self.open.len() * size_of::<(Job, Millis, Ended)>()
            + self.history_bytes
    }

    fn on_idle(&mut self, consumer: u64) {
        self.idle.insert(consumer);
        if self.idle.len() > IDLE_MAX
            && let Some(oldest) = self.idle.pop_first()
            && let Some(worker) = self.workers.remove(&oldest)
        {
            self.history_bytes -= worker.concurrency.memory_bytes();
        }
    }
}

/// The open deliveries of one consumer.
#[derive(Debug, Default)]
struct Worker {
    open: VecDeque<Job>,
    /// The start times of the first jobs, which count as running.
    starts: VecDeque<Millis>,
    deliveries: usize,
    concurrency: Concurrency,
}

impl Worker {
    fn start_jobs(&mut self, accounts: &mut Accounts) {
        while self.starts.len() < self.concurrency.jobs()
            && let Some(job) = self.open.get(self.starts.len())
        {
            let at = self.concurrency.start_of(job).unwrap_or(job.delivered_at);
            accounts.at_mut(job.account).on_start(at);
            self.starts.push_back(at);
        }
    }

    fn end_jobs(
        &mut self,
        now: Millis,
        batch: &[Ended],
        accounts: &mut Accounts,
        times: &mut Vec<JobTime>,
    ) -> Streak {
        let first = times.len();
        let open = self.open.len();
        let mut is_cumulative = false;
        for &Ended { number, end, .. } in batch {
            let position = match self.open.front() {
                Some(it) if it.number == number => 0,
                Some(_) | None => self.open.partition_point(|it| it.number < number),
            };
            let Some(job) = self.open.remove(position) else {
                continue;
            };
            let started_at = self.starts.remove(position);
            if let Some(at) = started_at {
                accounts.at_mut(job.account).on_stop(at);
            }
            if end == End::Finished {
                self.concurrency.on_finish(now, job, position, open);
            }
            let start = self.concurrency.start_of(&job).or(started_at);
            let us = start.map_or(0, |it| it.until(now).saturating_mul(MS));
            is_cumulative |= us == 0 && end == End::Finished;
            self.concurrency.on_end(now);
            times.push(JobTime { job, us, end });
        }
        self.start_jobs(accounts);
        if is_cumulative && let Some(times) = times.get_mut(first..) {
            divide_by_estimates(times, accounts);
            if self.concurrency.jobs() == 1 {
                let total_us = times.iter().map(|it| it.us).fold(0, u64::saturating_add);
                return Streak::after(times.len() as u64, total_us);
            }
        }
        Streak::default()
    }
}

/// Jobs that ran one after another and were acknowledged together reveal only their total time.
fn divide_by_estimates(times: &mut [JobTime], accounts: &Accounts) {
    let estimate = |it: &JobTime| u128::from(accounts.at(it.job.account).estimate.us);
    let total: u128 = times.iter().map(|it| u128::from(it.us)).sum();
    let estimated: u128 = times.iter().map(estimate).sum();
    for it in times {
        let us = total.saturating_mul(estimate(it)) / estimated.max(1);
        it.us = u64::try_from(us).unwrap_or(u64::MAX);
    }
}
