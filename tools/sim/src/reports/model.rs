//! What each report must say, and when it may have gone.
//!
//! Source: `docs/reference/reports.md`.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::manage::reports::{Report, ValueKind};
use tanda_model::report::{Link, NAME_HEADER, ReportKey};
use tanda_model::{Content, DepartureReason, MessageId, Millis};

use super::NOTICE;
use crate::failure::{Check, ensure};
use crate::history::settings::tag_of;

const EXACT: &str = "a report has the state and value of its job";
const KEPT: &str = "only a limit removes a report";
const BOUNDED: &str = "reports stay within their limits";
const QUEUED: &str = "only a waiting job is in its queue";
pub(super) const NOTICES: &str = "each dead letter has one notice";

/// A move or a new leader can shift the engine's clock.
const CLOCK_ERROR_MS: u64 = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Waiting,
    Completed,
    Failed,
    Cancelled,
    /// The report is that of a continuation in the queue of its parts.
    Batch,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Job {
    pub(super) queue: &'static str,
    pub(super) tenant: &'static str,
    /// `None` unless the job is tracked.
    pub(super) key: Option<ReportKey>,
    pub(super) notifies: bool,
    pub(super) state: State,
    pub(super) value: Option<(ValueKind, Bytes)>,
    pub(super) link: Option<Link>,
    pub(super) is_pinned: bool,
    /// The report has gone.
    pub(super) is_forgotten: bool,
    /// The error of each dead letter.
    pub(super) deaths: Vec<String>,
    /// The earliest and latest start of the retention.
    pub(super) ended: Option<(Millis, Millis)>,
}

#[derive(Default)]
pub(super) struct Model {
    /// By tag.
    pub(super) jobs: BTreeMap<u64, Job>,
    pub(super) retention_ms: u64,
    pub(super) results_max: u64,
    pub(super) result_bytes_max: u64,
    /// A job that has failed is in `NAME.dlq`, where its report follows it.
    pub(super) holds_dead_letters: bool,
    /// The tag of the dead letter of each notice that was ever seen.
    pub(super) notices: BTreeMap<MessageId, u64>,
    pub(super) checked_at: Millis,
}

impl Model {
    pub(super) fn add(&mut self, job: Job) -> u64 {
        let tag = self.jobs.len() as u64;
        self.jobs.insert(tag, job);
        tag
    }

    pub(super) fn job(&mut self, tag: u64) -> &mut Job {
        self.jobs.entry(tag).or_default()
    }

    /// The links that are not released.
    pub(super) fn links(&self) -> Vec<Link> {
        let batches = self.jobs.values().filter(|it| it.state == State::Batch);
        let pinned = batches.filter(|it| it.is_pinned);
        pinned.filter_map(|it| it.link.clone()).collect()
    }

    /// The tags of a link's parts.
    pub(super) fn parts(&self, link: &Link) -> impl Iterator<Item = u64> {
        let batch = ReportKey::of_batch(link.parent);
        let is_part = move |key: ReportKey| key != batch && key.batch() == batch;
        let all = self.jobs.iter();
        all.filter(move |it| it.1.key.is_some_and(is_part))
            .map(|it| *it.0)
    }

    pub(super) fn on_released(&mut self, link: &Link) {
        let batch = ReportKey::of_batch(link.parent);
        for job in self.jobs.values_mut() {
            job.is_pinned &=
                !(job.key).is_some_and(|it| it == link.parent_key || it.batch() == batch);
        }
    }

    /// Returns the tags of the jobs whose values must be erased.
    pub(super) fn on_tenant_forgotten(&mut self, tenant: &str) -> Vec<u64> {
        let mut tags = Vec::new();
        for (tag, job) in self.jobs.iter_mut().filter(|it| it.1.tenant == tenant) {
            // A part that stays has lost its link, so nothing else would release it.
            job.is_pinned = false;
            if !job.is_held(self.holds_dead_letters) {
                job.is_forgotten = true;
                tags.push(*tag);
            }
        }
        tags
    }

    /// A failed check can be repeated, because jobs take time to move.
    pub(super) fn check_queued(&mut self, queued: &[Peeked]) -> Check {
        let mut found = Vec::new();
        for (job, tag) in queued.iter().filter_map(|it| Some((it, tag_of(it)?))) {
            let content = Content::new(job.form, job.content.as_deref().unwrap_or_default());
            match content.header(NAME_HEADER.as_bytes()).as_deref() == Some(NOTICE.as_bytes()) {
                true => _ = self.notices.insert(job.id, tag),
                false => found.push((tag, job.state == MessageState::DeadLettering)),
            }
        }
        found.sort_unstable();
        let waiting = self.jobs.iter().filter(|it| it.1.state == State::Waiting);
        let waiting = Vec::from_iter(waiting.map(|it| (*it.0, false)));
        ensure(found == waiting, QUEUED, || {
            format!("the queues hold {found:?} instead of {waiting:?}")
        })?;
        self.jobs.iter().try_for_each(|(tag, job)| {
            let count = self.notices.values().filter(|it| *it == tag).count();
            let expected = job.deaths.len() * usize::from(job.notifies);
            ensure(count == expected, NOTICES, || {
                format!("job {tag} has {count} notices: {job:?}")
            })
        })
    }

    /// `reports` are all that a queue has, and were read at `now`.
    pub(super) fn check_reports(&mut self, queue: &str, reports: &[Report], now: Millis) -> Check {
        let (mut kept, mut expired, mut evicted) = (Vec::new(), Vec::new(), Vec::new());
        let before = self.jobs.clone();
        for (tag, job) in self.jobs.iter_mut().filter(|it| it.1.queue == queue) {
            let is_held = job.is_held(self.holds_dead_letters);
            let span = job.ended.unwrap_or((self.checked_at, now));
            job.ended = (!is_held && !job.is_pinned).then_some(span);
            let report = reports.iter().find(|it| Some(it.key) == job.key);
            let detail = format!("job {tag} has {report:?} at {now:?}: {job:?}");
            let has_passed = |since: Millis, error_ms| {
                since.until(now) + error_ms >= self.retention_ms + CLOCK_ERROR_MS
            };
            match report {
                Some(report) => {
                    let is_exact = job.matches(report, is_held) && !job.is_forgotten;
                    ensure(
                        is_exact && names_failed_part(report, &before),
                        EXACT,
                        || detail.clone(),
                    )?;
                    let is_late = job.ended.is_some() && has_passed(span.1, 0);
                    ensure(!is_late, BOUNDED, || detail)?;
                    kept.extend(job.ended.map(|_| job.clone()));
                }
                None if job.is_forgotten || job.key.is_none() => {}
                None => {
                    ensure(job.ended.is_some(), KEPT, || detail)?;
                    job.is_forgotten = true;
                    match has_passed(span.0, 2 * CLOCK_ERROR_MS) {
                        true => expired.push(job.clone()),
                        false => evicted.push(job.clone()),
                    }
                }
            }
        }
        self.check_budget(&kept, &expired, &evicted)
    }

    fn check_budget(&self, kept: &[Job], expired: &[Job], evicted: &[Job]) -> Check {
        ensure(self.fits(kept.iter()), BOUNDED, || {
            format!("these reports have ended: {kept:?}")
        })?;
        let largest = evicted.iter().max_by_key(|it| it.value_bytes());
        let is_needed = largest.is_none() || !self.fits(kept.iter().chain(expired).chain(largest));
        let is_older = |a: &Job, b: &Job| {
            a.tenant == b.tenant && a.ended.zip(b.ended).is_some_and(|(a, b)| a.1 < b.0)
        };
        let is_in_order = (evicted.iter()).all(|gone| !kept.iter().any(|it| is_older(it, gone)));
        ensure(is_needed && is_in_order, KEPT, || {
            format!("{evicted:?} have gone, and {kept:?} remain")
        })
    }

    fn fits<'a>(&self, jobs: impl Iterator<Item = &'a Job> + Clone) -> bool {
        jobs.clone().count() as u64 <= self.results_max
            && jobs.map(Job::value_bytes).sum::<u64>() <= self.result_bytes_max
    }
}

impl Job {
    pub(super) fn set(&mut self, state: State, value: Option<(ValueKind, &str)>) {
        self.state = state;
        self.value = value.map(|(kind, text)| (kind, text.to_owned().into()));
        self.is_forgotten = false;
    }

    fn is_held(&self, holds_dead_letters: bool) -> bool {
        self.state == State::Waiting || self.state == State::Failed && holds_dead_letters
    }

    fn value_bytes(&self) -> u64 {
        self.value.as_ref().map_or(0, |it| it.1.len() as u64)
    }

    fn matches(&self, report: &Report, is_held: bool) -> bool {
        use DepartureReason as R;
        let reasons: &[_] = match self.state {
            State::Waiting | State::Batch => &[None],
            State::Completed => &[Some(R::Acknowledged)],
            State::Cancelled => &[Some(R::Cancelled)],
            State::Failed if self.value.is_none() => {
                &[Some(R::DeadLetteredExpired), Some(R::DroppedExpired)]
            }
            State::Failed => &[Some(R::DeadLetteredRejected), Some(R::DroppedRejected)],
        };
        reasons.contains(&report.reason())
            && report.value == self.value
            && report.link.as_deref() == self.link.as_ref()
            && (report.is_held, report.is_pinned) == (is_held, self.is_pinned)
            && !report.is_leased
    }
}

/// Whether the report of a pinned batch names its first part that has not completed.
fn names_failed_part(report: &Report, jobs: &BTreeMap<u64, Job>) -> bool {
    let ended = jobs
        .values()
        .filter(|it| matches!(it.state, State::Failed | State::Cancelled));
    let first = ended
        .filter_map(|it| it.key)
        .filter(|it| it.batch() == report.key)
        .min();
    !report.is_pinned || report.failed_part == first
}
