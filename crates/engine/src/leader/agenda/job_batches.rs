//! The queues whose job batches need a pass.

use std::collections::BTreeMap;

use tanda_model::manage::job_batches::{JobBatchError, JobBatchRef, JobBatchUpdate, Reply};
use tanda_model::{AdminReply, Millis, QueueId, ReplyTo};

use crate::leader::queue::Queue;
use crate::state::queue::job_batches::table::Task;
use crate::state::timers::Timers;

#[derive(Debug, Default)]
pub(crate) struct JobBatchAgenda {
    pub(crate) timers: Timers<QueueId>,
    /// The queues whose final jobs are on their way to other groups, with the cancellations that
    /// wait for the outcome.
    pub(crate) sending: BTreeMap<QueueId, Vec<Cancellation>>,
}

/// A request to cancel a batch.
#[derive(Debug)]
pub(crate) struct Cancellation {
    pub(crate) to: ReplyTo,
    pub(crate) batch: JobBatchRef,
    pub(crate) blocks: bool,
}

impl JobBatchAgenda {
    #[inline(never)]
    pub(crate) fn on_change(&mut self, queue: &Queue, now: Millis) {
        let id = queue.identity().id;
        let retention_ms = queue.settings().batch_retention_ms;
        let send = (!self.sending.contains_key(&id)).then_some(Task::SendFinalJob);
        let tasks = [Task::Finish, Task::RemoveJobs]
            .into_iter()
            .chain(Task::FORGET)
            .chain(send);
        let times = tasks.filter_map(|task| {
            let (at, _) = queue.job_batches().with_task(task).next()?;
            Some(at.after_ms(task.delay_ms(retention_ms)))
        });
        match times.min() {
            // A queue that has had its turn goes behind those that are due already.
            Some(at) => self.timers.advance(id, at.max(now)),
            None => self.timers.remove(id),
        }
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.sending.values().flatten().map(|it| it.to)
    }
}

impl Cancellation {
    pub(crate) fn reply(blocks: bool, result: Result<JobBatchUpdate, JobBatchError>) -> AdminReply {
        match blocks {
            true => Reply::BlockJobBatch(result).into(),
            false => Reply::CancelJobBatch(result).into(),
        }
    }
}
