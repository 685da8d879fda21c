//! The threads that read contents and pages for the shard (ADR 31).
//!
//! Threads start on demand. The one that finished last gets the next job, so that a light load
//! stays on one thread.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::{Arc, mpsc::Receiver},
    time::{Duration, Instant},
};

use tanda_node::{FetchJob, FetchOutcome, Store};
use tanda_wal::Disk;

use super::{
    ShardInbox,
    sync::{Finished, Worker, spawn},
};

/// A job should take about this long. Reads from the page cache then share a handover, and reads
/// from a slow disk run in parallel.
const JOB_TIME: Duration = Duration::from_micros(500);
/// Bounds the duration of a job when the reads suddenly become slow.
const JOB_READS_MAX: usize = 128;
/// The latest job has a weight of 1/N in the average.
const SMOOTHING: u32 = 8;
/// A thread ends after this time without a job.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// The node limits the running jobs, and so the threads. They exit when this is dropped.
pub(super) struct Readers<D: Disk> {
    inbox: Arc<ShardInbox<D>>,
    /// Each with the end of its last job, oldest first.
    idle: VecDeque<(Worker<Task<D>>, Instant)>,
    /// By the number of their task.
    busy: BTreeMap<u64, Worker<Task<D>>>,
    started: u64,
    /// The moving average of the duration of one read.
    read_time: Duration,
}

struct Task<D: Disk> {
    number: u64,
    job: FetchJob<D>,
}

/// A finished task.
pub(crate) struct Completion {
    number: u64,
    outcome: FetchOutcome,
    read_time: Duration,
}

impl<D: Disk> Readers<D> {
    pub(super) fn new(inbox: Arc<ShardInbox<D>>) -> Self {
        Self {
            inbox,
            idle: VecDeque::new(),
            busy: BTreeMap::new(),
            started: 0,
            read_time: JOB_TIME / 32,
        }
    }

    /// Starts the store's jobs. Their completions arrive through the inbox.
    pub(super) fn begin(&mut self, store: &mut Store<D>) {
        while let Some(job) = store.take_fetch(self.reads_per_job()) {
            self.started += 1;
            let number = self.started;
            let (task, idle) = (Task { number, job }, self.idle.pop_back());
            match idle.map_or_else(|| self.spawn(), |(worker, _)| Ok(worker)) {
                Ok(worker) => self.busy.entry(number).or_insert(worker).begin(task),
                // At the limit of threads, a late delivery is better than none.
                Err(_) => self.inbox.finished(task.run()),
            }
        }
    }

    pub(super) fn finish(&mut self, completion: Completion) -> FetchOutcome {
        self.read_time = (self.read_time * (SMOOTHING - 1) + completion.read_time) / SMOOTHING;
        let worker = self.busy.remove(&completion.number);
        self.idle.extend(worker.map(|it| (it, Instant::now())));
        completion.outcome
    }

    pub(super) fn stop_idle(&mut self, now: Instant) {
        while self.idle.pop_front_if(|it| it.1 + IDLE_MAX < now).is_some() {}
    }

    pub(super) fn is_idle(&self) -> bool {
        self.busy.is_empty()
    }

    fn reads_per_job(&self) -> usize {
        let reads = JOB_TIME.subsec_nanos() / self.read_time.min(JOB_TIME).subsec_nanos().max(1);
        (reads as usize).min(JOB_READS_MAX)
    }

    fn spawn(&self) -> io::Result<Worker<Task<D>>> {
        let inbox = Arc::clone(&self.inbox);
        let (worker, _thread) = spawn("reader", move |tasks: Receiver<Task<D>>| {
            tasks.iter().for_each(|task| inbox.finished(task.run()));
        })?;
        Ok(worker)
    }
}

impl<D: Disk> Task<D> {
    fn run(self) -> Finished<D> {
        let (cost, began) = (self.job.cost(), Instant::now());
        let outcome = self.job.run();
        Finished::Fetch(Completion {
            number: self.number,
            outcome,
            read_time: began.elapsed() / u32::try_from(cost).unwrap_or(u32::MAX),
        })
    }
}
