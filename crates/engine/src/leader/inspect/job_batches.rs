//! Reports the job batches of a queue.

use std::collections::BTreeSet;

use tanda_model::manage::job_batches::{
    FailedJobBatches, FinalJobReport, FinalJobState, IDLE_MS, JobBatchName, JobBatchPage,
    JobBatchReport, JobBatchSummary, ListJobBatches, PAGE_JOB_BATCHES_MAX,
};
use tanda_model::{Millis, VhostId};

use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;
use crate::record::job_batch::{Fate, JobBatchNumber};
use crate::state::queue::job_batches::table::Task;

/// The bytes of fairness keys that a page examines, and the least that a batch counts for.
const PAGE_BYTES: usize = 1 << 20;
const VISIT_BYTES: usize = 512;

/// The queues that the final jobs of this group come from or go to; with `only`, at most that one.
pub(crate) fn needed_queues(
    store: &QueueStore,
    vhost: VhostId,
    only: Option<&str>,
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let with_batches = store
        .queues()
        .iter()
        .filter(|it| it.1.job_batches.is_some());
    for (_, queue) in with_batches.filter(|it| it.1.identity().vhost == vhost) {
        let table = queue.job_batches();
        let own = table
            .needed_queues("")
            .next()
            .map(|_| &*queue.identity().name);
        let targets = table.needed_queues(only.unwrap_or(""));
        let all = targets.take(only.map_or(usize::MAX, |_| 1)).chain(own);
        // A queue that has moved leaves an outdated copy.
        let is_current = queue.placement().is_here() || queue.placement().is_frozen();
        let selected = all.filter(|it| is_current && only.is_none_or(|only| only == *it));
        names.extend(selected.map(str::to_owned));
    }
    names
}

#[derive(derive_more::Constructor)]
pub(crate) struct JobBatchReports<'a> {
    queue: &'a Queue,
    now: Millis,
}

impl JobBatchReports<'_> {
    pub(crate) fn one(&self, number: JobBatchNumber) -> Option<Box<JobBatchReport>> {
        let table = self.queue.job_batches();
        let it = table.get(number)?;
        let state = match it.fate {
            Some(Fate::Stored) => FinalJobState::Stored,
            Some(Fate::Dropped) => FinalJobState::Dropped,
            None if it.state.has_ended() => FinalJobState::Waiting(table.retry(number).problem),
            None => FinalJobState::Planned,
        };
        Some(Box::new(JobBatchReport {
            fairness_key: it.key.to_string(),
            name: it.name.to_string(),
            state: it.state,
            jobs: it.jobs,
            age_ms: it.created_at.until(self.now),
            idle_ms: (it.jobs.pending == 0).then(|| it.active_at.until(self.now)),
            then: it.then.as_ref().map(|job| FinalJobReport {
                queue: job.queue.clone(),
                state,
            }),
        }))
    }

    pub(crate) fn page(&self, request: &ListJobBatches) -> JobBatchPage {
        let table = self.queue.job_batches();
        let key = request.fairness_key.as_deref();
        let mut page = JobBatchPage {
            counts: key.map_or_else(|| table.counts(), |it| table.counts_of(it)),
            ..JobBatchPage::default()
        };
        let limit = request.limit.clamp(1, PAGE_JOB_BATCHES_MAX) as usize;
        let after = request
            .after
            .as_ref()
            .map(|it| (&*it.fairness_key, &*it.name));
        // No batch has the empty name.
        let mut after = after.unwrap_or_default().max((key.unwrap_or_default(), ""));
        let mut bytes = 0;
        while let Some((number, it)) = table.find_after(after.0, after.1)
            && key.is_none_or(|key| *key == *it.key)
        {
            if page.batches.len() == limit || bytes >= PAGE_BYTES {
                page.next = Some(JobBatchName {
                    fairness_key: after.0.to_owned(),
                    name: after.1.to_owned(),
                });
                break;
            }
            if request
                .state
                .is_none_or(|state| state.name() == it.state.name())
            {
                page.batches.extend(self.one(number).map(|it| *it));
            }
            after = (&it.key, &it.name);
            bytes += VISIT_BYTES + it.key.len();
        }
        page
    }

    pub(crate) fn summary(&self) -> JobBatchSummary {
        let table = self.queue.job_batches();
        let most = PAGE_JOB_BATCHES_MAX as usize;
        let open = table.with_task(Task::ForgetOpen).take(most);
        let mut idle = open
            .take_while(|(since, _)| since.until(self.now) >= IDLE_MS)
            .peekable();
        // Untried jobs come first. The lowest number keeps the example the same between retries.
        let tried = table
            .with_task(Task::SendFinalJob)
            .rev()
            .take(most)
            .map(|it| it.1);
        let blocked = tried.filter(|it| table.retry(*it).problem.is_some()).min();
        JobBatchSummary {
            vhost: self.queue.identity().vhost,
            queue: self.queue.identity().name.clone(),
            counts: table.counts(),
            longest_idle: idle.peek().and_then(|it| self.one(it.1)),
            idle: idle.count() as u64,
            blocked: blocked.and_then(|it| self.one(it)),
        }
    }

    pub(crate) fn failed(&self) -> Option<FailedJobBatches> {
        let all = || self.queue.job_batches().with_task(Task::ForgetFailed);
        Some(FailedJobBatches {
            latest: self.one(all().next_back()?.1)?,
            count: all().take(PAGE_JOB_BATCHES_MAX as usize).count() as u64,
            vhost: self.queue.identity().vhost,
            queue: self.queue.identity().name.clone(),
        })
    }

    /// The summary, if a batch is idle or a final job is blocked.
    pub(super) fn problems(&self) -> Option<JobBatchSummary> {
        self.queue.job_batches.as_ref()?;
        Some(self.summary()).filter(|it| it.idle > 0 || it.blocked.is_some())
    }
}
