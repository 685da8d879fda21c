//! The jobs, batches and leases of the batch workload.

use std::collections::BTreeMap;

use tanda_model::Millis;
use tanda_model::manage::job_batches::JobBatchRef;

use crate::costs::throttle::Throttle;
use crate::job_batches::{Model, SOURCE};

/// Both queues declare the throttle, and only the first has batches.
pub(crate) const QUEUES: [&str; 2] = [SOURCE, "metered"];

pub(crate) struct BatchHistory {
    pub(crate) throttle: Throttle,
    /// The client repeats each request until it succeeds, so the model knows every job and state.
    pub(crate) model: Model,
    /// By name. No name is used twice, because a lost request may still take effect.
    pub(crate) batches: BTreeMap<String, Batch>,
    /// By tag.
    pub(crate) jobs: BTreeMap<u64, Job>,
    /// The start and the tag of each lease.
    pub(crate) leases: Vec<(Millis, u64)>,
}

#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// A publish got no reply from a cluster. It could start a new batch after a cancellation.
    pub(crate) has_lost_publish: bool,
    /// When the close was confirmed.
    pub(crate) closed_at: Option<Millis>,
    /// When the cancellation was confirmed.
    pub(crate) cancelled_at: Option<Millis>,
}

#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) batch: JobBatchRef,
    pub(crate) cost: u64,
    /// An acknowledgement was sent.
    pub(crate) is_acked: bool,
    /// An acknowledgement or a rejection was sent.
    pub(crate) is_settled: bool,
}

impl BatchHistory {
    pub(crate) fn batch_of(&self, job: &Job) -> Option<&Batch> {
        self.batches.get(&job.batch.name)
    }

    pub(crate) fn is_cancelled(&self, job: &Job) -> bool {
        self.batch_of(job)
            .is_some_and(|it| it.cancelled_at.is_some())
    }

    /// The jobs that the client has neither settled nor cancelled.
    pub(crate) fn backlog(&self) -> impl Iterator<Item = &Job> {
        let jobs = self.jobs.values();
        jobs.filter(|it| !it.is_settled && !self.is_cancelled(it))
    }

    /// The start and the job of each lease.
    pub(crate) fn leased(&self) -> impl Iterator<Item = (Millis, &Job)> {
        let leases = self.leases.iter();
        leases.filter_map(|(start, tag)| Some((*start, self.jobs.get(tag)?)))
    }
}
