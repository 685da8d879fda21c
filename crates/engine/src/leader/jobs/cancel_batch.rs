//! Removes the jobs of a cancelled batch, in one pass over their positions.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Filter;
use tanda_model::manage::job_batches::{JobBatchUpdate, Reply};
use tanda_model::manage::messages::RemovalStep;
use tanda_model::{AdminReply, ReplyTo};

use super::removal::{RemovalMode, Removing};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::job_batches::BatchReports;
use crate::record::job_batch::BatchNumber;

#[derive(Debug)]
pub(crate) struct Cancelling {
    number: BatchNumber,
    /// The position at which the next step begins.
    next: u64,
    step: Option<Removing>,
    /// The batch may be forgotten before the pass ends, so each slice updates this.
    update: JobBatchUpdate,
}

impl Cancelling {
    pub(crate) const fn new(number: BatchNumber, update: JobBatchUpdate) -> Self {
        Self {
            number,
            next: number,
            step: None,
            update,
        }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        index: QueueIndex,
        owner: ReplyTo,
    ) -> Option<AdminReply> {
        if self.step.is_none()
            && let Some(request) = self.next_step(core, index)
        {
            let mode = RemovalMode::CancelledBatches;
            self.step = Some(Removing::start(
                core.queue_mut(index),
                index,
                owner,
                request,
                mode,
            ));
        }
        if let Some(result) = self.step.as_mut().and_then(|it| it.advance(cx, core)) {
            self.step = None;
            self.next = result.map_or(u64::MAX, |it| it.next);
        }
        if let Some(report) = BatchReports::new(core.queue(index), cx.now).one(self.number) {
            self.update.batch = report;
        }
        (self.step.is_none() && self.next_step(core, index).is_none()).then(|| self.reply())
    }

    pub(super) fn reply(&self) -> AdminReply {
        Reply::CancelJobBatch(Ok(self.update.clone())).into()
    }

    fn next_step(&self, core: &LeaderCore, index: QueueIndex) -> Option<RemovalStep> {
        let queue = core.queue(index);
        let batch = queue.batches().get(self.number)?;
        let positions = self.next..batch.last_position.saturating_add(1);
        (batch.jobs.pending > 0 && !positions.is_empty()).then(|| RemovalStep {
            queue: queue.identity().id,
            positions,
            filter: Filter::default(),
            count: u64::MAX,
            dry_run: false,
        })
    }
}
