//! Records and runs jobs without a broker.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::de::DeserializeOwned;

use super::client::Backend;
use super::dispatch::Dispatcher;
use super::fake_batch::FakeBatch;
use super::middleware::Chain;
use super::named_batch::BatchId;
use super::{Definition, JobHandle, JobMessage, JobState, JobWorker, Jobs};
use crate::log::Log;
use crate::management::JobBatch;
use crate::{HandlerError, MessageId, Receipt, TestJob};

/// The most jobs that one `drain` runs, besides those that were waiting at the call.
const FURTHER_RUNS_MAX: usize = 10_000;

/// Replaces the broker in tests, from [`JobsBuilder::fake`](super::JobsBuilder::fake).
///
/// The fake records each send after its middleware and encoding. It simulates no time, fairness,
/// retries or duplicates. Its schedules send nothing, and lists and cancellations of single jobs
/// fail. A tracked job has failed if its handler has returned any error.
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

#[derive(Debug, Default)]
pub(super) struct Recorder {
    recorded: Mutex<Recorded>,
    schedules: Mutex<BTreeMap<String, JobMessage>>,
}

#[derive(Debug, Default)]
struct Recorded {
    messages: Vec<JobMessage>,
    /// The number of messages that have run.
    drained: usize,
    /// The state of each message.
    states: Vec<JobState>,
    /// The failed jobs, as a handler of `NAME.dlq` gets them.
    dead_letters: Vec<JobMessage>,
    /// The last of a name is its newest.
    batches: Vec<FakeBatch>,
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
        self.recorder.lock().messages.clone()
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
    pub fn sent<A: DeserializeOwned>(
        &self,
        definition: Definition<A>,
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
    /// worker has one, and continues after the job.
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
        while let Some(letter) = self.recorder.take_dead_letter(has_handler) {
            Box::pin(run(dispatchers.get(&*letter.queue), &letter)).await?;
            runs += 1;
        }
        let runs_max = runs + self.recorder.waiting() + FURTHER_RUNS_MAX;
        while let Some((index, message)) = self.recorder.next() {
            let name = message.name();
            self.recorder.set_state(index, JobState::Running);
            let result = Box::pin(run(dispatchers.get(&*message.queue), &message)).await;
            let state = match &result {
                Ok(()) => JobState::Completed,
                Err(error) => {
                    self.recorder.add_dead_letter(message.clone(), error);
                    JobState::Failed
                }
            };
            self.recorder.set_state(index, state);
            result?;
            runs += 1;
            if runs == runs_max && self.recorder.waiting() > 0 {
                return Err(format!(
                    "jobs keep creating jobs: drain has run {FURTHER_RUNS_MAX} new ones, and the \
                     last was {name:?}; the fake ignores delays, so let the handler stop sending"
                )
                .into());
            }
        }
        Ok(runs)
    }
}

async fn run(dispatcher: Option<&Dispatcher>, message: &JobMessage) -> Result<(), HandlerError> {
    let (name, queue) = (message.name(), &message.queue);
    let Some(dispatcher) = dispatcher.filter(|it| it.handlers.contains_key(name)) else {
        let problem = format!("the job {name:?} in the queue {queue:?} has no handler");
        return Err(format!("{problem}; add one to the worker").into());
    };
    let result = &Mutex::new(None);
    let handler = |delivery| async move {
        let ended = dispatcher.run(delivery).await;
        *result.lock().unwrap_or_else(PoisonError::into_inner) = Some(ended);
        Ok::<_, HandlerError>(())
    };
    let job = TestJob::new(message.to_message(message.headers.clone()));
    job.run(handler).await;
    let result = result.lock().unwrap_or_else(PoisonError::into_inner).take();
    result.unwrap_or_else(|| Err(format!("the job {name:?} panicked").into()))
}

impl Recorder {
    pub(super) fn record(&self, message: JobMessage) -> Receipt {
        let mut recorded = self.lock();
        recorded.messages.push(message);
        recorded.states.push(JobState::Waiting);
        Receipt {
            id: MessageId::from_bytes((recorded.messages.len() as u128).to_be_bytes()),
            duplicate: false,
        }
    }

    /// `final_job` has the message, and whether it runs after failures too.
    pub(super) fn record_batch(
        &self,
        id: BatchId,
        receipts: impl Iterator<Item = Receipt>,
        final_job: Option<(JobMessage, bool)>,
    ) {
        let takes_jobs = |it: JobBatch| it.pending > 0 || it.state == "cancelled";
        let is_known = self.batch_counts(&id).is_some_and(takes_jobs);
        let recorded = &mut *self.lock();
        let known = recorded.batches.iter().rposition(|it| it.id == id);
        let mut batch = match known.filter(|_| is_known) {
            Some(index) => recorded.batches.remove(index),
            None => FakeBatch {
                id,
                ..FakeBatch::default()
            },
        };
        let number = |it: Receipt| usize::try_from(u128::from_be_bytes(*it.id.as_bytes())).ok();
        (batch.jobs).extend(receipts.filter_map(|it| number(it)?.checked_sub(1)));
        if batch.is_cancelled {
            batch.cancel(&mut recorded.states);
        } else if let Some((message, always)) = final_job.filter(|_| batch.final_job.is_none()) {
            (batch.final_job, batch.always) = (Some(recorded.messages.len()), always);
            recorded.messages.push(message);
            recorded.states.push(JobState::Waiting);
        }
        recorded.batches.push(batch);
    }

    pub(super) fn batch_counts(&self, id: &BatchId) -> Option<JobBatch> {
        let recorded = self.lock();
        let batch = recorded.batches.iter().rfind(|it| it.id == *id)?;
        Some(batch.counts(&recorded.states))
    }

    pub(super) fn cancel_batch(&self, id: &BatchId) -> bool {
        if self.batch_counts(id).is_none() {
            self.record_batch(id.clone(), std::iter::empty(), None);
        }
        let recorded = &mut *self.lock();
        let batch = recorded.batches.iter_mut().rfind(|it| it.id == *id);
        batch.is_some_and(|it| it.cancel(&mut recorded.states))
    }

    /// The fake drops no duplicates, so this is the state of the latest job with the handle.
    pub(super) fn state(&self, handle: &JobHandle) -> JobState {
        let recorded = self.lock();
        let mut jobs = recorded.messages.iter().zip(&recorded.states);
        let found = jobs.rfind(|(message, _)| JobHandle::of(message) == *handle);
        found.map_or(JobState::Unknown, |(_, state)| *state)
    }

    pub(super) fn schedules(&self) -> MutexGuard<'_, BTreeMap<String, JobMessage>> {
        self.schedules
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn add_dead_letter(&self, mut letter: JobMessage, error: &HandlerError) {
        let causes = [
            ("x-dead-letter-reason", "rejected".to_owned()),
            ("x-dead-letter-source", letter.queue.clone()),
            ("x-dead-letter-error", error.to_string()),
        ];
        let headers = causes.map(|(name, value)| (name.to_owned(), value));
        letter.headers.extend(headers);
        letter.queue.push_str(".dlq");
        self.lock().dead_letters.push(letter);
    }

    fn take_dead_letter(&self, is_wanted: impl Fn(&JobMessage) -> bool) -> Option<JobMessage> {
        let mut recorded = self.lock();
        recorded
            .dead_letters
            .extract_if(.., |it| is_wanted(it))
            .next()
    }

    fn set_state(&self, index: usize, state: JobState) {
        // The job's batch may have been cancelled during its run.
        if let Some(it @ (JobState::Waiting | JobState::Running)) =
            self.lock().states.get_mut(index)
        {
            *it = state;
        }
    }

    fn waiting(&self) -> usize {
        let recorded = self.lock();
        recorded.messages.len() - recorded.drained
    }

    fn next(&self) -> Option<(usize, JobMessage)> {
        let mut recorded = self.lock();
        loop {
            let index = recorded.drained;
            let mut message = recorded.messages.get(index)?.clone();
            recorded.drained += 1;
            let mut batches = recorded.batches.iter();
            if let Some(batch) = batches.rfind(|it| it.final_job == Some(index)) {
                match batch.final_headers(&recorded.states) {
                    Some(headers) => message.headers.extend(headers),
                    None => continue,
                }
            }
            if recorded.states.get(index) == Some(&JobState::Waiting) {
                return Some((index, message));
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
