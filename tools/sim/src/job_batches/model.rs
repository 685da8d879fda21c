//! Derives the counts of each batch from the locations of its jobs, and checks the broker's reports
//! and final jobs against them.
//!
//! Source: `docs/development/adr/0045-job-batches.md`.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::manage::job_batches::{
    CancelJobBatch, CloseJobBatch, FINAL_JOB_HEADERS, FinalJob, JobBatchRef, JobBatchReport,
    JobBatchState as State, JobCounts,
};
use tanda_model::{Content, Millis};

use super::{Observation, SOURCE, TARGET, requests};
use crate::Canary;
use crate::failure::{Check, Violation, ensure};
use crate::history::TAG_HEADER;
use crate::history::settings::tag_of;

const EXACT: &str = "a batch counts each job once";
const FINISHES: &str = "a closed batch finishes with its last job";
const CANCELLED: &str = "a cancelled batch keeps no job";
const NOT_EARLY: &str = "only a finished batch has a final job";
const ONCE: &str = "a final job is stored once";

/// The count that includes a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    Pending,
    Completed,
    Failed,
    Removed,
}

#[derive(Clone, Default)]
pub(crate) struct Model {
    /// In the order of their creation.
    batches: Vec<Batch>,
    /// The final jobs need not have arrived.
    pub(super) is_target_full: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Batch {
    /// The tag of the final job.
    number: u64,
    pub(crate) id: JobBatchRef,
    pub(crate) state: State,
    /// The possible fates of each job, by tag. A job has several only after a race.
    jobs: BTreeMap<u64, BTreeSet<Fate>>,
    /// The counts once they can no longer change.
    result: Option<JobCounts>,
    /// The batch has a successor of its name, or its queue was deleted.
    is_unlisted: bool,
    has_stored_final_job: bool,
    /// The batch was cancelled before it finished, so no redrive may return any of its jobs.
    was_stopped: bool,
    /// The jobs that came after a block. Their keys are freed, so a repeated publish counts again.
    later_jobs: u64,
    /// The final job needs all jobs to complete.
    is_strict: bool,
}

/// The possible fates of a job that is in no queue any more, by its tag and whether it was pending.
/// Without any, the job keeps its fate.
type Departure<'a> = &'a dyn Fn(u64, bool) -> Vec<Fate>;

impl Model {
    pub(crate) fn on_stored(&mut self, tenant: &str, name: &str, tag: u64) {
        let id = requests::batch_ref(SOURCE, tenant, name);
        let fates = BTreeSet::from([Fate::Pending]);
        if let Some(newest) = self.batches.iter_mut().rfind(|it| it.id == id) {
            if matches!(newest.state, State::Open | State::Closed) {
                newest.jobs.insert(tag, fates);
                return;
            }
            if newest.state == State::Blocked {
                newest.jobs.insert(tag, [Fate::Removed].into());
                newest.result = None;
                newest.later_jobs += 1;
                return;
            }
            newest.is_unlisted = true;
        }
        self.batches.push(Batch {
            number: self.batches.len() as u64,
            id,
            state: State::Open,
            jobs: [(tag, fates)].into(),
            result: None,
            is_unlisted: false,
            has_stored_final_job: false,
            was_stopped: false,
            later_jobs: 0,
            is_strict: false,
        });
    }

    pub(crate) fn unfinished(&mut self) -> impl Iterator<Item = &mut Batch> {
        let all = self.batches.iter_mut();
        all.filter(|it| !it.state.has_ended() && !it.is_unlisted)
    }

    /// A request that would drop a waiting final job.
    pub(super) fn cancellation_of_final_job(&self) -> Option<CancelJobBatch> {
        let id = self
            .batches
            .iter()
            .find(|it| it.has_waiting_final_job() && !it.is_unlisted)?
            .id
            .clone();
        Some(CancelJobBatch { batch: id })
    }

    /// A cancellation also ends the older batches of its name, and drops waiting final jobs.
    pub(super) fn cancel_namesakes(&mut self, id: &JobBatchRef) {
        for batch in self.batches.iter_mut().filter(|it| it.id == *id) {
            if batch.has_waiting_final_job() || !batch.state.has_ended() {
                batch.state = State::Cancelled;
            }
        }
    }

    /// When the first final job of a batch's name was stored.
    pub(crate) fn final_job_time(&self, id: &JobBatchRef, seen: &Observation) -> Option<Millis> {
        let batch = self.batches.iter().find(|it| it.id == *id)?;
        batch.final_jobs(seen).map(|it| it.id.enqueued_at()).min()
    }

    /// Only the final jobs remain.
    pub(super) fn on_queue_deleted(&mut self) {
        for batch in &mut self.batches {
            batch.is_unlisted = true;
            if !batch.state.has_ended() {
                batch.state = State::Cancelled;
            }
        }
    }

    /// Returns the next state, so that a failed check can be repeated.
    pub(crate) fn check(
        &self,
        seen: &Observation,
        departure: Departure<'_>,
    ) -> Result<Self, Violation> {
        let mut next = self.clone();
        for batch in &mut next.batches {
            if !batch.is_unlisted {
                batch.check_report(seen, departure)?;
            } else if !batch.state.has_ended() {
                batch.follow_redrives(seen, departure);
            }
            batch.check_final_job(seen, self.is_target_full)?;
        }
        let is_known = |report| self.batches.iter().any(|it| it.matches(report));
        let unknown = seen.reports.iter().find(|it| !is_known(it));
        ensure(unknown.is_none(), EXACT, || {
            format!("no job has joined {unknown:?}")
        })?;
        Ok(next)
    }
}

impl Batch {
    /// The caller must send the request.
    pub(crate) fn close(&mut self) -> CloseJobBatch {
        self.state = State::Closed;
        let then = FinalJob {
            queue: TARGET.to_owned(),
            headers: vec![(TAG_HEADER.to_owned(), self.number.to_string())],
            ..FinalJob::default()
        };
        requests::close(self.id.clone(), Some(then))
    }

    /// Like [`Self::close`], but a canary may change the requests.
    pub(crate) fn close_with(&mut self, canary: Canary, has_jobs: bool) -> Vec<CloseJobBatch> {
        let mut request = self.close();
        request.then.take_if(|_| canary == Canary::LostFinalJobs);
        let mut copy = request.clone();
        copy.batch.name = format!("empty {}", self.number);
        match (canary, has_jobs) {
            (Canary::ForgottenCloses, _) => Vec::new(),
            (Canary::EarlyFinalJobs, true) | (Canary::RepeatedFinalJobs, false) => {
                vec![request, copy]
            }
            _ => vec![request],
        }
    }

    /// Call before [`Self::close`]. If this returns true, the close must be strict.
    pub(super) const fn sometimes_be_strict(&mut self) -> bool {
        self.is_strict = self.number % 3 == 1;
        self.is_strict
    }

    /// The caller must send the request.
    pub(crate) fn cancel(&mut self) -> CancelJobBatch {
        self.state = State::Cancelled;
        self.was_stopped = true;
        CancelJobBatch {
            batch: self.id.clone(),
        }
    }

    /// The batch had finished before the request.
    pub(crate) const fn undo_cancel(&mut self, before: State) {
        self.state = before;
        self.was_stopped = false;
    }

    /// Call after [`Self::cancel`]. If this returns true, the caller must block the batch.
    pub(super) fn sometimes_block(&mut self) -> bool {
        if self.number % 4 == 3 {
            self.state = State::Blocked;
        }
        self.state == State::Blocked
    }

    pub(crate) fn pending(&self) -> impl Iterator<Item = u64> {
        let pending = self.jobs.iter().filter(|it| it.1.contains(&Fate::Pending));
        pending.map(|it| *it.0)
    }

    fn has_waiting_final_job(&self) -> bool {
        self.state == State::Finished && !self.has_stored_final_job
    }

    fn matches(&self, report: &JobBatchReport) -> bool {
        report.name == self.id.name && report.fairness_key == self.id.fairness_key
    }

    fn check_report(&mut self, seen: &Observation, departure: Departure<'_>) -> Check {
        let Some(report) = seen.reports.iter().find(|it| self.matches(it)) else {
            return ensure(false, EXACT, || format!("the broker lacks {self:?}"));
        };
        if self.result.is_none() {
            self.locate_jobs(seen, departure, report.state);
        }
        if matches!(self.state, State::Closed | State::Failed) {
            self.state = self.state_with(report.jobs);
        }
        let detail = || format!("{report:?} does not match {self:?}");
        ensure(self.allows(report.jobs), EXACT, detail)?;
        // A dead letter that is on its way cannot be removed.
        let has_left = |tag| {
            seen.queued
                .get(&tag)
                .is_none_or(|it| *it == MessageState::DeadLettering)
        };
        let is_empty = match self.was_stopped {
            true => self.jobs.keys().copied().all(has_left),
            false => self.pending().all(has_left),
        };
        ensure(!self.state.is_cancelled() || is_empty, CANCELLED, detail)?;
        ensure(report.state == self.state, FINISHES, detail)?;
        if self.state.has_ended() && report.jobs.pending == 0 {
            self.result = Some(report.jobs);
        }
        Ok(())
    }

    const fn state_with(&self, jobs: JobCounts) -> State {
        match jobs.pending {
            0 if self.is_strict && jobs.completed < jobs.total() => State::Failed,
            0 => State::Finished,
            _ => State::Closed,
        }
    }

    /// A failed batch with a successor has no report, but can still finish.
    fn follow_redrives(&mut self, seen: &Observation, departure: Departure<'_>) {
        self.locate_jobs(seen, departure, self.state);
        if self
            .jobs
            .values()
            .flatten()
            .all(|it| *it == Fate::Completed)
        {
            self.state = State::Finished;
            self.result = Some(JobCounts {
                completed: self.jobs.len() as u64,
                ..JobCounts::default()
            });
        }
    }

    fn locate_jobs(&mut self, seen: &Observation, departure: Departure<'_>, reported: State) {
        for (tag, fates) in &mut self.jobs {
            let was_pending = fates.contains(&Fate::Pending);
            let new = if seen.queued.contains_key(tag) {
                vec![Fate::Pending]
            } else if seen.dead.contains(tag) {
                vec![Fate::Failed]
            } else {
                departure(*tag, was_pending)
            };
            if new.is_empty() || !was_pending && reported.is_cancelled() {
                continue;
            }
            // A redrive may have come just before or just after the finish.
            if was_pending || reported != State::Finished {
                fates.clear();
            }
            fates.extend(new);
        }
    }

    fn allows(&self, counts: JobCounts) -> bool {
        let is_possible = |(fate, count): (Fate, u64)| {
            let possible = self.jobs.values().filter(|it| it.contains(&fate));
            let certain = possible.clone().filter(|it| it.len() == 1);
            (certain.count() as u64..=possible.count() as u64).contains(&count)
        };
        let surplus = counts.total().saturating_sub(self.jobs.len() as u64);
        let repeats = surplus.min(self.later_jobs);
        let all = [
            (Fate::Pending, counts.pending),
            (Fate::Completed, counts.completed),
            (Fate::Failed, counts.failed),
            (Fate::Removed, counts.removed.saturating_sub(repeats)),
        ];
        counts.total() == self.jobs.len() as u64 + repeats
            && all.into_iter().all(is_possible)
            && self.result.is_none_or(|it| it == counts)
    }

    fn final_jobs<'a>(&self, seen: &'a Observation) -> impl Iterator<Item = &'a Peeked> {
        let all = seen.final_jobs.iter();
        all.filter(|it| tag_of(it) == Some(self.number))
    }

    fn check_final_job(&mut self, seen: &Observation, may_wait: bool) -> Check {
        let found = Vec::from_iter(self.final_jobs(seen).map(describe));
        self.has_stored_final_job |= !found.is_empty();
        let detail = || format!("the final jobs {found:?} do not match {self:?}");
        let Some(JobCounts {
            completed,
            failed,
            removed,
            ..
        }) = self.result.filter(|_| self.state == State::Finished)
        else {
            return ensure(found.is_empty(), NOT_EARLY, detail);
        };
        let JobBatchRef {
            fairness_key, name, ..
        } = &self.id;
        let expected = format!("{fairness_key} {name} {completed} {failed} {removed} {SOURCE}");
        ensure(
            found == [expected] || may_wait && !self.has_stored_final_job,
            ONCE,
            detail,
        )
    }
}

/// The fairness key of a final job, and the headers that the broker has added.
fn describe(job: &Peeked) -> String {
    let content = Content::new(job.form, job.content.as_deref().unwrap_or_default());
    let values = FINAL_JOB_HEADERS.map(|name| {
        String::from_utf8_lossy(&content.header(name.as_bytes()).unwrap_or_default()).into_owned()
    });
    format!("{} {}", job.fairness_key, values.join(" "))
}
