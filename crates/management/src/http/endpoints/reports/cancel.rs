//! Cancels a job with its continuations.

use axum::http::StatusCode;
use tanda_model::{
    MessageId,
    manage::{
        browse::MessageState,
        job_batches::{BlockJobBatch, JobBatchError},
        messages::{Action, Selector},
        reports::{MarkCancelled, QueueName, ReleaseLink, Report},
    },
    report::{DEPTH_MAX, Link, ReportKey},
};

use super::handle::{Access, Handle};
use super::untracked::{SHOW, on_job};
use crate::http::protocol::{Problem, bad};
use crate::http::queries::reports;
use crate::http::state::ApiState;

pub(super) struct Cancellation<'a> {
    pub(super) state: &'a ApiState,
    pub(super) force: bool,
    pub(super) forgets_key: bool,
}

impl Cancellation<'_> {
    /// Returns whether anything was left to cancel. Each step is stopped before the next is read,
    /// so the work cannot pass the cancellation.
    pub(super) async fn run(&self, handle: &Handle, access: Access) -> Result<bool, Problem> {
        let (mut queue, mut key, mut parents) = (handle.queue.clone(), handle.key, Vec::new());
        let (mut job, mut is_changed) = (self.read(&queue, key).await?, false);
        let is_untracked = job.is_none() && access == Access::Queue;
        if is_untracked {
            is_changed = self.remove(&queue, handle.selectors(), false).await?;
            // The job gets a report with its link.
            job = self.read(&queue, key).await?;
        }
        let tracked = job.as_ref().map(|it| it.id);
        for _ in 0..DEPTH_MAX + 2 {
            if let Some(id) = job.as_ref().filter(|it| it.is_held).map(|it| it.id) {
                is_changed |= self.remove(&queue, [Selector::Id(id)], false).await?;
                job = self.read(&queue, key).await?.filter(|it| it.id == id);
            }
            let Some(link) = job.filter(|it| it.is_pinned).and_then(|it| it.link) else {
                break;
            };
            let (final_queue, final_key) = link.final_job(queue.vhost);
            job = self.read(&final_queue, final_key).await?;
            if job.is_none() {
                is_changed |= self.block(&queue, &link).await?;
                job = self.read(&final_queue, final_key).await?;
            }
            let parent = link.parent;
            parents.push(MarkCancelled { queue, key, parent });
            (queue, key) = (final_queue, final_key);
        }
        // The batch may be forgotten before the parent's report.
        for request in parents.into_iter().filter(|_| is_changed) {
            drop(self.state.client.ask(request).await?);
        }
        if self.forgets_key && (is_untracked || tracked.is_some()) {
            self.forget_key(handle, tracked).await?;
        }
        Ok(is_changed)
    }

    async fn forget_key(&self, handle: &Handle, job: Option<MessageId>) -> Result<(), Problem> {
        let queue = &handle.queue;
        if let Some(parent) = job {
            // A link keeps its key from being sent again.
            let release = ReleaseLink {
                queue: queue.clone(),
                key: handle.key,
                parent,
                from: 0,
            };
            drop(self.state.client.ask(release).await?);
            // The idempotency key may be that of another job.
            let found = on_job(self.state, queue, handle.selectors(), SHOW).await?;
            if found
                .and_then(|it| it.1.ok())
                .is_none_or(|it| it.id != parent)
            {
                return Ok(());
            }
        }
        self.remove(queue, handle.selectors(), true).await.map(drop)
    }

    async fn read(&self, queue: &QueueName, key: ReportKey) -> Result<Option<Report>, Problem> {
        reports::read(&self.state.client, queue, key).await
    }

    async fn remove(
        &self,
        queue: &QueueName,
        selectors: impl IntoIterator<Item = Selector>,
        forgets_key: bool,
    ) -> Result<bool, Problem> {
        let force = self.force;
        let action = match forgets_key {
            true => Action::CancelAndForget { force },
            false => Action::Cancel { force },
        };
        let (code, message, hint) = match on_job(self.state, queue, selectors, action).await? {
            Some((_, Err(MessageState::Leased))) => (
                "message_leased",
                "the job is running",
                "wait for its end, or cancel it with force=true (--force)",
            ),
            Some((_, Err(_))) => (
                "message_in_use",
                "a script, a dead-letter exchange or another request holds the job",
                "try again later",
            ),
            found => return Ok(found.is_some()),
        };
        Err(Problem::new(StatusCode::CONFLICT, code, message, hint))
    }

    /// Removes the parts, also those that the parent's worker still sends.
    async fn block(&self, queue: &QueueName, link: &Link) -> Result<bool, Problem> {
        let batch = link.batch(queue.vhost);
        match self.state.client.ask(BlockJobBatch { batch }).await? {
            Ok(update) => Ok(update.is_changed),
            Err(JobBatchError::NoRoom(text)) => Err(Problem::insufficient_storage(text)),
            Err(JobBatchError::TooMany) => Err(Problem::limited(
                "the tenant has too many unfinished batches in the queue of the parts",
            )),
            Err(JobBatchError::Invalid(text)) => Err(bad(text)),
            Err(
                JobBatchError::Finished
                | JobBatchError::QueueNotFound
                | JobBatchError::NotFound
                | JobBatchError::NoJobBatchHeader
                | JobBatchError::NeedsFinalize
                | JobBatchError::OtherFinalJob,
            ) => Ok(false),
        }
    }
}
