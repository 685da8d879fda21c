//! The batches of a queue, with indexes by name and by the work that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use tanda_model::manage::job_batches::{
    FinalJob, JobBatchCounts, JobBatchState, KEY_JOB_BATCHES_MAX,
};
use tanda_model::{DeadLetterProblem, Millis};

use crate::record::job_batch::{JobBatch, JobBatchNumber};

/// Approximate memory without texts, with tree nodes that are half full.
const BATCH_BYTES: usize = size_of::<Row>() + 184;
const KEY_BYTES: usize = 128;
const ENDED_BYTES: usize = 64;

/// What the leader must do next with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    /// Gives a closed or failed batch its [`JobBatch::state_by_counts`].
    Finish,
    RemoveJobs,
    SendFinalJob,
    ForgetObsolete,
    /// The times of the remaining tasks are the start of the retention.
    ForgetOpen,
    ForgetEnded,
    /// The batch had only a final job, which a repeated close would store again if the batch were
    /// forgotten early.
    ForgetEmpty,
    /// A redrive can finish the batch, so it is never forgotten early.
    ForgetFailed,
    /// Likewise, but a newer batch has the name.
    ForgetFailedObsolete,
}

type TaskEntry = (Task, Millis, JobBatchNumber);

/// The last attempt at a task. It is not logged, so a new leader tries at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Retry {
    pub(crate) at: Millis,
    pub(crate) problem: Option<DeadLetterProblem>,
    /// The final job's queue is known not to have the job.
    pub(crate) is_refused: bool,
}

#[derive(Debug)]
pub(super) struct Row {
    pub(super) batch: JobBatch,
    pub(super) retry: Retry,
    /// The snapshot generation in which the batch was last saved or changed.
    pub(super) is_odd: bool,
}

#[derive(Debug, Default)]
pub(crate) struct JobBatchTable {
    rows: BTreeMap<JobBatchNumber, Box<Row>>,
    /// By fairness key and name.
    names: BTreeSet<(Arc<str>, Arc<str>, JobBatchNumber)>,
    tasks: BTreeSet<TaskEntry>,
    /// The entries of [`Task::ForgetEnded`], by fairness key.
    ended: BTreeSet<(Arc<str>, Millis, JobBatchNumber)>,
    /// The batches with only a final job, by fairness key and in total.
    empty: BTreeMap<Arc<str>, u64>,
    empty_total: u64,
    /// The planned and waiting final jobs, by their queues.
    needed: BTreeSet<(Box<str>, JobBatchNumber)>,
    keys: BTreeMap<Arc<str>, JobBatchCounts>,
    counts: JobBatchCounts,
    bytes: usize,
}

impl JobBatchTable {
    pub(in crate::state::queue) const EMPTY: Self = Self {
        rows: BTreeMap::new(),
        names: BTreeSet::new(),
        tasks: BTreeSet::new(),
        ended: BTreeSet::new(),
        empty: BTreeMap::new(),
        empty_total: 0,
        needed: BTreeSet::new(),
        keys: BTreeMap::new(),
        counts: JobBatchCounts {
            open: 0,
            closed: 0,
            finished: 0,
            cancelled: 0,
            waiting_final_jobs: 0,
        },
        bytes: 0,
    };

    pub(crate) fn get(&self, number: JobBatchNumber) -> Option<&JobBatch> {
        self.rows.get(&number).map(|it| &it.batch)
    }

    pub(crate) fn retry(&self, number: JobBatchNumber) -> Retry {
        self.rows
            .get(&number)
            .map(|it| it.retry)
            .unwrap_or_default()
    }

    pub(crate) fn is_cancelled(&self, number: JobBatchNumber) -> bool {
        self.get(number).is_some_and(|it| it.state.is_cancelled())
    }

    /// The batches from this number on.
    pub(crate) fn from(
        &self,
        first: JobBatchNumber,
    ) -> impl Iterator<Item = (JobBatchNumber, &JobBatch)> {
        self.rows
            .range(first..)
            .map(|(number, it)| (*number, &it.batch))
    }

    /// The newest batch of a name.
    pub(crate) fn find(&self, key: &str, name: &str) -> Option<(JobBatchNumber, &JobBatch)> {
        let end = (
            Arc::clone(self.keys.get_key_value(key)?.0),
            name.into(),
            u64::MAX,
        );
        let (_, _, number) = self.names.range((Unbounded, Included(end))).next_back()?;
        let batch = self.get(*number)?;
        (*batch.key == *key && *batch.name == *name).then_some((*number, batch))
    }

    /// The newest batch of the next name, which may belong to a later key.
    pub(crate) fn find_after(&self, key: &str, name: &str) -> Option<(JobBatchNumber, &JobBatch)> {
        let start = (key.into(), name.into(), u64::MAX);
        let (key, name, _) = self.names.range((Excluded(start), Unbounded)).next()?;
        self.find(key, name)
    }

    /// The batches of a name that a cancellation would change, newest first.
    pub(crate) fn cancellable_namesakes(
        &self,
        of: &JobBatch,
    ) -> impl Iterator<Item = JobBatchNumber> {
        let bound = |number| (Arc::clone(&of.key), Arc::clone(&of.name), number);
        let all = self
            .names
            .range(bound(0)..=bound(u64::MAX))
            .rev()
            .map(|it| it.2);
        all.filter(|it| self.get(*it).is_some_and(JobBatch::is_cancellable))
    }

    /// The queues of the planned and waiting final jobs, from this name on.
    pub(crate) fn needed_queues(&self, from: &str) -> impl Iterator<Item = &str> {
        let first = self.needed.range((from.into(), 0)..).next();
        let after =
            |(name, _): &&(Box<str>, _)| self.needed.range((name.clone(), u64::MAX)..).next();
        core::iter::successors(first, after).map(|it| &*it.0)
    }

    /// The batches that need a task, by time.
    pub(crate) fn with_task(
        &self,
        task: Task,
    ) -> impl DoubleEndedIterator<Item = (Millis, JobBatchNumber)> {
        let all = (task, Millis(0), 0)..=(task, Millis::NEVER, u64::MAX);
        self.tasks.range(all).map(|(_, at, number)| (*at, *number))
    }

    pub(crate) const fn counts(&self) -> JobBatchCounts {
        self.counts
    }

    pub(crate) fn counts_of(&self, key: &str) -> JobBatchCounts {
        self.keys.get(key).copied().unwrap_or_default()
    }

    /// Whether a fairness key may have no further batch.
    pub(crate) fn is_full(&self, key: &str) -> bool {
        let it = self.counts_of(key);
        it.open + it.closed + it.waiting_final_jobs >= KEY_JOB_BATCHES_MAX
    }

    /// Whether a key may close a further batch with only a final job. The queue's limit is `most`,
    /// or `most_for_small` for a key that has at most 1 % of those batches.
    pub(crate) fn has_room_for_empty(&self, key: &str, most: usize, most_for_small: usize) -> bool {
        let of_key = self.empty_of(key);
        let is_small = of_key * 100 <= self.empty_total;
        let most = if is_small { most_for_small } else { most };
        of_key < KEY_JOB_BATCHES_MAX && self.empty_total < most as u64
    }

    pub(crate) const fn empty_total(&self) -> u64 {
        self.empty_total
    }

    fn empty_of(&self, key: &str) -> u64 {
        self.empty.get(key).copied().unwrap_or(0)
    }

    /// A settled batch to forget early, if the key has too many ended batches or the queue has more
    /// than `most`. A key with over 1 % of them gives up its own. The first to end goes first.
    pub(crate) fn surplus(&self, key: &Arc<str>, most: usize) -> Option<JobBatchNumber> {
        let it = self.counts_of(key);
        let of_key = it.finished + it.cancelled - it.waiting_final_jobs;
        let of_key = of_key.saturating_sub(self.empty_of(key));
        if of_key <= KEY_JOB_BATCHES_MAX {
            if self.ended.len() <= most {
                return None;
            }
            if of_key * 100 <= self.ended.len() as u64 {
                return Some(self.with_task(Task::ForgetEnded).next()?.1);
            }
        }
        let own = (Arc::clone(key), Millis(0), 0)..=(Arc::clone(key), Millis::NEVER, u64::MAX);
        Some(self.ended.range(own).next()?.2)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes + (self.ended.len() + self.empty.len()) * ENDED_BYTES
    }

    /// `change` must keep the batch's names, state and final job.
    pub(super) fn edit<T>(
        &mut self,
        number: JobBatchNumber,
        change: impl FnOnce(&mut Row) -> T,
    ) -> Option<T> {
        let row = self.rows.get_mut(&number)?;
        let old = row.task(number);
        let result = change(row);
        let new = row.task(number);
        if old != new {
            let key = Arc::clone(&row.batch.key);
            self.replace_task(&key, old, new);
        }
        Some(result)
    }

    fn replace_task(&mut self, key: &Arc<str>, old: Option<TaskEntry>, new: Option<TaskEntry>) {
        if let Some(old) = old {
            self.tasks.remove(&old);
        }
        self.tasks.extend(new);
        if let Some((Task::ForgetEnded, at, number)) = old {
            self.ended.remove(&(Arc::clone(key), at, number));
        }
        if let Some((Task::ForgetEnded, at, number)) = new {
            self.ended.insert((Arc::clone(key), at, number));
        }
    }

    pub(super) fn insert(&mut self, number: JobBatchNumber, mut batch: JobBatch, is_odd: bool) {
        self.remove(number);
        match self.keys.get_key_value(&batch.key) {
            Some((shared, _)) => batch.key = Arc::clone(shared),
            None => self.bytes += KEY_BYTES + batch.key.len(),
        }
        let key = || Arc::clone(&batch.key);
        for counts in [&mut self.counts, self.keys.entry(key()).or_default()] {
            counters(counts, &batch).for_each(|it| *it += 1);
        }
        if has_only_final_job(&batch) {
            *self.empty.entry(key()).or_default() += 1;
            self.empty_total += 1;
        }
        self.needed
            .extend(batch.needed_queue().map(|it| (it.into(), number)));
        self.names.insert((key(), Arc::clone(&batch.name), number));
        let row = Row {
            batch,
            retry: Retry::default(),
            is_odd,
        };
        self.bytes += row.memory_bytes();
        self.replace_task(&row.batch.key, None, row.task(number));
        self.rows.insert(number, Box::new(row));
    }

    pub(super) fn remove(&mut self, number: JobBatchNumber) {
        let Some(row) = self.rows.remove(&number) else {
            return;
        };
        self.bytes -= row.memory_bytes();
        self.replace_task(&row.batch.key, row.task(number), None);
        let batch = row.batch;
        for counts in self
            .keys
            .get_mut(&batch.key)
            .into_iter()
            .chain([&mut self.counts])
        {
            counters(counts, &batch).for_each(|it| *it -= 1);
        }
        if has_only_final_job(&batch)
            && let Some(count) = self.empty.get_mut(&batch.key)
        {
            self.empty_total -= 1;
            *count -= 1;
            if *count == 0 {
                self.empty.remove(&batch.key);
            }
        }
        if self.counts_of(&batch.key).total() == 0 {
            self.keys.remove(&batch.key);
            self.bytes -= KEY_BYTES + batch.key.len();
        }
        if let Some(queue) = batch.needed_queue() {
            self.needed.remove(&(queue.into(), number));
        }
        self.names.remove(&(batch.key, batch.name, number));
    }

    pub(super) fn assert_invariants(&self) {
        let mut rebuilt = Self::default();
        for (number, row) in &self.rows {
            rebuilt.insert(*number, row.batch.clone(), row.is_odd);
            rebuilt.edit(*number, |it| it.retry = row.retry);
        }
        assert_eq!(self.names, rebuilt.names);
        assert_eq!(self.tasks, rebuilt.tasks);
        assert_eq!(self.needed, rebuilt.needed);
        assert_eq!(self.ended, rebuilt.ended);
        assert_eq!(self.empty, rebuilt.empty);
        assert_eq!(self.empty_total, rebuilt.empty_total);
        assert_eq!(self.keys, rebuilt.keys);
        assert_eq!((self.counts, self.bytes), (rebuilt.counts, rebuilt.bytes));
    }
}

impl Task {
    pub(crate) const FORGET: [Self; 6] = [
        Self::ForgetObsolete,
        Self::ForgetOpen,
        Self::ForgetEnded,
        Self::ForgetEmpty,
        Self::ForgetFailed,
        Self::ForgetFailedObsolete,
    ];

    /// The time from a batch's entry in [`JobBatchTable::with_task`] until the task is due.
    pub(crate) const fn delay_ms(self, retention_ms: u64) -> u64 {
        match self {
            Self::Finish | Self::RemoveJobs | Self::SendFinalJob | Self::ForgetObsolete => 0,
            Self::ForgetOpen
            | Self::ForgetEnded
            | Self::ForgetEmpty
            | Self::ForgetFailed
            | Self::ForgetFailedObsolete => retention_ms,
        }
    }
}

impl Row {
    fn task(&self, number: JobBatchNumber) -> Option<TaskEntry> {
        use JobBatchState::{Blocked, Cancelled, Closed, Failed, Finished, Open};
        let batch = &self.batch;
        let (task, at) = match (batch.state, batch.jobs.pending) {
            _ if batch.waiting_job().is_some() => (Task::SendFinalJob, self.retry.at),
            (Cancelled | Blocked, 1..) => (Task::RemoveJobs, self.retry.at),
            (Open | Closed | Finished, 1..) => return None,
            (Open, 0) => (Task::ForgetOpen, batch.active_at),
            (Closed, 0) => (Task::Finish, self.retry.at),
            (Failed, _) if batch.state_by_counts() != Failed => (Task::Finish, self.retry.at),
            (Failed, _) if batch.is_obsolete => (Task::ForgetFailedObsolete, batch.active_at),
            (Failed, _) => (Task::ForgetFailed, batch.active_at),
            // A redrive must still learn that their jobs were cancelled.
            (Cancelled | Blocked, 0) if batch.jobs.failed > 0 => {
                (Task::ForgetEnded, batch.active_at)
            }
            (Finished | Cancelled | Blocked, 0) if batch.is_obsolete => {
                (Task::ForgetObsolete, Millis(0))
            }
            (Finished | Cancelled | Blocked, 0) if has_only_final_job(batch) => {
                (Task::ForgetEmpty, batch.active_at)
            }
            (Finished | Cancelled | Blocked, 0) => (Task::ForgetEnded, batch.active_at),
        };
        Some((task, at, number))
    }

    fn memory_bytes(&self) -> usize {
        let index_bytes = (self.batch.needed_queue()).map_or(0, |it| ENDED_BYTES + it.len());
        let job_bytes = |it: &FinalJob| {
            let type_bytes = it.content_type.as_ref().map_or(0, String::len);
            size_of_val(it)
                + type_bytes
                + size_of_val(&*it.headers)
                + it.queue.len()
                + index_bytes
                + it.content_bytes()
        };
        BATCH_BYTES + self.batch.name.len() + self.batch.then.as_deref().map_or(0, job_bytes)
    }
}

fn has_only_final_job(batch: &JobBatch) -> bool {
    batch.state.has_ended() && batch.jobs.total() == 0 && batch.then.is_some()
}

/// The counters that include a batch.
fn counters<'a>(
    counts: &'a mut JobBatchCounts,
    batch: &JobBatch,
) -> impl Iterator<Item = &'a mut u64> {
    let of_state = match batch.state {
        JobBatchState::Open => &mut counts.open,
        JobBatchState::Closed | JobBatchState::Failed => &mut counts.closed,
        JobBatchState::Finished => &mut counts.finished,
        JobBatchState::Cancelled | JobBatchState::Blocked => &mut counts.cancelled,
    };
    let waiting = batch
        .waiting_job()
        .and(Some(&mut counts.waiting_final_jobs));
    waiting.into_iter().chain([of_state])
}
