//! A batch of the fake. Its counts follow from the states of its jobs.

use super::JobState;
use super::named_batch::BatchId;
use crate::management::JobBatch;

/// Its jobs are indexes into the states that each method takes.
#[derive(Debug, Default)]
pub(super) struct FakeBatch {
    pub(super) id: BatchId,
    pub(super) jobs: Vec<usize>,
    pub(super) final_job: Option<usize>,
    pub(super) always: bool,
    pub(super) is_cancelled: bool,
}

impl FakeBatch {
    pub(super) fn counts(&self, states: &[JobState]) -> JobBatch {
        let count = |state| {
            let jobs = self.jobs.iter();
            jobs.filter(|it| states.get(**it) == Some(&state)).count() as u64
        };
        let (total, completed) = (self.jobs.len() as u64, count(JobState::Completed));
        let pending = count(JobState::Waiting) + count(JobState::Running);
        let state = match () {
            () if self.is_cancelled => "cancelled",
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

    pub(super) fn cancel(&mut self, states: &mut [JobState]) -> bool {
        let mut has_effect = self.jobs.is_empty() && self.final_job.is_none();
        for &index in self.jobs.iter().chain(&self.final_job) {
            if let Some(state @ (JobState::Waiting | JobState::Running)) = states.get_mut(index) {
                (*state, has_effect) = (JobState::Cancelled, true);
            }
        }
        has_effect && !std::mem::replace(&mut self.is_cancelled, true)
    }

    /// The further headers of the final job, if it may run now.
    pub(super) fn final_headers(&self, states: &[JobState]) -> Option<[(String, String); 5]> {
        let counts = self.counts(states);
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
