//! Does the tasks of job batches when they are due.

use std::collections::VecDeque;

use tanda_model::cluster::call::ReturnKind;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::{FinalJob, JobBatchError};
use tanda_model::{Millis, QueueId};

use super::admin::JobBatchAdmin;
use super::final_jobs::FinalJobSender;
use crate::leader::agenda::job_batches::Cancellation;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::groups::calls::Calls;
use crate::leader::inspect::operations::cancel_job_batch::Cancelling;
use crate::leader::inspect::operations::{Operation, Work};
use crate::leader::store::job_batches::JobBatchLog;
use crate::record::job_batch::JobBatchNumber;
use crate::state::queue::job_batches::table::{Retry, Task};

/// The queues of one pass, and the batches of each for one task.
const PASS_QUEUES: usize = 4;
const TASK_BATCHES: usize = 128;
/// The wait for disk space, or for jobs that cannot be removed yet.
const RETRY_MS: u64 = 200;
const RETRY_MS_MAX: u64 = 10_000;
/// The batches that the deletion of a queue finishes, and the final jobs that it tries.
const DELETION_BATCHES: usize = 4096;

#[derive(derive_more::Constructor)]
pub(crate) struct JobBatchRunner<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    calls: &'a mut Calls,
    operations: &'a mut VecDeque<Operation>,
}

impl JobBatchRunner<'_> {
    #[inline]
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_QUEUES {
            let Some(id) = self.core.agenda_mut().job_batches.timers.pop_due(cx.now) else {
                break;
            };
            if let Some(index) = self.core.lookup().served(id) {
                self.run_queue(cx, index);
            }
        }
    }

    /// Finishes the batches whose last job has just left. With groups, their final jobs then become
    /// orphans.
    pub(crate) fn before_deletion(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue(index);
        if !queue.placement().is_here() {
            return;
        }
        for (_, number) in queue
            .job_batches()
            .with_task(Task::Finish)
            .take(DELETION_BATCHES)
            .collect::<Vec<_>>()
        {
            self.finish(cx, index, number);
        }
        if !self.core.config().has_groups {
            // Untried jobs come first.
            let waiting = self
                .core
                .queue(index)
                .job_batches()
                .with_task(Task::SendFinalJob);
            for (_, number) in waiting.take(DELETION_BATCHES).collect::<Vec<_>>() {
                self.sender(index).send(cx, &[number]);
            }
        }
    }

    pub(crate) fn on_relayed(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        numbers: &[JobBatchNumber],
        result: Option<ReturnKind>,
    ) {
        let held = self
            .core
            .agenda_mut()
            .job_batches
            .sending
            .remove(&id)
            .unwrap_or_default();
        let Some(index) = self.core.lookup().served(id) else {
            for Cancellation { to, blocks, .. } in held {
                let text = "the queue was moved or deleted meanwhile; try again".to_owned();
                cx.answer(
                    to,
                    Cancellation::reply(blocks, Err(JobBatchError::NoRoom(text))),
                );
            }
            return;
        };
        self.sender(index).on_relayed(cx, numbers, result);
        for request in held {
            JobBatchAdmin::new(self.core, self.operations).on_cancel(cx, request);
        }
        drop(self.core.changing(index));
    }

    #[inline(never)]
    fn run_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        for number in self.due(index, Task::Finish, cx.now) {
            self.finish(cx, index, number);
        }
        self.resume_cancellations(cx, index);
        let waiting = self.due(index, Task::SendFinalJob, cx.now);
        self.sender(index).send(cx, &waiting);
        for task in Task::FORGET {
            let numbers = self.due(index, task, cx.now);
            JobBatchLog::new(self.core, index).forget(cx, numbers);
        }
        // The bookkeeping sets the timer again.
        drop(self.core.changing(index));
    }

    fn due(&self, index: QueueIndex, task: Task, now: Millis) -> Vec<JobBatchNumber> {
        let queue = self.core.queue(index);
        let delay_ms = task.delay_ms(queue.settings().batch_retention_ms);
        let all = queue.job_batches().with_task(task).take(TASK_BATCHES);
        all.map_while(|(at, number)| (at.after_ms(delay_ms) <= now).then_some(number))
            .collect()
    }

    fn finish(&mut self, cx: &mut Cx<'_>, index: QueueIndex, number: JobBatchNumber) {
        let batch = self.core.queue(index).job_batches().get(number);
        let bytes = batch
            .and_then(|it| it.then.as_deref())
            .map(FinalJob::content_bytes);
        // The record repeats the final job, which must not use the space that is kept for acks.
        if bytes.is_some_and(|it| !cx.journal.has_room_for(it)) {
            return self.postpone(index, number, cx.now.after_ms(RETRY_MS));
        }
        JobBatchLog::new(self.core, index).update(cx, number, |it| it.state = it.state_by_counts());
    }

    /// Removes the jobs that requests or an earlier leader have left, in one pass for all batches.
    fn resume_cancellations(&mut self, cx: &Cx<'_>, index: QueueIndex) {
        let due = self.due(index, Task::RemoveJobs, cx.now);
        let queue = self.core.queue(index);
        let id = Some(queue.identity().id);
        let is_running =
            |it: &Operation| it.queue == id && matches!(it.work, Work::CancelJobBatch(_));
        if !due.is_empty() && !self.operations.iter().any(is_running) {
            let work = Work::CancelJobBatch(Cancelling::of_all(queue.job_batches()).into());
            self.operations
                .push_back(Operation::background(queue, work));
        }
        for number in due {
            let batch = self.core.queue(index).job_batches().get(number);
            let stuck_ms = batch.map_or(0, |it| it.active_at.until(cx.now));
            self.postpone(
                index,
                number,
                cx.now.after_ms(stuck_ms.clamp(RETRY_MS, RETRY_MS_MAX)),
            );
        }
    }

    fn postpone(&mut self, index: QueueIndex, number: JobBatchNumber, at: Millis) {
        JobBatchLog::new(self.core, index).retry(
            number,
            Retry {
                at,
                ..Retry::default()
            },
        );
    }

    fn sender(&mut self, index: QueueIndex) -> FinalJobSender<'_> {
        FinalJobSender::new(self.core, self.inbound, self.calls, index)
    }
}
