//! Answers the requests about job batches.

use std::collections::VecDeque;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::{
    BlockJobBatch, CancelJobBatch, CloseJobBatch, JobBatchError, JobBatchRef, JobBatchReport,
    JobBatchState, JobBatchUpdate, NAME_BYTES_MAX, Reply, Request, parse_name,
};
use tanda_model::{Feature, ReplyTo, VhostId};

use super::storable;
use crate::leader::agenda::job_batches::Cancellation;
use crate::leader::context::Cx;
use crate::leader::inspect::job_batches::JobBatchReports;
use crate::leader::inspect::operations::cancel_job_batch::Cancelling;
use crate::leader::inspect::operations::{Operation, Work};
use crate::leader::store::QueueStore;
use crate::leader::store::job_batches::{JobBatchLog, ended_max, ended_max_for_small_keys};
use crate::record::job_batch::{Fate, JobBatch, JobBatchNumber};

/// The cancellations of one queue that may wait for the outcome of its final jobs.
const HELD_MAX: usize = 256;
/// The batches of one name that a cancellation ends.
const NAMESAKES_MAX: usize = 1024;
/// A restriction may be another tenant's fault, so it spares one with fewer final jobs than this.
const SPARED_FINAL_JOBS: u64 = 16;
/// With this many long operations, a cancellation leaves its removal to the background.
const OPERATIONS_MAX: usize = 64;

#[derive(derive_more::Constructor)]
pub(crate) struct JobBatchAdmin<'a> {
    store: &'a mut QueueStore,
    operations: &'a mut VecDeque<Operation>,
}

impl JobBatchAdmin<'_> {
    pub(crate) fn on_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let (vhost, queue) = request.queue();
        let index = self.find_queue(vhost, queue);
        let reply = match request {
            Request::CancelJobBatch(CancelJobBatch { batch }) => {
                let blocks = false;
                return self.on_cancel(cx, Cancellation { to, batch, blocks });
            }
            Request::BlockJobBatch(BlockJobBatch { batch }) => {
                let blocks = true;
                return self.on_cancel(cx, Cancellation { to, batch, blocks });
            }
            Request::CheckFinalJob(it) => Reply::CheckFinalJob(
                (index.ok()).and_then(|index| storable::check(self.store, index, &it)),
            ),
            Request::CloseJobBatch(it) => {
                Reply::CloseJobBatch(index.and_then(|index| self.close(cx, index, it, false)))
            }
            Request::CloseJobBatchStrictly(it) => Reply::CloseJobBatchStrictly(
                index.and_then(|index| self.close(cx, index, it.close, true)),
            ),
            Request::DropStoredFinalJob(it) => Reply::DropStoredFinalJob(
                index.and_then(|index| self.drop_stored_final_job(cx, index, &it.batch)),
            ),
            Request::ShowFailedJobBatches(_) => Reply::ShowFailedJobBatches(
                (index.ok()).and_then(|index| self.reports(cx, index).failed()),
            ),
            Request::ShowJobBatch(it) => Reply::ShowJobBatch(
                index.and_then(|index| self.report(cx, index, self.find(index, &it.batch)?.0)),
            ),
            Request::ListJobBatches(it) => {
                Reply::ListJobBatches(index.map(|index| self.reports(cx, index).page(&it)))
            }
            Request::SummarizeJobBatches(_) => Reply::SummarizeJobBatches(
                index.map(|index| self.reports(cx, index).summary().into()),
            ),
        };
        cx.answer(to, reply.into());
    }

    pub(super) fn on_cancel(&mut self, cx: &mut Cx<'_>, request: Cancellation) {
        let Cancellation { to, blocks, .. } = request;
        if let Some(result) = self.cancel(cx, request).transpose() {
            cx.answer(to, Cancellation::reply(blocks, result));
        }
    }

    fn close(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        request: CloseJobBatch,
        is_strict: bool,
    ) -> Result<JobBatchUpdate, JobBatchError> {
        if is_strict && !self.store.config().supports(Feature::FailedJobBatches) {
            return Err(JobBatchError::NeedsFinalize);
        }
        if let Some(job) = &request.then {
            job.check().map_err(JobBatchError::Invalid)?;
        }
        let (number, mut batch) = match self.find(index, &request.batch) {
            Ok((number, batch)) => (number, batch.clone()),
            Err(JobBatchError::NotFound) if request.allow_empty => {
                self.empty_batch(cx, index, &request.batch, request.then.is_some())?
            }
            Err(error) => return Err(error),
        };
        let is_new_job = (request.then.as_ref()).is_some_and(|it| !batch.has_final_job(it));
        let is_changed = match batch.state {
            JobBatchState::Open => true,
            JobBatchState::Closed if batch.then.is_none() => is_new_job,
            JobBatchState::Cancelled | JobBatchState::Blocked => false,
            JobBatchState::Closed | JobBatchState::Finished | JobBatchState::Failed => {
                if is_new_job {
                    return Err(JobBatchError::OtherFinalJob);
                }
                false
            }
        };
        if is_changed {
            if let Some(mut job) = request.then {
                self.check_room(cx, index, &batch.key, job.content_bytes())?;
                // A decoded request may share a much larger buffer.
                job.payload = job.payload.to_vec().into();
                job.content_type.take_if(|it| it.is_empty());
                batch.then = Some(Arc::from(job));
                batch.is_strict = is_strict;
            }
            batch.state = batch.state_by_counts();
            batch.active_at = batch.active_at.max(cx.now);
            JobBatchLog::new(self.store, index).set(cx, number, batch);
        }
        let batch = self.report(cx, index, number)?;
        Ok(JobBatchUpdate { is_changed, batch })
    }

    fn empty_batch(
        &self,
        cx: &Cx<'_>,
        index: QueueIndex,
        it: &JobBatchRef,
        has_final_job: bool,
    ) -> Result<(JobBatchNumber, JobBatch), JobBatchError> {
        let queue = self.store.queue(index);
        if queue.job_batches().is_full(&it.fairness_key) {
            return Err(JobBatchError::TooMany);
        }
        let has_room = queue.job_batches().has_room_for_empty(
            &it.fairness_key,
            ended_max(self.store),
            ended_max_for_small_keys(self.store),
        );
        if has_final_job && !has_room {
            return Err(JobBatchError::NoRoom(format!(
                "the queue remembers {} batches without jobs, and has no room for another of this \
                 fairness key; try again later, or lower batch-retention",
                queue.job_batches().empty_total()
            )));
        }
        let key = &it.fairness_key;
        self.check_room(cx, index, key, key.len() + it.name.len())?;
        let lasting = self.store.lasting(queue.identity().vhost);
        lasting.check().map_err(JobBatchError::NoRoom)?;
        Ok((
            queue.next_position(),
            JobBatch::new(&it.fairness_key, &it.name, cx.now),
        ))
    }

    fn check_room(
        &self,
        cx: &Cx<'_>,
        index: QueueIndex,
        key: &str,
        bytes: usize,
    ) -> Result<(), JobBatchError> {
        let store = &*self.store;
        if store.space().is_full || !cx.journal.has_room_for(bytes) {
            let text = format!("{}; try again later", store.space().shortage);
            return Err(JobBatchError::NoRoom(text));
        }
        let (pressure, own) = (
            store.pressure(),
            store.queue(index).job_batches().counts_of(key),
        );
        let is_spared = own.closed + own.waiting_final_jobs < SPARED_FINAL_JOBS;
        let mut limits = pressure.on_queue(store.queues(), index);
        match limits.find(|it| !is_spared || pressure.is_refusing(*it)) {
            Some(limit) => Err(JobBatchError::NoRoom(pressure.describe(limit))),
            None => Ok(()),
        }
    }

    /// `None` if the reply follows later.
    fn cancel(
        &mut self,
        cx: &mut Cx<'_>,
        request: Cancellation,
    ) -> Result<Option<JobBatchUpdate>, JobBatchError> {
        let Cancellation { to, blocks, .. } = request;
        let index = self.find_queue(request.batch.vhost, &request.batch.queue)?;
        let (number, batch) = match self.find(index, &request.batch) {
            Err(JobBatchError::NotFound) if blocks => {
                return self.block_unknown(cx, index, &request.batch).map(Some);
            }
            found => found?,
        };
        let table = self.store.queue(index).job_batches();
        let mut cancelled = Vec::from_iter(table.cancellable_namesakes(batch).take(NAMESAKES_MAX));
        // Only the newest batch of a name can block it.
        let has_effect = match blocks {
            true => cancelled.contains(&number),
            false => !cancelled.is_empty(),
        };
        if !has_effect && batch.state == JobBatchState::Finished {
            return Err(JobBatchError::Finished);
        }
        let is_in_doubt = |it: &JobBatchNumber| {
            table.get(*it).is_some_and(|it| it.waiting_job().is_some())
                && !table.retry(*it).is_refused
        };
        if self.store.config().has_groups && cancelled.iter().any(is_in_doubt) {
            return self.hold(index, request).map(|()| None);
        }
        if blocks && batch.state == JobBatchState::Cancelled {
            cancelled.insert(0, number);
        }
        let is_changed = !cancelled.is_empty();
        let number = cancelled.first().copied().unwrap_or(number);
        for number in cancelled.into_iter().rev() {
            JobBatchLog::new(self.store, index).cancel(cx, number, blocks);
        }
        let batch = self.report(cx, index, number)?;
        let update = JobBatchUpdate { is_changed, batch };
        if update.batch.jobs.pending == 0 || self.operations.len() >= OPERATIONS_MAX {
            return Ok(Some(update));
        }
        let queue = self.store.queue(index);
        let work = Work::CancelJobBatch(
            Cancelling::of_request(queue.job_batches(), number, update, blocks).into(),
        );
        self.operations.push_back(Operation::of(queue, to, work));
        Ok(None)
    }

    fn block_unknown(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        it: &JobBatchRef,
    ) -> Result<JobBatchUpdate, JobBatchError> {
        let (number, mut batch) = self.empty_batch(cx, index, it, false)?;
        batch.state = JobBatchState::Blocked;
        JobBatchLog::new(self.store, index).set(cx, number, batch);
        Ok(JobBatchUpdate {
            is_changed: true,
            batch: self.report(cx, index, number)?,
        })
    }

    fn drop_stored_final_job(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        it: &JobBatchRef,
    ) -> Result<(), JobBatchError> {
        let (number, batch) = self.find(index, it)?;
        if batch.fate == Some(Fate::Stored) {
            JobBatchLog::new(self.store, index).cancel(cx, number, false);
        }
        Ok(())
    }

    /// A final job that another group may have stored cannot be reported as dropped.
    fn hold(&mut self, index: QueueIndex, request: Cancellation) -> Result<(), JobBatchError> {
        const IN_DOUBT: &str = "the final job's queue has not answered yet, and may have stored \
            the job; try again later";
        let id = self.store.queue(index).identity().id;
        let held = self.store.agenda_mut().job_batches.sending.get_mut(&id);
        held.filter(|it| it.len() < HELD_MAX)
            .map(|it| it.push(request))
            .ok_or_else(|| JobBatchError::NoRoom(IN_DOUBT.to_owned()))
    }

    fn find_queue(&self, vhost: VhostId, name: &str) -> Result<QueueIndex, JobBatchError> {
        self.store
            .find_in(vhost, name)
            .ok_or(JobBatchError::QueueNotFound)
    }

    fn find(
        &self,
        index: QueueIndex,
        it: &JobBatchRef,
    ) -> Result<(JobBatchNumber, &JobBatch), JobBatchError> {
        check_names(it).map_err(JobBatchError::Invalid)?;
        let queue = self.store.queue(index);
        let error = match queue.settings().batch_header {
            Some(_) => JobBatchError::NotFound,
            None => JobBatchError::NoJobBatchHeader,
        };
        queue
            .job_batches()
            .find(&it.fairness_key, &it.name)
            .ok_or(error)
    }

    fn report(
        &self,
        cx: &Cx<'_>,
        index: QueueIndex,
        number: JobBatchNumber,
    ) -> Result<Box<JobBatchReport>, JobBatchError> {
        self.reports(cx, index)
            .one(number)
            .ok_or(JobBatchError::NotFound)
    }

    fn reports(&self, cx: &Cx<'_>, index: QueueIndex) -> JobBatchReports<'_> {
        JobBatchReports::new(self.store.queue(index), cx.now)
    }
}

fn check_names(it: &JobBatchRef) -> Result<(), String> {
    let len = it.fairness_key.len();
    if len > u16::MAX.into() {
        return Err(format!(
            "the fairness key has {len} bytes; use at most {}",
            u16::MAX
        ));
    }
    match (parse_name(it.name.as_bytes()), it.name.len()) {
        (Some(_), _) => Ok(()),
        (None, 1..=NAME_BYTES_MAX) => Err(format!(
            "a URL cannot have the batch name '{}'; use another",
            it.name
        )),
        (None, len) => Err(format!(
            "the batch's name has {len} bytes; use 1 to {NAME_BYTES_MAX}"
        )),
    }
}
