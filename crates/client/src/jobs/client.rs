//! The client for named jobs.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::broker::Broker;
use super::list::{self, List};
use super::many::{self, SendManyError};
use super::middleware::{Chain, NextSend, prepare};
use super::named_batch::BatchId;
use super::recorder::Recorder;
use super::schedule::JobSchedule;
use super::schedule_list::ScheduleList;
use super::watch::Watch;
use super::{
    Batch, Definition, JobError, JobHandle, JobMessage, JobReport, JobState, JobStream, JobWorker,
    JobsBuilder, ListedJob, NamedBatch, NewJob, QueueLimits, ScheduleEntry, Tracked, lookup,
    report,
};
use crate::Receipt;
use crate::log::Log;
use crate::management::{CancelOptions, ScheduleSpec};

/// Sends, tracks and runs named jobs. Cheap to clone; clones share the connection.
///
/// The client connects at first use, and tries again at the next use if that fails. It creates a
/// missing queue, which needs the grant `admin`, and only
/// [`apply_queues`](Self::apply_queues) changes an existing one.
#[derive(Clone)]
pub struct Jobs(pub(super) Arc<Shared>);

pub(super) struct Shared {
    pub(super) backend: Backend,
    pub(super) middleware: Chain,
    pub(super) log: Log,
}

pub(super) enum Backend {
    Broker(Box<Broker>),
    Fake(Arc<Recorder>),
}

impl Jobs {
    /// Creates a client from `TANDA_URL` and `TANDA_API_KEY`, without contacting the broker.
    ///
    /// # Errors
    /// Fails if a variable is invalid.
    pub fn from_env() -> Result<Self, JobError> {
        Self::builder().build()
    }

    /// Returns a builder for custom settings.
    pub fn builder() -> JobsBuilder {
        JobsBuilder::default()
    }

    pub(super) fn new(backend: Backend, middleware: Chain, log: Log) -> Self {
        Self(Arc::new(Shared {
            backend,
            middleware,
            log,
        }))
    }

    /// Declares the limits for all workers of a queue together, without I/O. A missing queue is
    /// created with them. A fake only checks them.
    ///
    /// # Errors
    /// Fails if a limit is 0, the queue is a dead-letter queue, or it already has limits.
    pub fn queue(&self, name: &str, limits: QueueLimits) -> Result<(), JobError> {
        limits.check(name)?;
        let is_first = match &self.0.backend {
            Backend::Broker(broker) => broker.queues.get(name, false).limits.set(limits).is_ok(),
            Backend::Fake(recorder) => recorder.declare(name),
        };
        if !is_first {
            let problem = format!("the queue {name:?} already has limits; declare it once");
            return Err(JobError::Invalid(problem));
        }
        Ok(())
    }

    /// Gives each declared queue its limits, and creates those that are missing. It removes no
    /// limit, and changes no other setting. Call it in a deployment, and not in a worker.
    ///
    /// # Errors
    /// Stops at the first queue whose change the broker refuses. The call is safe to repeat.
    pub async fn apply_queues(&self) -> Result<(), JobError> {
        match &self.0.backend {
            Backend::Broker(broker) => Box::pin(broker.queues.apply_limits()).await,
            Backend::Fake(_) => Ok(()),
        }
    }

    /// Sends a job, and waits until it is on disk.
    ///
    /// To limit the wait, use `tokio::time::timeout`. The broker may still store the job of a
    /// dropped call.
    ///
    /// # Errors
    /// Fails if the job is invalid, the broker refuses it, or its outcome is unknown.
    pub async fn send(&self, job: NewJob) -> Result<Receipt, JobError> {
        NextSend::new(self, &|_| Ok(())).send(job.message()?).await
    }

    /// Sends the jobs in windows of 256, and returns their receipts in order.
    ///
    /// # Errors
    /// Stops after the first window in which a send fails. The error says which jobs were stored.
    pub async fn send_many(
        &self,
        jobs: impl IntoIterator<Item = NewJob>,
    ) -> Result<Vec<Receipt>, SendManyError> {
        many::send(self, jobs.into_iter()).await
    }

    /// Passes a job through the middleware, and returns its message for an outbox.
    ///
    /// # Errors
    /// Fails if the job is invalid, or a middleware refuses it.
    pub async fn prepare(&self, job: NewJob) -> Result<JobMessage, JobError> {
        prepare(self, job.message()?).await
    }

    /// Sends the result of [`prepare`](Self::prepare), such as an outbox's row. The middleware
    /// wraps the send, but a message that has a tenant keeps it.
    ///
    /// # Errors
    /// Those of [`send`](Self::send).
    pub async fn send_message(&self, message: JobMessage) -> Result<Receipt, JobError> {
        let tenant = message.fairness_key.clone();
        let next = NextSend::new(self, &|_| Ok(())).keep_tenant(&tenant);
        next.send(message).await
    }

    /// Sends a job with [`NewJob::track`], and returns its handle.
    ///
    /// # Errors
    /// Those of [`send`](Self::send).
    pub async fn send_tracked(&self, job: NewJob) -> Result<Tracked, JobError> {
        let message = job.track().message()?;
        // A middleware may change the tenant, or return without sending.
        let unsent = JobHandle::of(&message);
        let sent = OnceLock::new();
        let inspect = |message: &JobMessage| {
            sent.get_or_init(|| JobHandle::of(message));
            Ok(())
        };
        let receipt = NextSend::new(self, &inspect).send(message).await?;
        let handle = sent.into_inner().unwrap_or(unsent);
        Ok(Tracked { receipt, handle })
    }

    /// Sends the jobs of a batch, and closes it. If all have idempotency keys, the call is safe to
    /// repeat within the queue's `dedup-window`.
    ///
    /// # Errors
    /// Those of [`send`](Self::send). Also fails if the jobs have different tenants after the
    /// middleware, or with [`JobError::BatchCancelled`]. If a send fails, the call does not close
    /// the batch.
    pub async fn send_batch(&self, batch: Batch) -> Result<(), JobError> {
        let mut batch = batch.encode()?;
        Box::pin(batch.prepare_final_job(self)).await?;
        match &self.0.backend {
            Backend::Broker(broker) => Box::pin(batch.send(self, broker)).await,
            Backend::Fake(recorder) => Box::pin(batch.record(self, recorder)).await,
        }
    }

    /// Returns the batch `name` in the definition's queue, without I/O. `tenant` is `""` for none.
    pub fn batch<A, R>(
        &self,
        definition: Definition<A, R>,
        name: &str,
        tenant: &str,
    ) -> NamedBatch {
        NamedBatch {
            jobs: self.clone(),
            is_unique: definition.unique.is_some(),
            id: BatchId {
                queue: definition.spec.queue.to_owned(),
                tenant: tenant.to_owned(),
                name: name.to_owned(),
            },
        }
    }

    /// Creates or changes the schedule `name`, which sends `job` at set times. An application can
    /// call this at every start. The middleware decides the job's tenant.
    ///
    /// A queue's schedules share their names, so include the tenant in `name`.
    ///
    /// # Errors
    /// Fails if the times or the job are invalid, or the broker refuses the request. The code is
    /// `schedule_taken` if another tenant or job has a schedule of this name.
    pub async fn schedule(
        &self,
        name: &str,
        times: ScheduleSpec,
        job: NewJob,
    ) -> Result<(), JobError> {
        let schedule = Box::pin(JobSchedule::new(self, name, times, job)).await?;
        match &self.0.backend {
            Backend::Broker(broker) => Box::pin(schedule.put(broker)).await,
            Backend::Fake(recorder) => schedule.record(&mut recorder.schedules()),
        }
    }

    /// Sets all schedules of an application. Call this in a deployment, and not in a worker.
    ///
    /// The call deletes the schedules that an earlier call with this `application` has set and the
    /// list lacks, and returns their names. It adopts a schedule of no application that has the
    /// same name and job, and no other tenant. A repeated call skips and repeats no occurrence.
    ///
    /// # Errors
    /// Fails before any change if another schedule has a listed name. If the broker refuses a
    /// schedule, the call may have set others, but has deleted none.
    pub async fn set_schedules(
        &self,
        application: &str,
        schedules: impl IntoIterator<Item = ScheduleEntry>,
    ) -> Result<Vec<String>, JobError> {
        let entries = schedules.into_iter().collect();
        let list = Box::pin(ScheduleList::new(self, application, entries)).await?;
        match &self.0.backend {
            Backend::Broker(broker) => Box::pin(list.apply(broker)).await,
            Backend::Fake(recorder) => list.record(&mut recorder.schedules()),
        }
    }

    /// Returns the report of a tracked job. The queue keeps it for its `result-retention`.
    ///
    /// # Errors
    /// Fails without the grant `produce`, `consume` or `track` on the queue. The result and the
    /// error need one of the last two.
    pub async fn inspect(&self, handle: &JobHandle) -> Result<JobReport, JobError> {
        let report = match &self.0.backend {
            Backend::Broker(broker) => Box::pin(lookup::read(broker, handle)).await?,
            Backend::Fake(recorder) => recorder.read(|it| it.report(handle)),
        };
        Ok(JobReport::of(&report))
    }

    /// Returns the state in a tracked job's report.
    ///
    /// # Errors
    /// Those of [`inspect`](Self::inspect).
    pub async fn status(&self, handle: &JobHandle) -> Result<JobState, JobError> {
        Ok(self.inspect(handle).await?.state)
    }

    /// Returns the present report of a tracked job, and then its changes, up to a final state. A
    /// slow reader skips to the latest report.
    ///
    /// The stream continues through an outage, and ends after a lasting error of
    /// [`inspect`](Self::inspect). One connection serves all watches of a client.
    pub fn watch(&self, handle: &JobHandle) -> JobStream<JobReport> {
        Watch::new(self, handle).into_stream()
    }

    /// Returns the final state of a tracked job, which may be [`JobState::Unknown`]. The call
    /// [watches](Self::watch) the job, also through an outage.
    ///
    /// # Errors
    /// [`JobError::WaitTimeout`] after `timeout`, and the lasting errors of
    /// [`inspect`](Self::inspect).
    pub async fn wait(&self, handle: &JobHandle, timeout: Duration) -> Result<JobState, JobError> {
        let report = Box::pin(Watch::new(self, handle).until_final(timeout)).await?;
        Ok(JobState::of(&report.state))
    }

    /// Waits for a tracked job, and returns its result as the definition's type.
    ///
    /// # Errors
    /// [`JobError::Failed`], [`JobError::Cancelled`], [`JobError::NoResult`], and those of
    /// [`wait`](Self::wait).
    pub async fn result<A, R: DeserializeOwned>(
        &self,
        handle: &JobHandle,
        _definition: Definition<A, R>,
        timeout: Duration,
    ) -> Result<R, JobError> {
        self.result_as(handle, timeout).await
    }

    /// Like [`result`](Self::result), without a definition.
    ///
    /// # Errors
    /// Those of [`result`](Self::result).
    pub async fn result_as<R: DeserializeOwned>(
        &self,
        handle: &JobHandle,
        timeout: Duration,
    ) -> Result<R, JobError> {
        let report = Box::pin(Watch::new(self, handle).until_final(timeout)).await?;
        report::result(&report)
    }

    /// Removes a tracked job with its continuation, and returns `false` if it has already ended.
    ///
    /// # Errors
    /// `message_leased` if the job is running. Needs the grant `consume` or `track`.
    pub async fn cancel(&self, handle: &JobHandle) -> Result<bool, JobError> {
        self.cancel_with(handle, CancelOptions::default()).await
    }

    /// Like [`cancel`](Self::cancel), but also removes a running job, whose worker then cancels the
    /// handler.
    ///
    /// # Errors
    /// Fails if the broker refuses the request.
    pub async fn force_cancel(&self, handle: &JobHandle) -> Result<bool, JobError> {
        let options = CancelOptions::default().force();
        self.cancel_with(handle, options).await
    }

    /// Like [`cancel`](Self::cancel), with options. Without [`CancelOptions::forget_key`], the
    /// queue drops a later send with the cancelled job's idempotency key as a duplicate.
    ///
    /// # Errors
    /// `message_leased` if the job is running, unless the options include `force`.
    pub async fn cancel_with(
        &self,
        handle: &JobHandle,
        options: CancelOptions,
    ) -> Result<bool, JobError> {
        match &self.0.backend {
            Backend::Broker(broker) => Box::pin(lookup::cancel(broker, handle, options)).await,
            Backend::Fake(recorder) => recorder.change(|it| it.cancel(handle, options)),
        }
    }

    /// Lists up to `limit` of a definition's waiting jobs, oldest first.
    ///
    /// # Errors
    /// Fails without the grant to consume from the queue.
    pub async fn waiting<A: DeserializeOwned, R>(
        &self,
        definition: Definition<A, R>,
        limit: usize,
    ) -> Result<Vec<ListedJob<A>>, JobError> {
        list::read(&self.0.backend, &definition.spec, List::Waiting, limit).await
    }

    /// Lists up to `limit` of a definition's jobs in the dead-letter queue, oldest first.
    ///
    /// # Errors
    /// Fails without a dead-letter queue, or without the grant to consume from it.
    pub async fn failed<A: DeserializeOwned, R>(
        &self,
        definition: Definition<A, R>,
        limit: usize,
    ) -> Result<Vec<ListedJob<A>>, JobError> {
        list::read(&self.0.backend, &definition.spec, List::Failed, limit).await
    }

    /// Returns a worker without handlers.
    pub fn worker(&self) -> JobWorker {
        JobWorker::new(self.clone())
    }

    /// Closes the connections of all clones, as [`Client::close`](crate::Client::close) does.
    /// Watches end with [`JobError::Closed`].
    pub async fn close(&self) {
        if let Backend::Broker(broker) = &self.0.backend {
            broker.close().await;
        }
    }

    pub(super) fn broker(&self) -> Result<&Broker, JobError> {
        match &self.0.backend {
            Backend::Broker(broker) => Ok(broker),
            Backend::Fake(_) => Err(JobError::Invalid(
                "this call needs a broker; with a fake, use Fake::sent and Fake::drain".to_owned(),
            )),
        }
    }
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jobs").finish_non_exhaustive()
    }
}
