//! What a handler and middleware receive.

use std::ops::Deref;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::client::Backend;
use super::message::TRACK_HEADER;
use super::values::{encode_progress, encode_result};
use super::{
    Continuation, Definition, FinishedBatch, JobError, JobStream, Jobs, NewJob, part_results,
};
use crate::Delivery;

tokio::task_local! {
    /// The delivery whose handler is running on this task.
    pub(super) static CURRENT: Arc<Delivery>;
}

/// A handler's job: the decoded arguments, and the methods of [`JobRun`].
#[derive(Debug)]
pub struct Job<A> {
    /// The arguments.
    pub args: A,
    pub(super) run: JobRun,
}

impl<A> Deref for Job<A> {
    type Target = JobRun;

    fn deref(&self) -> &JobRun {
        &self.run
    }
}

/// One attempt of a job. Cheap to clone.
#[derive(Debug, Clone)]
pub struct JobRun {
    pub(super) name: &'static str,
    pub(super) delivery: Arc<Delivery>,
    pub(super) is_last_attempt: bool,
    pub(super) jobs: Jobs,
}

impl JobRun {
    /// The definition's name, even if the job was sent under a former one.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// The tenant; empty if the job has none.
    #[must_use]
    pub fn tenant(&self) -> &str {
        self.delivery.fairness_key()
    }

    /// The attempt, starting at 1.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.delivery.attempt()
    }

    /// Whether a failure is final, by the definition's attempts or the queue's `max-attempts`.
    #[must_use]
    pub const fn is_last_attempt(&self) -> bool {
        self.is_last_attempt
    }

    /// The batch whose final job this is.
    #[must_use]
    pub fn batch(&self) -> Option<FinishedBatch> {
        FinishedBatch::of(&self.delivery)
    }

    /// Sets the progress in a tracked job's report, without waiting. The worker sends at most ten
    /// values a second, and always the latest. The call has no effect on other jobs.
    ///
    /// # Errors
    /// Fails if `value` does not serialize as at most 1,024 bytes of JSON.
    pub fn progress(&self, value: &(impl Serialize + ?Sized)) -> Result<(), JobError> {
        let json = encode_progress(value)?;
        match &self.jobs.0.backend {
            _ if !self.is_tracked() => {}
            Backend::Broker(_) => {
                *self.delivery.lease().progress() = Some(Arc::new(Ok(json)));
                self.delivery.lease().send_progress();
            }
            Backend::Fake(recorder) => {
                recorder.change(|it| it.set_progress(self.delivery.id(), json));
            }
        }
        Ok(())
    }

    /// Continues the job with `parts` of one queue, and with `then` once all have completed. Return
    /// the result from a handler of [`JobWorker::handle_parent`](super::JobWorker::handle_parent).
    ///
    /// The parts and the final job get this job's tenant, and can have no idempotency key. Its
    /// report counts the parts, and then has the final job's state and result. Every attempt must
    /// name the same queues and the same number of parts.
    pub fn continue_with<R>(
        &self,
        parts: impl IntoIterator<Item = NewJob>,
        then: NewJob,
    ) -> Continuation<R> {
        Continuation::with_parts(parts.into_iter().collect(), then)
    }

    /// For the final job of a continuation, returns the results of its parts in order. A part
    /// without a result yields [`JobError::NoResult`].
    pub fn part_results<A, R>(&self, _parts: Definition<A, R>) -> JobStream<R>
    where
        R: DeserializeOwned + Send + 'static,
    {
        part_results::read(self.clone())
    }

    /// The job's delivery, which has its ID and headers, and can [postpone](Delivery::postpone) it.
    #[must_use]
    pub const fn delivery(&self) -> &Arc<Delivery> {
        &self.delivery
    }

    /// The worker's client, for sending further jobs.
    #[must_use]
    pub const fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Lets the acknowledgement of a tracked job store `value`.
    pub(super) fn set_result(&self, value: &(impl Serialize + DeserializeOwned)) {
        if self.is_tracked() {
            (self.delivery.result).get_or_init(|| Arc::new(encode_result(value)));
        }
    }

    fn is_tracked(&self) -> bool {
        self.delivery.header(TRACK_HEADER).is_some()
    }
}

pub(super) fn current_tenant() -> String {
    let tenant = CURRENT.try_with(|delivery| delivery.fairness_key().to_owned());
    tenant.unwrap_or_default()
}
