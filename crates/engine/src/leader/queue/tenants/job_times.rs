//! Measures the worker time of each delivery, without its wait in the consumer's buffer.

use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;
use tanda_base::collections::IncrementalMap;
use tanda_model::Millis;

use super::account::MS;
use super::accounts::Accounts;
use super::ack_pattern::Acks;
use super::concurrency::Operation;
use super::streak::Streak;
use super::worker::{End, Worker};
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
    /// The memory of the workers' histories.
    history_bytes: usize,
    pub(super) streak: Streak,
    pub(super) late_acks: Option<(u64, Acks, Millis)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ended {
    consumer: u64,
    number: usize,
    end: End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct JobTime {
    pub(super) job: Operation,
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
            late_acks: None,
        }
    }

    /// Numbers the job, and begins to measure it. Returns false if the consumer has too many.
    pub(super) fn on_delivery(
        &mut self,
        consumer: u64,
        slot: Slot,
        job: Operation,
        accounts: &mut Accounts,
    ) -> bool {
        let worker = self.workers.entry(consumer).or_default();
        match worker.open.len() {
            0 => _ = self.idle.remove(&consumer),
            OPEN_MAX.. => return false,
            _ => {}
        }
        let number = worker.push(job);
        accounts.at_mut(job.account).open += 1;
        start_jobs(worker, accounts);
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

    pub(super) fn on_extend(&mut self, slot: Slot, now: Millis) {
        if let Some(worker) = self
            .open
            .get(&slot)
            .and_then(|it| self.workers.get_mut(&it.0))
        {
            worker.extended_at = now;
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
        for of_consumer in ended.chunk_by(|a, b| a.consumer == b.consumer) {
            let consumer = of_consumer.first().map_or(0, |it| it.consumer);
            let Some(worker) = self.workers.get_mut(&consumer) else {
                continue;
            };
            self.history_bytes -= worker.concurrency.memory_bytes();
            let first = times.len();
            self.streak = end_jobs(worker, now, of_consumer, accounts, &mut times);
            let ended = times.get(first..).unwrap_or_default();
            let is_in_order =
                worker.concurrency.jobs() == 1 && ended.iter().all(|it| it.end == End::Finished);
            match worker.acks.add(now, ended, is_in_order) {
                Some(Acks::Timely) => _ = self.late_acks.take_if(|it| it.0 == consumer),
                Some(acks) => self.late_acks = Some((consumer, acks, now)),
                None => {}
            }
            self.history_bytes += worker.concurrency.memory_bytes();
            if worker.open.is_empty() {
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

    pub(crate) fn running_since(&self, slot: Slot) -> Option<Millis> {
        let (consumer, number) = self.open.get(&slot)?;
        self.workers.get(consumer)?.running_since(*number)
    }

    pub(super) fn job(&self, slot: Slot) -> Option<Operation> {
        let (consumer, number) = self.open.get(&slot)?;
        let worker = self.workers.get(consumer)?;
        worker.open.get(worker.position_of(*number)).copied()
    }

    pub(super) fn set_earliest_start(&mut self, slot: Slot, at: Millis) {
        if let Some((consumer, number)) = self.open.get(&slot)
            && let Some(worker) = self.workers.get_mut(consumer)
            && let Some(job) = worker.open.get_mut(worker.position_of(*number))
        {
            job.earliest_start = job.earliest_start.max(at);
        }
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.open.iter().map(|it| *it.0)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.workers.len() * size_of::<Worker>()
            + self.open.len() * size_of::<(Operation, Millis, Ended)>()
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

#[inline]
fn start_jobs(worker: &mut Worker, accounts: &mut Accounts) {
    while let Some((account, at)) = worker.start_next() {
        accounts.at_mut(account).on_start(at);
    }
}

fn end_jobs(
    worker: &mut Worker,
    now: Millis,
    of_consumer: &[Ended],
    accounts: &mut Accounts,
    times: &mut Vec<JobTime>,
) -> Streak {
    let first = times.len();
    let open = worker.open.len();
    let mut is_cumulative = false;
    for &Ended { number, end, .. } in of_consumer {
        let Some(removed) = worker.remove(now, worker.position_of(number), end, open) else {
            continue;
        };
        let job = removed.job;
        if let Some(at) = removed.assumed_start {
            accounts.at_mut(job.account).on_stop(at);
        }
        let us_until = |at| {
            removed
                .start
                .map_or(0, |it| it.until(at).saturating_mul(MS))
        };
        let mut us = us_until(now);
        if end == End::Abandoned {
            us = us.min(us_until(worker.extended_at).max(accounts.at(job.account).estimate.us));
        }
        is_cumulative |= us == 0 && end == End::Finished;
        times.push(JobTime { job, us, end });
    }
    start_jobs(worker, accounts);
    if is_cumulative && let Some(times) = times.get_mut(first..) {
        divide_by_estimates(now, times, accounts);
        if worker.concurrency.jobs() == 1 {
            let total_us = times.iter().map(|it| it.us).fold(0, u64::saturating_add);
            return Streak::after(times.len() as u64, total_us);
        }
    }
    Streak::default()
}

/// Jobs that ran one after another and were acknowledged together reveal only their total time.
fn divide_by_estimates(now: Millis, times: &mut [JobTime], accounts: &Accounts) {
    let estimate = |it: &JobTime| u128::from(accounts.at(it.job.account).estimate.us);
    let total: u128 = times.iter().map(|it| u128::from(it.us)).sum();
    let estimated: u128 = times.iter().map(estimate).sum();
    // The parts become the next estimates, so wrong ones would confirm themselves. Streaks correct
    // them only if an acknowledgement covers at most two keys.
    let is_unexplained = 2 * total.max(estimated) > 3 * total.min(estimated)
        && BTreeSet::from_iter(times.iter().map(|it| it.job.account)).len() > 2;
    let mut left_us = total;
    let mut parts = match is_unexplained {
        true => times.len() as u128,
        false => estimated,
    };
    // No job has run before its delivery, so the older jobs get what a newer one cannot have used.
    for it in times.iter_mut().rev() {
        let part = if is_unexplained { 1 } else { estimate(it) };
        let us = u64::try_from(left_us.saturating_mul(part) / parts.max(1)).unwrap_or(u64::MAX);
        it.us = us.min(it.job.delivered_at.until(now).saturating_mul(MS));
        left_us -= u128::from(it.us);
        parts -= part;
    }
}
