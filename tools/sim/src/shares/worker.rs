//! A worker starts its jobs in the order of delivery, and settles them after they have finished.

use std::collections::VecDeque;

use tanda_model::{MessageId, Millis, SettleQueue};

use super::backlog::Job;
use super::scenario::WorkerSpec;

#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub(super) job: Job,
    pub(super) id: MessageId,
    pub(super) queue: SettleQueue,
    pub(super) attempt: u64,
    pub(super) received_at: Millis,
    pub(super) job_ms: u64,
    pub(super) fails: bool,
    pub(super) retry_ms: u64,
}

pub(super) struct Worker {
    spec: WorkerSpec,
    /// When each thread will have finished the jobs that the worker has received.
    threads: Vec<Millis>,
    /// The unsettled deliveries in their order, each with the end of its job.
    held: VecDeque<(Millis, Delivery)>,
}

impl Worker {
    pub(super) fn new(spec: WorkerSpec) -> Self {
        Self {
            spec,
            threads: (0..spec.concurrency).map(|_| Millis(0)).collect(),
            held: VecDeque::new(),
        }
    }

    /// Returns when the job will end.
    pub(super) fn on_delivery(&mut self, delivery: Delivery) -> Millis {
        let Some(thread) = self.threads.iter_mut().min() else {
            return Millis::NEVER;
        };
        *thread = delivery.received_at.max(*thread).after_ms(delivery.job_ms);
        self.held.push_back((*thread, delivery));
        *thread
    }

    /// Returns the deliveries to settle.
    pub(super) fn on_job_end(&mut self, now: Millis) -> Vec<Delivery> {
        let Some(batch) = self.spec.ack_batch else {
            let position = self.held.iter().position(|it| it.0 <= now);
            return Vec::from_iter(position.and_then(|it| self.held.remove(it)).map(|it| it.1));
        };
        let finished = self.held.iter().take_while(|it| it.0 <= now).count();
        if (finished as u64) < batch && finished < self.held.len() {
            return Vec::new();
        }
        self.held.drain(..finished).map(|it| it.1).collect()
    }
}
