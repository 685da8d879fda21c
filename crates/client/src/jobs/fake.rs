//! Records and runs jobs without a broker.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use serde::de::DeserializeOwned;

use super::client::Backend;
use super::dispatch::Dispatcher;
use super::fake_queues::FakeQueues;
use super::middleware::Chain;
use super::recorder::Recorder;
use super::{Definition, JobMessage, JobWorker, Jobs};
use crate::log::Log;
use crate::worker::describe;
use crate::{CancelCause, Delivery, HandlerError, MessageId, TestJob};

/// The most jobs that one `drain` runs, besides those that were waiting at the call.
const FURTHER_RUNS_MAX: usize = 10_000;

/// Replaces the broker in tests, from [`JobsBuilder::fake`](super::JobsBuilder::fake).
///
/// The fake records each send after its middleware and encoding, and drops duplicates. It keeps
/// reports, batches and continuations as the broker does, but simulates no time, fairness or
/// retries: a job has failed if its handler has returned any error. Its schedules send nothing.
///
/// ```
/// # use tanda_client::jobs::{Definition, Jobs};
/// # #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// # struct Resize { width: u32 }
/// # const RESIZE: Definition<Resize> = Definition::new("resize");
/// # tokio::runtime::Runtime::new().unwrap().block_on(async {
/// let fake = Jobs::builder().fake();
/// fake.jobs().send(RESIZE.job(&Resize { width: 200 })).await?;
/// assert_eq!(fake.sent(RESIZE)?, [Resize { width: 200 }]);
///
/// let worker = fake.jobs().worker().handle(RESIZE, |_job| async { Ok(()) });
/// assert_eq!(fake.drain(&worker).await?, 1);
/// # Ok::<_, tanda_client::HandlerError>(()) }).unwrap();
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct Fake {
    jobs: Jobs,
    recorder: Arc<Recorder>,
}

impl Fake {
    pub(super) fn new(middleware: Chain, log: Log) -> Self {
        let recorder = Arc::new(Recorder::default());
        let jobs = Jobs::new(Backend::Fake(Arc::clone(&recorder)), middleware, log);
        Self { jobs, recorder }
    }

    /// The client for the code under test.
    #[must_use]
    pub const fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Returns all sent messages in order, including those that have run.
    #[must_use]
    pub fn messages(&self) -> Vec<JobMessage> {
        let messages = |it: &FakeQueues| it.jobs.iter().map(|job| job.message.clone()).collect();
        self.recorder.read(messages)
    }

    /// Returns the job of each schedule, by the schedule's name.
    #[must_use]
    pub fn schedules(&self) -> BTreeMap<String, JobMessage> {
        self.recorder.schedules().clone()
    }

    /// Returns the arguments of a definition's sent jobs, including those that have run.
    ///
    /// # Errors
    /// Fails if a worker could not decode them.
    pub fn sent<A: DeserializeOwned, R>(
        &self,
        definition: Definition<A, R>,
    ) -> serde_json::Result<Vec<A>> {
        let spec = definition.spec;
        let messages = self.messages().into_iter();
        let own = messages.filter(|it| it.queue == spec.queue && it.name() == spec.name);
        own.map(|it| serde_json::from_str(&it.payload)).collect()
    }

    /// Runs each sent job once with the worker's handlers and middleware, and also the jobs that
    /// they send. The final job of a failed batch does not run. Returns the number of runs.
    ///
    /// # Errors
    /// Stops at the first job that has no handler, or whose handler fails or panics. A handler's
    /// error is returned unchanged. The next call runs that job's handler on `NAME.dlq`, if the
    /// worker has one, and continues with the other jobs, including that of `on_dead_letter`.
    ///
    /// Also fails once it has run 10,000 jobs that were sent during the call, and more are waiting.
    /// The fake ignores delays, so a job that sends itself again would never let it return.
    pub async fn drain(&self, worker: &JobWorker) -> Result<usize, HandlerError> {
        let dispatchers = worker.dispatchers()?;
        let mut runs = 0;
        let has_handler = |it: &JobMessage| {
            let dispatcher = dispatchers.get(&*it.queue);
            dispatcher.is_some_and(|found| found.handlers.contains_key(it.name()))
        };
        while let Some((id, letter)) = self.recorder.change(|it| it.take_dead_letter(has_handler)) {
            Box::pin(self.run(dispatchers.get(&*letter.queue), id, &letter)).await?;
            runs += 1;
        }
        let waiting = || self.recorder.read(FakeQueues::undrained);
        let runs_max = runs + waiting() + FURTHER_RUNS_MAX;
        while let Some((id, message)) = self.recorder.change(FakeQueues::start_next) {
            let result = Box::pin(self.run(dispatchers.get(&*message.queue), id, &message)).await;
            result.inspect_err(|error| self.recorder.change(|it| it.fail(id, describe(error))))?;
            runs += 1;
            if runs == runs_max && waiting() > 0 {
                return Err(format!(
                    "jobs keep creating jobs: drain has run {FURTHER_RUNS_MAX} new ones, and the \
                     last was {:?}; the fake ignores delays, so let the handler stop sending",
                    message.name()
                )
                .into());
            }
        }
        Ok(runs)
    }

    async fn run(
        &self,
        dispatcher: Option<&Dispatcher>,
        id: MessageId,
        message: &JobMessage,
    ) -> Result<(), HandlerError> {
        let (name, queue) = (message.name(), &message.queue);
        let Some(dispatcher) = dispatcher.filter(|it| it.handlers.contains_key(name)) else {
            let problem = format!("the job {name:?} in the queue {queue:?} has no handler");
            return Err(format!("{problem}; add one to the worker").into());
        };
        let result = &Mutex::new(None);
        let handler = |delivery: Arc<Delivery>| async move {
            let ended = tokio::select! {
                biased;
                ended = dispatcher.run(Arc::clone(&delivery)) => ended,
                () = self.until_cancelled(&delivery) => Ok(()),
            };
            if ended.is_ok() {
                self.recorder
                    .change(|it| it.complete(id, delivery.result.get().cloned()));
            }
            *result.lock().unwrap_or_else(PoisonError::into_inner) = Some(ended);
            Ok::<_, HandlerError>(())
        };
        let mut job = TestJob::new(message.to_message(message.headers.clone()));
        job.message_id = *id.as_bytes();
        job.run(handler).await;
        let result = result.lock().unwrap_or_else(PoisonError::into_inner).take();
        result.unwrap_or_else(|| Err(format!("the job {name:?} panicked").into()))
    }

    /// Sets the cause, which the handler may read while it is dropped.
    async fn until_cancelled(&self, delivery: &Delivery) {
        let mut changes = self.recorder.subscribe();
        let is_cancelled = |(): &()| self.recorder.read(|it| it.is_cancelled(delivery.id()));
        drop(changes.wait_for(is_cancelled).await);
        delivery.cancel(CancelCause::LeaseLost);
    }
}
