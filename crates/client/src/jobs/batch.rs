//! Batches of named jobs.

use futures_util::future::join_all;

use super::broker::Broker;
use super::fake::Recorder;
use super::job::current_tenant;
use super::message::BATCH_HEADER;
use super::{JobError, JobMessage, Jobs, NewJob};
use crate::management::{CloseJobBatchOptions, FinalJob, JobBatchId};

/// Jobs of one queue and tenant that the broker counts together, from
/// [`Definition::batch`](super::Definition::batch).
/// [`Management::job_batch`](crate::management::Management::job_batch) shows their progress.
#[derive(Debug, Clone)]
#[must_use = "pass the batch to Jobs::send_batch"]
pub struct Batch {
    queue: &'static str,
    is_unique: bool,
    name: String,
    tenant: Option<String>,
    jobs: Vec<NewJob>,
    final_job: Option<NewJob>,
}

pub(super) struct EncodedBatch {
    id: JobBatchId,
    is_unique: bool,
    /// Has the batch header, so that an empty batch also checks the queue's settings.
    template: JobMessage,
    messages: Vec<JobMessage>,
    final_job: Option<JobMessage>,
}

impl Batch {
    pub(super) const fn new(queue: &'static str, is_unique: bool, name: String) -> Self {
        Self {
            queue,
            is_unique,
            name,
            tenant: None,
            jobs: Vec::new(),
            final_job: None,
        }
    }

    /// Sets the tenant of all jobs, as [`NewJob::tenant`] does.
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Adds jobs of any definitions of the batch's queue.
    pub fn jobs(mut self, jobs: impl IntoIterator<Item = NewJob>) -> Self {
        self.jobs.extend(jobs);
        self
    }

    /// Sets the job that the broker stores once all others have ended. It may be in another queue,
    /// and can have no delay or idempotency key. No middleware wraps its send.
    pub fn then(mut self, job: NewJob) -> Self {
        self.final_job = Some(job);
        self
    }

    pub(super) fn encode(self) -> Result<EncodedBatch, JobError> {
        let tenant = self.tenant.unwrap_or_else(current_tenant);
        let with_tenant = |mut job: NewJob| {
            let own = job.tenant.get_or_insert_with(|| tenant.clone());
            require_same("tenant", own, &tenant).map(|()| job)
        };
        let messages = self.jobs.into_iter().map(|job| {
            let message = with_tenant(job)?
                .header(BATCH_HEADER, &self.name)
                .message()?;
            require_same("queue", &message.queue, self.queue).map(|()| message)
        });
        let final_job = |job| with_tenant(job)?.deferred_message("final job");
        Ok(EncodedBatch {
            messages: messages.collect::<Result<_, _>>()?,
            final_job: self.final_job.map(final_job).transpose()?,
            id: JobBatchId::new(self.queue, &self.name).fairness_key(&tenant),
            is_unique: self.is_unique,
            template: JobMessage {
                queue: self.queue.to_owned(),
                headers: [(BATCH_HEADER.to_owned(), self.name)].into(),
                ..JobMessage::default()
            },
        })
    }
}

impl EncodedBatch {
    pub(super) async fn send(self, jobs: &Jobs, broker: &Broker) -> Result<(), JobError> {
        // Every definition must be known before the first queue is created.
        let is_unique = self.is_unique || self.messages.iter().any(JobMessage::is_unique);
        let queue = broker.queues.get(&self.template.queue, is_unique);
        let mut options = CloseJobBatchOptions::default();
        if let Some(message) = &self.final_job {
            options = options.then(final_job(broker, message).await?);
        }
        if self.messages.is_empty() {
            options = options.allow_empty();
        }
        let settings = queue.create_if_missing(|| queue.current_settings()).await?;
        settings.check(&self.template)?;
        self.messages.iter().try_for_each(|it| settings.check(it))?;

        let stored = send_all(jobs, self.messages).await?;
        let (id, options) = (&self.id, &options);
        let close = broker.hosts.call(|host| async move {
            if stored > 0 {
                host.job_batch(id).await?.require_complete(stored)?;
            }
            host.close_job_batch(id, options.clone()).await
        });
        close.await.map(drop)
    }

    pub(super) async fn record(self, jobs: &Jobs, recorder: &Recorder) -> Result<(), JobError> {
        send_all(jobs, self.messages).await?;
        if let Some(message) = self.final_job {
            recorder.record(message);
        }
        Ok(())
    }
}

/// Creates the job's queue if it is missing, because the broker refuses to close the batch then.
async fn final_job(broker: &Broker, message: &JobMessage) -> Result<FinalJob, JobError> {
    let queue = broker.queues.get(&message.queue, message.is_unique());
    let settings = queue.create_if_missing(|| queue.current_settings()).await?;
    let job = FinalJob::to(&message.queue).payload(&message.payload);
    let headers = settings.headers(message)?.into_iter();
    Ok(headers.fold(job, |job, (name, value)| job.header(name, value)))
}

/// Returns the number of jobs that are not duplicates. It waits for all, because a job in transit
/// would start a new batch after the caller's cancellation.
async fn send_all(jobs: &Jobs, messages: Vec<JobMessage>) -> Result<u64, JobError> {
    let results = join_all(messages.into_iter().map(|it| jobs.send_message(it))).await;
    let stored = results.into_iter().map(|it| Ok(u64::from(!it?.duplicate)));
    stored.sum()
}

fn require_same(what: &str, found: &str, wanted: &str) -> Result<(), JobError> {
    if found == wanted {
        return Ok(());
    }
    Err(JobError::Invalid(format!(
        "a job's {what} is {found:?}; it must match the batch's {wanted:?}"
    )))
}
