//! The jobs and batches of a fake, with the broker's rules for them.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use tanda_api::report::{JobReport, JobState, PartCounts, PartResults};

use super::continuation::Prepared;
use super::definition::Spec;
use super::fake_batch::FakeBatch;
use super::fake_job::FakeJob;
use super::list::List;
use super::message::TRACK_HEADER;
use super::named_batch::BatchId;
use super::{JobError, JobHandle, JobMessage, ListedJob};
use crate::management::{CancelOptions, JobBatch, ManagementError};
use crate::settle::ItemValue;
use crate::{MessageId, Receipt};

/// How often a final job may continue in turn.
const DEPTH_MAX: u32 = 16;

#[derive(Debug, Default)]
pub(super) struct FakeQueues {
    /// In the order of sending, which is also the order of the runs.
    pub(super) jobs: Vec<FakeJob>,
    /// The number of jobs that have had their turn.
    drained: usize,
    /// The latest job of each queue and idempotency key, and whether it makes others duplicates.
    keys: BTreeMap<(String, String), (usize, bool)>,
    /// The failed jobs whose handlers on `NAME.dlq` have not run.
    dead_letters: BTreeMap<MessageId, JobMessage>,
    /// The last of a name is its newest.
    batches: Vec<FakeBatch>,
}

impl FakeQueues {
    pub(super) fn record(&mut self, message: JobMessage) -> Receipt {
        let index = self.jobs.len();
        if let Some(key) = message.idempotency_key.clone() {
            let key = (message.queue.clone(), key);
            if let Some(&(original, true)) = self.keys.get(&key)
                && let Some(job) = self.jobs.get(original)
            {
                return Receipt {
                    id: job.id,
                    duplicate: true,
                };
            }
            self.keys.insert(key, (index, true));
        }
        let job = FakeJob::new(index, message);
        let receipt = Receipt {
            id: job.id,
            duplicate: false,
        };
        self.jobs.push(job);
        receipt
    }

    /// Starts the next job that may run.
    pub(super) fn start_next(&mut self) -> Option<(MessageId, JobMessage)> {
        loop {
            let index = self.drained;
            let headers = self.further_headers(self.jobs.get(index)?);
            self.drained += 1;
            let job = self.jobs.get_mut(index)?;
            if let Some(headers) = headers {
                job.state = JobState::Running;
                let mut message = job.message.clone();
                message.headers.extend(headers);
                return Some((job.id, message));
            }
        }
    }

    pub(super) const fn undrained(&self) -> usize {
        self.jobs.len() - self.drained
    }

    pub(super) fn is_cancelled(&self, id: MessageId) -> bool {
        let job = self.jobs.get(FakeJob::index(id));
        job.is_some_and(|it| it.state == JobState::Cancelled)
    }

    pub(super) fn set_progress(&mut self, id: MessageId, json: String) {
        if let Some(job) = self.running(id) {
            job.progress = Some(json);
        }
    }

    pub(super) fn complete(&mut self, id: MessageId, result: Option<ItemValue>) {
        if let Some(job) = self.running(id) {
            job.end(JobState::Completed);
            job.result = result;
        }
    }

    pub(super) fn fail(&mut self, id: MessageId, error: String) {
        let Some(job) = self.running(id) else { return };
        job.end(JobState::Failed);
        job.error = Some(error);
        let (letter, successor) = (job.dead_letter(), job.successor());
        self.dead_letters.insert(id, letter);
        if let Some(successor) = successor {
            self.record(successor);
        }
    }

    pub(super) fn take_dead_letter(
        &mut self,
        is_wanted: impl Fn(&JobMessage) -> bool,
    ) -> Option<(MessageId, JobMessage)> {
        self.dead_letters
            .extract_if(.., |_, it| is_wanted(it))
            .next()
    }

    pub(super) fn report(&self, handle: &JobHandle) -> JobReport {
        let first = self.find(handle);
        let Some(mut job) = first.and_then(|it| self.jobs.get(it)) else {
            return JobReport::default();
        };
        let id = Some(job.id.to_string());
        let mut parts = None;
        while let Some(batch) = job.link.and_then(|it| self.batches.get(it)) {
            let JobBatch {
                total,
                pending,
                completed,
                failed,
                removed,
                ..
            } = batch.counts(&self.jobs);
            parts = Some(PartCounts {
                total,
                pending,
                completed,
                failed,
                removed,
            });
            if let Some((state, error)) = batch.obstacle(&self.jobs) {
                return JobReport {
                    state,
                    id,
                    parts,
                    error,
                    ..JobReport::default()
                };
            }
            let Some(next) = batch.final_job.and_then(|it| self.jobs.get(it)) else {
                break;
            };
            job = next;
        }
        JobReport {
            id,
            parts,
            ..job.report()
        }
    }

    pub(super) fn cancel(
        &mut self,
        handle: &JobHandle,
        options: CancelOptions,
    ) -> Result<bool, JobError> {
        let mut last = self.find(handle);
        let mut link = None;
        while let Some(batch) = last.and_then(|it| self.jobs.get(it)?.link) {
            link = Some(batch);
            last = self.batches.get(batch).and_then(|it| it.final_job);
        }
        let Some(job) = last.and_then(|it| self.jobs.get_mut(it)) else {
            return Ok(false);
        };
        if job.state == JobState::Running && !options.force {
            let problem = "the job is running; cancel it with force".to_owned();
            return Err(ManagementError::conflict("message_leased", problem).into());
        }
        let is_cancelled = match link.and_then(|it| self.batches.get_mut(it)) {
            Some(batch) => batch.cancel(&mut self.jobs),
            None => job.end(JobState::Cancelled),
        };
        if let Some((_, drops_duplicates)) = self.keys.get_mut(&key_of(handle)) {
            *drops_duplicates &= !options.forget_key;
        }
        Ok(is_cancelled)
    }

    pub(super) fn list<A: DeserializeOwned>(
        &self,
        spec: &Spec,
        list: List,
        limit: usize,
    ) -> Vec<ListedJob<A>> {
        let jobs = self.jobs.iter().filter(|job| {
            let is_listed = match list {
                List::Waiting => self.further_headers(job).is_some(),
                List::Failed => self.dead_letters.contains_key(&job.id),
            };
            let message = &job.message;
            is_listed && message.queue == spec.queue && spec.names().any(|it| it == message.name())
        });
        let listed = jobs.take(limit).map(|job| ListedJob {
            id: job.id.to_string(),
            args: serde_json::from_str(&job.message.payload).ok(),
            tenant: job.message.fairness_key.clone(),
            attempts: job.error.is_some().into(),
            error: job.error.clone(),
        });
        listed.collect()
    }

    /// Adds the new jobs among `receipts` to a batch, and closes it. `final_job` has the message,
    /// and whether it runs after failures too.
    pub(super) fn close_batch(
        &mut self,
        id: BatchId,
        receipts: &[Receipt],
        final_job: Option<(JobMessage, bool)>,
    ) -> Result<JobBatch, JobError> {
        let has_new_jobs = receipts.iter().any(|it| !it.duplicate);
        let known = self.batches.iter().enumerate().rfind(|(_, it)| it.id == id);
        let known = known.filter(|(_, it)| !has_new_jobs || it.takes_jobs(&self.jobs));
        let index = known.map_or(self.batches.len(), |it| it.0);
        let batch = match self.batches.get_mut(index) {
            Some(batch) => batch,
            None => self.batches.push_mut(FakeBatch::new(id)),
        };
        batch.add(receipts, &mut self.jobs)?;
        if std::mem::take(&mut batch.is_open)
            && let Some((message, always)) = final_job
        {
            (batch.final_job, batch.always) = (Some(self.jobs.len()), always);
            let job = FakeJob::new(self.jobs.len(), message);
            self.jobs.push(FakeJob {
                final_of: Some(index),
                ..job
            });
        }
        Ok(batch.counts(&self.jobs))
    }

    pub(super) fn batch_counts(&self, id: &BatchId) -> Option<JobBatch> {
        let batch = self.batches.iter().rfind(|it| it.id == *id)?;
        Some(batch.counts(&self.jobs))
    }

    pub(super) fn cancel_batch(&mut self, id: &BatchId) -> bool {
        let batch = match self.batches.iter_mut().rfind(|it| it.id == *id) {
            Some(batch) => batch,
            None => self.batches.push_mut(FakeBatch::new(id.clone())),
        };
        batch.cancel(&mut self.jobs)
    }

    /// Stores a continuation, unless its parent was cancelled.
    pub(super) fn continue_job(
        &mut self,
        parent: MessageId,
        mut prepared: Prepared,
    ) -> Result<(), JobError> {
        let link = self.batches.len();
        let job = self.jobs.get_mut(FakeJob::index(parent));
        let Some(job) = job.filter(|it| it.state != JobState::Cancelled) else {
            return Ok(());
        };
        if job.depth > DEPTH_MAX {
            return Err(JobError::Invalid(format!(
                "a final job has continued {DEPTH_MAX} times, which is the limit; send a new job"
            )));
        }
        // The handler of a dead letter leaves the report of the failed job alone.
        job.link = (job.state == JobState::Running).then_some(link);
        let depth = job.depth + 1;
        let id = BatchId {
            queue: prepared.queue.clone(),
            tenant: job.message.fairness_key.clone(),
            name: format!("tanda:{parent}"),
        };
        let parts = prepared.take_parts(&id.name).into_iter();
        let receipts: Vec<_> = parts.map(|it| self.record(it)).collect();
        let mut then = prepared.then;
        then.headers
            .insert(TRACK_HEADER.to_owned(), format!("{}:final", id.name));
        self.close_batch(id, &receipts, Some((then, false)))?;
        self.jobs
            .last_mut()
            .into_iter()
            .for_each(|it| it.depth = depth);
        Ok(())
    }

    pub(super) fn part_results(&self, final_job: MessageId) -> Result<PartResults, JobError> {
        let job = self.jobs.get(FakeJob::index(final_job));
        let batch = job
            .filter(|it| it.depth > 0)
            .and_then(|it| self.batches.get(it.final_of?));
        let batch = batch.ok_or_else(|| {
            ManagementError::rejected(
                404,
                "continuation_not_found",
                "the job's batch is no continuation",
                "pass the job to continue_with as the final job",
            )
        })?;
        let results = batch.members(&self.jobs).map(FakeJob::result).collect();
        Ok(PartResults {
            results,
            next: None,
        })
    }

    /// The headers that a delivery of the job adds, or `None` if it may not run now.
    fn further_headers(&self, job: &FakeJob) -> Option<Vec<(String, String)>> {
        match job.final_of {
            _ if job.state != JobState::Waiting => None,
            Some(batch) => self
                .batches
                .get(batch)?
                .final_headers(&self.jobs)
                .map(Vec::from),
            None => Some(Vec::new()),
        }
    }

    fn find(&self, handle: &JobHandle) -> Option<usize> {
        self.keys.get(&key_of(handle)).map(|it| it.0)
    }

    fn running(&mut self, id: MessageId) -> Option<&mut FakeJob> {
        let job = self.jobs.get_mut(FakeJob::index(id));
        job.filter(|it| it.state == JobState::Running)
    }
}

fn key_of(handle: &JobHandle) -> (String, String) {
    (handle.queue.clone(), handle.idempotency_key.clone())
}
