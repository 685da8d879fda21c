//! What a handler and middleware receive.

use std::ops::Deref;
use std::sync::Arc;

use super::{FinishedBatch, Jobs};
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
}

pub(super) fn current_tenant() -> String {
    let tenant = CURRENT.try_with(|delivery| delivery.fairness_key().to_owned());
    tenant.unwrap_or_default()
}
