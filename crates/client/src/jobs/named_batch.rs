//! Shows and cancels one batch of named jobs.

use super::client::Backend;
use super::{JobError, Jobs};
use crate::Delivery;
use crate::management::{JobBatch, JobBatchId, Management};

/// The result of [`Jobs::batch`].
#[derive(Debug, Clone)]
#[must_use]
pub struct NamedBatch {
    pub(super) jobs: Jobs,
    pub(super) id: BatchId,
    pub(super) is_unique: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BatchId {
    pub(super) queue: String,
    pub(super) tenant: String,
    pub(super) name: String,
}

/// How the jobs of a batch have ended.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FinishedBatch {
    /// The batch's name.
    pub name: String,
    /// The jobs whose handlers have succeeded.
    pub completed: u64,
    /// The jobs that expired, or were dead-lettered or dropped.
    pub failed: u64,
    /// The jobs that were cancelled, removed, purged or replaced.
    pub removed: u64,
}

impl NamedBatch {
    /// Returns the state and the counts, or `None` before the first job and after the retention.
    ///
    /// # Errors
    /// Fails if the broker refuses the request.
    pub async fn counts(&self) -> Result<Option<JobBatch>, JobError> {
        let broker = match &self.jobs.0.backend {
            Backend::Broker(broker) => broker,
            Backend::Fake(recorder) => return Ok(recorder.read(|it| it.batch_counts(&self.id))),
        };
        let id = &self.job_batch_id();
        let read = |host: Management| async move { host.job_batch(id).await };
        match Box::pin(broker.hosts.read(read)).await {
            Err(error) if error.has_code("batch_not_found") || error.is_queue_not_found() => {
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Removes the batch's jobs and its final job, whether they wait, run, or are sent later. The
    /// name stays blocked for the queue's `batch-retention`. Returns `false` if the batch was
    /// already cancelled, or if it and its final job have ended.
    ///
    /// # Errors
    /// Fails without the grant to consume from the queues of the jobs and the final job.
    pub async fn cancel(&self) -> Result<bool, JobError> {
        let broker = match &self.jobs.0.backend {
            Backend::Broker(broker) => broker,
            Backend::Fake(recorder) => return Ok(recorder.change(|it| it.cancel_batch(&self.id))),
        };
        let id = &self.job_batch_id();
        let block = |host: Management| async move { host.block_job_batch(id).await };
        // A block must precede the first job, which would create the queue.
        let queue = broker.queues.get(&self.id.queue, self.is_unique);
        match Box::pin(queue.create_if_missing(|| broker.hosts.change(block))).await {
            Err(error) if error.has_code("batch_finished") => Ok(false),
            result => result.map(|it| it.changed),
        }
    }

    fn job_batch_id(&self) -> JobBatchId {
        JobBatchId::new(&self.id.queue, &self.id.name).fairness_key(&self.id.tenant)
    }
}

impl FinishedBatch {
    pub(super) fn of(delivery: &Delivery) -> Option<Self> {
        let count = |name| delivery.header(name)?.parse().ok();
        Some(Self {
            completed: count("x-batch-completed")?,
            failed: count("x-batch-failed")?,
            removed: count("x-batch-removed")?,
            name: delivery.header("x-batch")?.to_owned(),
        })
    }
}
