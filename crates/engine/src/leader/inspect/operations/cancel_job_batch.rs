//! Removes the jobs of cancelled job batches, in one pass over their positions.

use core::ops::Range;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Filter;
use tanda_model::manage::job_batches::{JobBatchError, JobBatchUpdate};
use tanda_model::manage::messages::RemovalStep;
use tanda_model::{AdminReply, ReplyTo};

use super::removal::{RemovalMode, Removing};
use crate::leader::agenda::job_batches::Cancellation;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::job_batches::JobBatchReports;
use crate::leader::queue::Queue;
use crate::record::job_batch::JobBatchNumber;
use crate::state::queue::job_batches::table::{JobBatchTable, Task};

/// The batches whose positions one pass is sure to cover.
const BATCHES_MAX: usize = 16 * 1024;

#[derive(Debug)]
pub(crate) struct Cancelling {
    positions: Range<u64>,
    step: Option<Removing>,
    /// The batch of a request. It may be forgotten during the pass, so each slice updates this.
    requested: Option<(JobBatchNumber, JobBatchUpdate)>,
    blocks: bool,
}

impl Cancelling {
    pub(crate) fn of_request(
        table: &JobBatchTable,
        number: JobBatchNumber,
        update: JobBatchUpdate,
        blocks: bool,
    ) -> Self {
        Self {
            positions: positions_of(table, number),
            step: None,
            requested: Some((number, update)),
            blocks,
        }
    }

    pub(crate) fn of_all(table: &JobBatchTable) -> Self {
        let all = table.with_task(Task::RemoveJobs).take(BATCHES_MAX);
        let ranges = all.map(|(_, number)| positions_of(table, number));
        let positions = ranges.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
        Self {
            positions: positions.unwrap_or_default(),
            step: None,
            requested: None,
            blocks: false,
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
            && let Some(request) = self.next_step(core.queue(index))
        {
            let mode = RemovalMode::CancelledJobBatches;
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
            self.positions.start = result.map_or(u64::MAX, |it| it.next);
        }
        let queue = core.queue(index);
        if let Some((number, update)) = &mut self.requested
            && let Some(report) = JobBatchReports::new(queue, cx.now).one(*number)
        {
            update.batch = report;
        }
        (self.step.is_none() && self.next_step(queue).is_none()).then(|| self.reply())
    }

    pub(super) fn reply(&self) -> AdminReply {
        let update = self.requested.as_ref().map(|(_, it)| it.clone());
        Cancellation::reply(self.blocks, update.ok_or(JobBatchError::NotFound))
    }

    fn next_step(&self, queue: &Queue) -> Option<RemovalStep> {
        queue.job_batches().with_task(Task::RemoveJobs).next()?;
        (!self.positions.is_empty()).then(|| RemovalStep {
            queue: queue.identity().id,
            positions: self.positions.clone(),
            filter: Filter::default(),
            count: u64::MAX,
            dry_run: false,
        })
    }
}

fn positions_of(table: &JobBatchTable, number: JobBatchNumber) -> Range<u64> {
    number
        ..table
            .get(number)
            .map_or(number, |it| it.last_position.saturating_add(1))
}
