//! A batch of the fake. Its counts follow from the states of its jobs.

use tanda_api::report::JobState;

use super::fake_job::FakeJob;
use super::named_batch::BatchId;
use crate::Receipt;
use crate::management::{JobBatch, ManagementError};

/// Its jobs are indexes into the list that each method takes.
#[derive(Debug, Default)]
pub(super) struct FakeBatch {
    pub(super) id: BatchId,
    jobs: Vec<usize>,
    pub(super) final_job: Option<usize>,
    pub(super) always: bool,
    pub(super) is_open: bool,
    is_cancelled: bool,
}

impl FakeBatch {
    pub(super) fn new(id: BatchId) -> Self {
        Self {
            id,
            is_open: true,
            ..Self::default()
        }
    }

    /// Whether a new job of the batch's name joins it, instead of starting another.
    pub(super) fn takes_jobs(&self, all: &[FakeJob]) -> bool {
        !matches!(&*self.counts(all).state, "failed" | "finished")
    }

    /// Adds the new jobs. Fails if the batch is open, and would not count a duplicate's original.
    pub(super) fn add(
        &mut self,
        receipts: &[Receipt],
        all: &mut [FakeJob],
    ) -> Result<(), ManagementError> {
        let (duplicates, new): (Vec<&Receipt>, Vec<_>) =
            receipts.iter().partition(|it| it.duplicate);
        self.jobs.extend(new.iter().map(|it| FakeJob::index(it.id)));
        if self.is_cancelled {
            self.cancel(all);
        }
        let mut originals = duplicates.iter().map(|it| FakeJob::index(it.id));
        let is_counted = |index| {
            self.jobs.contains(&index)
                || all
                    .get(index)
                    .is_some_and(|it: &FakeJob| it.state == JobState::Completed)
        };
        if !self.is_open || originals.all(is_counted) {
            return Ok(());
        }
        let problem = "a job is a duplicate of one outside the batch that has not completed; give \
                       it another idempotency key";
        Err(ManagementError::conflict(
            "batch_duplicate",
            problem.to_owned(),
        ))
    }

    pub(super) fn members<'a>(&self, all: &'a [FakeJob]) -> impl Iterator<Item = &'a FakeJob> {
        self.jobs.iter().filter_map(|it| all.get(*it))
    }

    pub(super) fn counts(&self, all: &[FakeJob]) -> JobBatch {
        let count = |state| self.members(all).filter(|it| it.state == state).count() as u64;
        let (total, completed) = (self.jobs.len() as u64, count(JobState::Completed));
        let pending = count(JobState::Waiting) + count(JobState::Running);
        let state = match () {
            () if self.is_cancelled => "cancelled",
            () if self.is_open => "open",
            () if pending > 0 => "closed",
            () if self.final_job.is_some() && !self.always && completed < total => "failed",
            () => "finished",
        };
        JobBatch {
            name: self.id.name.clone(),
            fairness_key: self.id.tenant.clone(),
            state: state.to_owned(),
            total,
            pending,
            completed,
            failed: count(JobState::Failed),
            removed: count(JobState::Cancelled),
            created_at_ms: 0,
            final_job: None,
            changed: false,
        }
    }

    /// The state and error of a continuation whose final job cannot run, or not yet.
    pub(super) fn obstacle(&self, all: &[FakeJob]) -> Option<(JobState, Option<String>)> {
        if self.is_cancelled {
            return Some((JobState::Cancelled, None));
        }
        if let Some(part) = self.members(all).find(|it| it.state == JobState::Failed) {
            return Some((JobState::Failed, part.report().error));
        }
        let is_pending = self.members(all).any(|it| !it.state.is_final());
        is_pending.then_some((JobState::Running, None))
    }

    pub(super) fn cancel(&mut self, all: &mut [FakeJob]) -> bool {
        let mut has_effect = std::mem::take(&mut self.is_open);
        for &index in self.jobs.iter().chain(&self.final_job) {
            has_effect |= all
                .get_mut(index)
                .is_some_and(|it| it.end(JobState::Cancelled));
        }
        has_effect && !std::mem::replace(&mut self.is_cancelled, true)
    }

    /// The further headers of the final job, if it may run now.
    pub(super) fn final_headers(&self, all: &[FakeJob]) -> Option<[(String, String); 5]> {
        let counts = self.counts(all);
        let headers = [
            ("x-batch", self.id.name.clone()),
            ("x-batch-queue", self.id.queue.clone()),
            ("x-batch-completed", counts.completed.to_string()),
            ("x-batch-failed", counts.failed.to_string()),
            ("x-batch-removed", counts.removed.to_string()),
        ];
        (counts.state == "finished").then(|| headers.map(|(name, value)| (name.to_owned(), value)))
    }
}
