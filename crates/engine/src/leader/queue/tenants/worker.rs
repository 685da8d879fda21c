//! The open deliveries of a worker that starts its jobs in order, and which of them run.

use std::collections::VecDeque;

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::Millis;

use super::ack_pattern::AckPattern;
use super::concurrency::{Concurrency, Operation};

#[derive(Debug, Default)]
pub(super) struct Worker {
    pub(super) open: VecDeque<Operation>,
    /// The start times of the first jobs, which count as running.
    starts: VecDeque<Millis>,
    deliveries: usize,
    /// The last extension of a lease, which shows that the worker was still running.
    pub(super) extended_at: Millis,
    pub(super) concurrency: Concurrency,
    pub(super) acks: AckPattern,
}

/// How a lease has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    /// The consumer has reported the job's result.
    Finished,
    /// The job may never have started.
    Returned,
    /// The lease has expired after its connection had closed, so the job may have ended long ago.
    Abandoned,
}

pub(super) struct RemovedJob {
    pub(super) job: Operation,
    /// The time that [`Worker::start_next`] has returned for the job.
    pub(super) assumed_start: Option<Millis>,
    /// Also uses what the job's end has revealed.
    pub(super) start: Option<Millis>,
}

impl Worker {
    /// Returns the job's number.
    #[inline]
    pub(super) fn push(&mut self, job: Operation) -> usize {
        let number = self.deliveries;
        self.deliveries += 1;
        self.open.push_back(Operation { number, ..job });
        number
    }

    /// Counts one more job as running if the worker has room, and returns its account and start.
    #[inline]
    pub(super) fn start_next(&mut self) -> Option<(u32, Millis)> {
        if self.starts.len() >= self.concurrency.jobs() {
            return None;
        }
        let job = self.open.get(self.starts.len())?;
        let at = self.concurrency.start_of(job).unwrap_or(job.earliest_start);
        self.starts.push_back(at);
        Some((job.account, at))
    }

    /// The position of an open job.
    #[inline]
    pub(super) fn position_of(&self, number: usize) -> usize {
        // The numbers have no gaps unless a job has overtaken another.
        let guess = number - self.open.front().map_or(0, |it| it.number);
        match self.open.get(guess) {
            Some(it) if it.number == number => guess,
            Some(_) | None => self.open.partition_point(|it| it.number < number),
        }
    }

    pub(crate) fn running_since(&self, number: usize) -> Option<Millis> {
        let position = self.position_of(number);
        let start = *self.starts.get(position)?;
        Some(start.max(self.open.get(position)?.earliest_start))
    }

    /// `open` counts the deliveries before the request that ends the job.
    #[inline]
    pub(super) fn remove(
        &mut self,
        now: Millis,
        position: usize,
        end: End,
        open: usize,
    ) -> Option<RemovedJob> {
        let (job, assumed_start) = match position {
            0 => (self.open.pop_front()?, self.starts.pop_front()),
            _ => (self.open.remove(position)?, self.starts.remove(position)),
        };
        if end == End::Finished {
            let nth = open.saturating_sub(self.open.len());
            self.concurrency.on_finish(now, job, position, open, nth);
        }
        let start = self.concurrency.start_of(&job).or(assumed_start);
        self.concurrency.on_end(now, job.account);
        self.open.shrink_if_sparse();
        self.starts.shrink_if_sparse();
        Some(RemovedJob {
            job,
            assumed_start,
            start: start.map(|it| it.max(job.earliest_start)),
        })
    }
}
