//! Logs and applies changes of job batches.

use tanda_model::Feature;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::JobBatchState;

use super::QueueStore;
use crate::leader::context::Cx;
use crate::record::job_batch::{Fate, JobBatch, JobBatchNumber, JobBatchRecord};
use crate::state::messages::MessageChange;
use crate::state::queue::job_batches::JobBatches;
use crate::state::queue::job_batches::changes::JobBatchChange;
use crate::state::queue::job_batches::table::Retry;
use crate::state::queue::mixed;

/// A queue remembers this many ended batches, or one for this much free memory.
const ENDED_MIN: usize = 1024;
const BYTES_PER_ENDED: usize = 4096;

/// A record holds a batch's counts, so no `Stored` record may be open.
#[derive(derive_more::Constructor)]
pub(crate) struct JobBatchLog<'a> {
    store: &'a mut QueueStore,
    index: QueueIndex,
}

impl JobBatchLog<'_> {
    pub(crate) fn write(&mut self, cx: &mut Cx<'_>, record: &JobBatchRecord) {
        let id = self.store.queue(self.index).identity().id;
        cx.journal.append(&record.to_bytes(id, cx.now));
        self.apply(JobBatchChange::Record(record));
    }

    pub(crate) fn set(&mut self, cx: &mut Cx<'_>, number: JobBatchNumber, batch: JobBatch) {
        let key = batch.key.clone();
        self.write(cx, &JobBatchRecord::Set(number, batch));
        // More than the record can add, so that the batches shrink to a lower limit.
        for _ in 0..2 {
            let surplus = self
                .store
                .queue(self.index)
                .job_batches()
                .surplus(&key, ended_max(self.store));
            self.forget(cx, Vec::from_iter(surplus.filter(|it| *it != number)));
        }
    }

    pub(crate) fn update(
        &mut self,
        cx: &mut Cx<'_>,
        number: JobBatchNumber,
        change: impl FnOnce(&mut JobBatch),
    ) {
        if let Some(mut batch) = self
            .store
            .queue(self.index)
            .job_batches()
            .get(number)
            .cloned()
        {
            change(&mut batch);
            batch.active_at = batch.active_at.max(cx.now);
            self.set(cx, number, batch);
        }
    }

    /// Ends a batch without its final job. The caller removes the other jobs.
    pub(crate) fn cancel(&mut self, cx: &mut Cx<'_>, number: JobBatchNumber, blocks: bool) {
        self.update(cx, number, |it| {
            it.state = match blocks || it.state == JobBatchState::Blocked {
                true => JobBatchState::Blocked,
                false => JobBatchState::Cancelled,
            };
            it.end_final_job(Fate::Dropped);
        });
    }

    /// Takes the batch of each replaced job. Call it after their removal: a crash in between then
    /// fails a batch, and hides no later loss.
    pub(crate) fn count_replaced(&mut self, cx: &mut Cx<'_>, numbers: &[JobBatchNumber]) {
        if self.store.config().supports(Feature::FailedJobBatches) {
            for run in numbers.chunk_by(PartialEq::eq) {
                if let Some(&number) = run.first() {
                    self.write(cx, &JobBatchRecord::Replaced(number, run.len() as u64));
                }
            }
        }
    }

    pub(crate) fn forget(&mut self, cx: &mut Cx<'_>, mut numbers: Vec<JobBatchNumber>) {
        if !numbers.is_empty() {
            numbers.sort_unstable();
            self.write(cx, &JobBatchRecord::Forgotten(numbers));
        }
    }

    pub(crate) fn retry(&mut self, number: JobBatchNumber, retry: Retry) {
        self.apply(JobBatchChange::Retry(number, retry));
    }

    /// Counts the jobs that a backup or a salvage has left out as failed. If a page is unreadable,
    /// the counts stay as they are.
    pub(crate) fn recount(&mut self, cx: &mut Cx<'_>) -> Option<()> {
        let (queues, storage) = self.store.queues_and_storage();
        let queue = queues.at(self.index);
        queue
            .job_batches
            .as_ref()
            .filter(|it| it.needs_recount(queue))?;
        let mut found = JobBatches::count_in_memory(queue);
        let mut bytes = Vec::new();
        for page in queue.mixed.after(0) {
            let images = mixed::read(storage, cx.journal, queue.identity().id, page, &mut bytes)?;
            for number in images.iter().filter_map(|it| it.job_batch) {
                *found.entry(number).or_default() += 1;
            }
        }
        let wrong = queue.job_batches().from(0).filter_map(|(number, it)| {
            let pending = found.get(&number).copied().unwrap_or(0);
            (pending != it.jobs.pending).then_some((number, pending))
        });
        for (number, pending) in wrong.collect::<Vec<_>>() {
            self.update(cx, number, |it| {
                it.jobs.failed += it.jobs.pending.saturating_sub(pending);
                it.jobs.pending = pending;
            });
        }
        Some(())
    }

    fn apply(&mut self, change: JobBatchChange<'_>) {
        self.store
            .apply(self.index, MessageChange::JobBatch(change));
    }
}

/// No consumer frees ended batches, so they must not cause a restriction of their queue.
pub(crate) fn ended_max(store: &QueueStore) -> usize {
    ended_max_beside(store, store.queue_bytes)
}

/// Twice the highest [`ended_max`], so that no single key can have reached it earlier.
pub(crate) fn ended_max_for_small_keys(store: &QueueStore) -> usize {
    ended_max_beside(store, 0).saturating_mul(2)
}

fn ended_max_beside(store: &QueueStore, used_bytes: usize) -> usize {
    let Ok(limit @ 1..) = usize::try_from(store.config.memory_limit_bytes) else {
        return usize::MAX;
    };
    let free_bytes = (limit / 2).saturating_sub(used_bytes);
    ENDED_MIN.max(free_bytes / BYTES_PER_ENDED)
}
