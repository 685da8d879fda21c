//! Batches of named jobs.

use std::mem::take;
use std::sync::{Arc, OnceLock};

use futures_util::future::join_all;

use super::broker::{Broker, outlast_outage};
use super::job::current_tenant;
use super::message::BATCH_HEADER;
use super::middleware::prepare;
use super::named_batch::BatchId;
use super::recorder::Recorder;
use super::settings::Settings;
use super::{JobError, JobMessage, Jobs, NewJob, NextSend};
use crate::management::{CloseJobBatchOptions, FinalJob, JobBatch, JobBatchId, Management};
use crate::{PermanentError, Receipt};

/// Limits the unconfirmed jobs, each of which takes kilobytes of memory.
const WINDOW_JOBS: usize = 1024;

/// Jobs of one queue and tenant that the broker counts together, from
/// [`Definition::batch`](super::Definition::batch).
/// [`Jobs::batch`] shows their progress.
#[derive(Debug, Clone)]
#[must_use = "pass the batch to Jobs::send_batch"]
pub struct Batch {
    queue: &'static str,
    is_unique: bool,
    name: String,
    tenant: Option<String>,
    jobs: Vec<NewJob>,
    final_job: Option<NewJob>,
    always: bool,
}

pub(super) struct EncodedBatch {
    name: String,
    /// The tenant before the middleware.
    tenant: String,
    /// The tenant that every job must have after the middleware. A final job that has its own
    /// sets it, or else the first job.
    common_tenant: OnceLock<String>,
    is_unique: bool,
    /// Has the batch header, so that an empty batch also checks the queue's settings.
    template: JobMessage,
    /// A message takes several times the memory of a job, so each step encodes the jobs anew.
    jobs: Vec<NewJob>,
    final_job: Option<JobMessage>,
    always: bool,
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
            always: false,
        }
    }

    /// Sets the tenant of all jobs, as [`NewJob::tenant`] does. If a middleware changes the jobs'
    /// tenant, the batch and its final job get that one.
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.tenant = Some(tenant.into());
        self
    }

    /// Adds jobs of any definitions of the batch's queue.
    pub fn jobs(mut self, jobs: impl IntoIterator<Item = NewJob>) -> Self {
        self.jobs.extend(jobs);
        self
    }

    /// Sets the job that the broker stores once all others have completed. It may be in another
    /// queue, and can have no delay or idempotency key.
    pub fn then(mut self, job: NewJob) -> Self {
        self.final_job = Some(job);
        self
    }

    /// Like [`then`](Self::then), but the job also runs if others have failed or were removed.
    pub fn then_always(mut self, job: NewJob) -> Self {
        self.always = true;
        self.then(job)
    }

    pub(super) fn encode(mut self) -> Result<EncodedBatch, JobError> {
        let tenant = self.tenant.unwrap_or_else(current_tenant);
        let named = self.final_job.as_ref().and_then(|it| it.tenant.clone());
        if let Some(named) = named.as_ref().filter(|_| self.jobs.is_empty()) {
            require_same("tenant", named, &tenant)?;
        }
        for job in &mut self.jobs {
            let own = job.tenant.get_or_insert_with(|| tenant.clone());
            require_same("tenant", own, &tenant)?;
            let message = job.clone().message()?;
            require_same("queue", &message.queue, self.queue)?;
            // Every definition must be known before the first queue is created.
            self.is_unique |= message.is_unique();
        }
        let final_job = |mut job: NewJob| {
            job.tenant.get_or_insert_with(|| tenant.clone());
            job.deferred_message("final job")
        };
        Ok(EncodedBatch {
            jobs: self.jobs,
            final_job: self.final_job.map(final_job).transpose()?,
            always: self.always,
            name: self.name.clone(),
            tenant,
            common_tenant: named.map(OnceLock::from).unwrap_or_default(),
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
    /// Runs before any send, so that a middleware that refuses the final job leaves no open batch.
    pub(super) async fn prepare_final_job(&mut self, jobs: &Jobs) -> Result<(), JobError> {
        let Some(message) = self.final_job.take() else {
            return Ok(());
        };
        let message = prepare(jobs, message).await?;
        let own = &message.fairness_key;
        if !own.is_empty() && (*own != self.tenant || self.common_tenant.get().is_some()) {
            self.common_tenant = OnceLock::from(own.clone());
        }
        self.final_job = Some(message);
        Ok(())
    }

    pub(super) async fn send(mut self, jobs: &Jobs, broker: &Broker) -> Result<(), JobError> {
        let queue = broker.queues.get(&self.template.queue, self.is_unique);
        let final_settings = match &self.final_job {
            Some(message) => Some(outlast_outage(|| final_settings(broker, message)).await?),
            None => None,
        };
        let mut options = CloseJobBatchOptions::default();
        let settings =
            outlast_outage(|| queue.create_if_missing(|| queue.current_settings())).await?;
        settings.check(&self.template)?;
        if self.final_job.is_some() && !self.always {
            settings.require_reports("a final job without `then_always`")?;
        }
        for job in &self.jobs {
            settings.check(&job.clone().message()?)?;
        }

        let stored = options.note_sends(self.send_all(jobs).await?);
        if let Some((message, settings)) = self.take_final_job().zip(final_settings) {
            let job = final_job(&message, &settings)?;
            options = options.then(if self.always { job.always() } else { job });
        }
        let id = &JobBatchId::new(&self.template.queue, &self.name).fairness_key(self.tenant());
        let options = &options;
        if stored > 0 {
            let read = |host: Management| async move { host.job_batch(id).await };
            broker.hosts.read(read).await?.require_complete(stored)?;
        }
        let close = broker
            .hosts
            .change(|host| async move { host.close_job_batch(id, options.clone()).await });
        require_not_cancelled(&close.await?)
    }

    pub(super) async fn record(mut self, jobs: &Jobs, recorder: &Recorder) -> Result<(), JobError> {
        let receipts = Vec::from_iter(self.send_all(jobs).await?.into_iter().map(|it| it.0));
        let final_job = self.take_final_job();
        let id = BatchId {
            queue: self.template.queue.clone(),
            tenant: self.tenant().to_owned(),
            name: self.name,
        };
        let final_job = final_job.map(|it| (it, self.always));
        require_not_cancelled(&recorder.change(|it| it.close_batch(id, &receipts, final_job))?)
    }

    /// Returns each job's receipt and idempotency key. After a failure it waits for the window's
    /// other jobs, because one in transit would start a new batch after the caller's cancellation.
    async fn send_all(&mut self, jobs: &Jobs) -> Result<Vec<(Receipt, String)>, JobError> {
        let mut unsent = take(&mut self.jobs).into_iter();
        let name = &self.name;
        let admit = &|message: &JobMessage| {
            let own = &message.fairness_key;
            match self.common_tenant.get_or_init(|| own.clone()) {
                common if common == own => Ok(()),
                common => Err(JobError::Invalid(format!(
                    "the batch {name:?} has jobs of the tenants {common:?} and {own:?}; send one \
                     batch for each tenant"
                ))),
            }
        };
        let send = |job: NewJob| async move {
            let message = job.header(BATCH_HEADER, name).message()?;
            // A middleware may change the key.
            let key = OnceLock::new();
            let inspect = |message: &JobMessage| {
                key.get_or_init(|| message.idempotency_key.clone());
                admit(message)
            };
            let receipt = NextSend::new(jobs, &inspect).send(message).await?;
            Ok::<_, JobError>((receipt, key.into_inner().flatten().unwrap_or_default()))
        };
        let mut sent = Vec::with_capacity(unsent.len());
        while !unsent.as_slice().is_empty() {
            for result in join_all(unsent.by_ref().take(WINDOW_JOBS).map(send)).await {
                sent.push(result?);
            }
        }
        Ok(sent)
    }

    fn take_final_job(&mut self) -> Option<JobMessage> {
        let mut message = self.final_job.take()?;
        self.tenant().clone_into(&mut message.fairness_key);
        message.rescope_keys();
        Some(message)
    }

    fn tenant(&self) -> &str {
        self.common_tenant.get().unwrap_or(&self.tenant)
    }
}

/// Creates the job's queue if it is missing, because the broker refuses to close the batch then.
pub(super) async fn final_settings(
    broker: &Broker,
    message: &JobMessage,
) -> Result<Arc<Settings>, JobError> {
    let queue = broker.queues.get(&message.queue, message.is_unique());
    let settings = queue.create_if_missing(|| queue.current_settings()).await?;
    settings.check(message).map(|()| settings)
}

pub(super) fn final_job(message: &JobMessage, settings: &Settings) -> Result<FinalJob, JobError> {
    let job = FinalJob::to(&message.queue).payload(&message.payload);
    let headers = settings.headers(message)?.into_iter();
    Ok(headers.fold(job, |job, (name, value)| job.header(name, value)))
}

fn require_not_cancelled(batch: &JobBatch) -> Result<(), JobError> {
    if batch.state != "cancelled" {
        return Ok(());
    }
    Err(JobError::BatchCancelled(PermanentError::new(format_args!(
        "the batch {:?} was cancelled, so its jobs were removed; use another name to send them \
         again",
        batch.name
    ))))
}

fn require_same(what: &str, found: &str, wanted: &str) -> Result<(), JobError> {
    if found == wanted {
        return Ok(());
    }
    Err(JobError::Invalid(format!(
        "a job's {what} is {found:?}; it must match the batch's {wanted:?}"
    )))
}
