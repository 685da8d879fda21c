//! Watches a queue for failing types of job, jobs that lose their workers, and missing handlers.
//!
//! A success does not touch the watch. Each series remembers how many jobs of its type had
//! completed, and is over when that count has changed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use tanda_model::manage::failures::{
    FailingType, FailureReport, LostWorkers, MissingHandler, STREAK_MIN, TEXT_BYTES_MAX,
};
use tanda_model::manage::outcomes::Streak;
use tanda_model::manage::times::OTHER_TYPE;
use tanda_model::{MessageId, Millis};

use super::Activity;
use super::job_types::JobTypes;
use super::jobs::Jobs;
use super::tally::JobEnd;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;

/// The most errors, failing types and missing handlers, each.
const SERIES_MAX: usize = 16;
const LOST_JOBS_MAX: usize = 64;
/// The SDKs postpone a job without a handler for about ten seconds at a time.
const HANDLER_GAP_MS_MAX: u64 = 60_000;
/// The reason of every SDK has these words, and then the type in quotes.
const NO_HANDLER: &str = "no handler for the job ";
/// Or it has these, the argument, [`OF_JOB`], the type and a quote.
const UNKNOWN_ARGUMENT: &str = "does not know the argument \"";
const OF_JOB: &str = "\" of the job \"";

/// Allocated at a queue's first failure or missing handler.
#[derive(Debug, Default)]
pub(crate) struct FailureWatch {
    /// The tenant, job and text of each tenant's last error, newest last.
    errors: VecDeque<(String, MessageId, String)>,
    types: BTreeMap<String, TypeFailures>,
    lost: BTreeMap<MessageId, LostJob>,
    handlers: BTreeMap<String, Series>,
}

#[derive(Clone, Copy, Debug)]
struct Series {
    count: u64,
    first_at: Millis,
    last_at: Millis,
    message: MessageId,
    /// The completed jobs of the type when the series began.
    completed: u64,
}

#[derive(Debug)]
struct TypeFailures {
    series: Series,
    error: String,
    /// The dead letters of the type before its last failure.
    dead_lettered: u64,
    /// The completed jobs of all types when the series began.
    queue_completed: u64,
}

#[derive(Debug)]
struct LostJob {
    series: Series,
    job_type: Option<String>,
    tenant: String,
}

impl FailureWatch {
    /// Call when a worker has answered, while the job is still leased.
    #[cold]
    pub(crate) fn on_answer(queue: &mut Queue, now: Millis, slot: Slot, end: JobEnd, error: &[u8]) {
        // This worker has survived the job.
        Self::on_departure(queue, &[slot]);
        match end {
            JobEnd::Completed => {}
            JobEnd::Failed => Self::on_failure(queue, now, slot, error),
            JobEnd::Deferred => Self::on_postponed(queue, now, slot, error),
        }
    }

    /// Call while the job is still leased.
    #[cold]
    pub(super) fn on_failure(queue: &mut Queue, now: Millis, slot: Slot, error: &[u8]) {
        let id = queue.entries.at(slot).id;
        let tenant = text(queue.key_of(slot).as_bytes());
        let job_type = type_at(queue, slot);
        let counts = job_type
            .as_ref()
            .and_then(|it| JobTypes::of(queue)?.counts(it));
        let mut this = Self::take(queue, now);
        this.errors.retain(|it| it.0 != tenant);
        if this.errors.len() >= SERIES_MAX {
            this.errors.pop_front();
        }
        this.errors.push_back((tenant, id, text(error)));
        if let Some((name, counts)) = job_type.zip(counts) {
            let before = this.types.get(&name);
            let before = before.filter(|it| it.series.completed == counts.completed);
            let failures = TypeFailures {
                series: Series::next(before.map(|it| it.series), now, id, counts.completed),
                queue_completed: before
                    .map_or_else(|| queue_completed(queue), |it| it.queue_completed),
                error: text(error),
                dead_lettered: counts.dead_lettered,
            };
            make_room(&mut this.types, &name, SERIES_MAX, |name, it| {
                let is_current = it.series.completed == completed(queue, name);
                (is_current, it.series.last_at)
            });
            this.types.insert(name, failures);
        }
        Activity::of(queue, now).failures = Some(this);
    }

    /// Call when the worker of a leased job has disconnected.
    #[cold]
    pub(crate) fn on_worker_lost(queue: &mut Queue, now: Millis, slot: Slot) {
        let id = queue.entries.at(slot).id;
        let mut this = Self::take(queue, now);
        let job = LostJob {
            series: Series::next(this.lost.get(&id).map(|it| it.series), now, id, 0),
            job_type: type_at(queue, slot),
            tenant: text(queue.key_of(slot).as_bytes()),
        };
        make_room(&mut this.lost, &id, LOST_JOBS_MAX, |id, it| {
            (it.series.count, it.series.last_at, Reverse(*id))
        });
        this.lost.insert(id, job);
        Activity::of(queue, now).failures = Some(this);
    }

    fn on_postponed(queue: &mut Queue, now: Millis, slot: Slot, reason: &[u8]) {
        let Some(name) = unknown_argument(reason).or_else(|| unhandled_type(reason)) else {
            return;
        };
        let id = queue.entries.at(slot).id;
        let mut this = Self::take(queue, now);
        this.handlers
            .retain(|_, it| it.last_at.until(now) <= HANDLER_GAP_MS_MAX);
        let before = this.handlers.get(&name).copied();
        let series = Series::next(before, now, id, completed(queue, &name));
        // The oldest series stay, so that they reach the threshold however many types follow.
        make_room(&mut this.handlers, &name, SERIES_MAX, |_, it| {
            Reverse(it.first_at)
        });
        this.handlers.insert(name, series);
        Activity::of(queue, now).failures = Some(this);
    }

    /// Call before messages leave the queue.
    #[inline]
    pub(crate) fn on_departure(queue: &mut Queue, slots: &[Slot]) {
        let this = queue.activity.as_mut().and_then(|it| it.failures.as_mut());
        if let Some(this) = this.filter(|it| !it.lost.is_empty()) {
            for slot in slots {
                this.lost.remove(&queue.state.entries.at(*slot).id);
            }
        }
    }

    /// `None` if the queue has had no failure and no missing handler.
    pub(crate) fn report(queue: &Queue, now: Millis) -> Option<FailureReport> {
        let this = queue.activity.as_ref()?.failures.as_deref()?;
        let streak = Jobs::of(queue).and_then(|it| it.streak(now));
        // Among equals, a worker with several jobs has most likely started the oldest.
        let lost = this.lost.values().min_by_key(|it| Reverse(it.series.count));
        // A purge removes whole pages without naming their jobs.
        let lost = lost.filter(|it| it.series.count >= STREAK_MIN && queue.messages() > 0);
        let handlers = this.handlers.iter().filter(|(name, it)| {
            it.last_at.until(now) <= HANDLER_GAP_MS_MAX && it.completed == completed(queue, name)
        });
        let handlers = handlers.map(|(name, it)| MissingHandler {
            name: name.clone(),
            streak: it.streak(now),
        });
        Some(FailureReport {
            streak,
            errors: this.errors.iter().map(|it| (it.1, it.2.clone())).collect(),
            failing_types: this.failing_types(queue, now, streak.map_or(0, |it| it.failures)),
            lost_workers: lost.map(|it| LostWorkers {
                streak: it.series.streak(now),
                job_type: it.job_type.clone(),
                tenant: it.tenant.clone(),
            }),
            missing_handlers: handlers.collect(),
        })
    }

    /// A type is not at fault if the whole queue has failed as often in a row.
    fn failing_types(&self, queue: &Queue, now: Millis, queue_failures: u64) -> Vec<FailingType> {
        let failing = self.types.iter().filter_map(|(name, it)| {
            let counts = JobTypes::of(queue)?.counts(name)?;
            let is_failing = counts.completed == it.series.completed
                && it.series.count >= STREAK_MIN
                && it.series.count > queue_failures
                && queue_completed(queue) > it.queue_completed;
            is_failing.then(|| FailingType {
                name: name.clone(),
                streak: it.series.streak(now),
                error: it.error.clone(),
                may_retry: counts.dead_lettered == it.dead_lettered
                    && queue.delayed.retrying() + queue.paged.retrying() > 0,
            })
        });
        failing.collect()
    }

    /// An upper bound that needs no visit of the entries.
    pub(super) fn memory_bytes(&self) -> usize {
        let entries = self.errors.len() + self.types.len() + self.lost.len() + self.handlers.len();
        size_of::<Self>() + entries * 2 * (size_of::<LostJob>() + TEXT_BYTES_MAX)
    }

    /// The caller puts the watch back, and can read the queue meanwhile.
    fn take(queue: &mut Queue, now: Millis) -> Box<Self> {
        Activity::of(queue, now).failures.take().unwrap_or_default()
    }
}

impl Series {
    /// Continues `before`, unless a job has completed since it began.
    fn next(before: Option<Self>, now: Millis, message: MessageId, completed: u64) -> Self {
        let before = before.filter(|it| it.completed == completed);
        Self {
            count: before.map_or(1, |it| it.count + 1),
            first_at: before.map_or(now, |it| it.first_at),
            last_at: now,
            message,
            completed,
        }
    }

    const fn streak(self, now: Millis) -> Streak {
        Streak {
            failures: self.count,
            first_ago_ms: self.first_at.until(now),
            last_ago_ms: self.last_at.until(now),
            message: self.message,
        }
    }
}

/// Removes the entry of the lowest rank, if `key` does not fit otherwise.
fn make_room<K: Ord + Clone, V, R: Ord>(
    map: &mut BTreeMap<K, V>,
    key: &K,
    most: usize,
    rank: impl Fn(&K, &V) -> R,
) {
    if map.len() >= most
        && !map.contains_key(key)
        && let Some((lowest, _)) = map.iter().min_by_key(|(key, it)| rank(key, it))
    {
        map.remove(&lowest.clone());
    }
}

fn type_at(queue: &Queue, slot: Slot) -> Option<String> {
    let name = JobTypes::of(queue)?.name_at(slot)?;
    (!name.is_empty() && name != OTHER_TYPE).then(|| name.to_owned())
}

fn completed(queue: &Queue, job_type: &str) -> u64 {
    let counts = JobTypes::of(queue).and_then(|it| it.counts(job_type));
    counts.map_or(0, |it| it.completed)
}

fn queue_completed(queue: &Queue) -> u64 {
    Jobs::of(queue).map_or(0, |it| it.counts().completed)
}

/// The type in the reason of a postponement. This also works without a `type-header`.
fn unhandled_type(reason: &[u8]) -> Option<String> {
    let (_, rest) = str::from_utf8(reason).ok()?.split_once(NO_HANDLER)?;
    let (quote, rest) = rest.split_at_checked(1)?;
    let (name, _) = rest.rsplit_once(quote)?;
    (matches!(quote, "'" | "\"") && !name.is_empty()).then(|| text(name.as_bytes()))
}

/// The type and the argument in such a reason. No type has that name, so the other jobs of the type
/// do not end the series.
fn unknown_argument(reason: &[u8]) -> Option<String> {
    let (_, rest) = str::from_utf8(reason).ok()?.split_once(UNKNOWN_ARGUMENT)?;
    let (argument, rest) = rest.split_once(OF_JOB)?;
    let (name, _) = rest.rsplit_once('"')?;
    Some(text(MissingHandler::name_of(name, argument).as_bytes()))
}

fn text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes.get(..TEXT_BYTES_MAX).unwrap_or(bytes));
    let len = text.floor_char_boundary(TEXT_BYTES_MAX);
    text.get(..len).unwrap_or_default().to_owned()
}
