//! Finds the stuck, failing and growing queues. Documented in `docs/operations/troubleshooting.md`.
//!
//! ```text
//! sampler ─► Trend of each queue with messages ──────┬─► Condition ─► Snapshot ─► requests
//!            OutcomeTrend of each queue with losses ─┤
//!            Inspection of some in each round ───────┘
//! ```
//!
//! A request only filters the last snapshot, so it asks no queue.

pub(crate) mod condition;
mod cost_faults;
pub(crate) mod full_vhosts;
mod inspection;
mod job_batches;
mod job_findings;
mod job_trend;
mod limit_source;
mod outcome_trend;
pub(crate) mod overdue;
mod purpose;
pub(crate) mod rate_refusals;
mod rules;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;
mod throttle_faults;
mod timing_faults;
pub(crate) mod trend;
mod updater;
mod work_problems;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tanda_model::{GroupId, Millis, manage::monitor::QueueSample};
use tokio::sync::watch;

use self::{outcome_trend::OutcomeTrend, rate_refusals::RateRefusals, trend::Trend};
pub(crate) use self::{snapshot::Snapshot, updater::Updater};
use super::sampler::{QueueKey, Round, SampledSlice};
use crate::blocking;
use crate::explain::series::{RARE_THRESHOLDS, RECENT_THRESHOLDS};

#[derive(Debug, Default)]
struct Trends {
    /// The queues with messages or recent failures.
    active: BTreeMap<QueueKey, Trend>,
    outcomes: BTreeMap<QueueKey, OutcomeTrend>,
    /// The groups of which a round has had every queue.
    known_groups: BTreeSet<GroupId>,
}

#[derive(Debug)]
pub(crate) struct AttentionMonitor {
    /// How long a condition must hold.
    pub(crate) threshold_ms: u64,
    started_at: Millis,
    trends: Mutex<Trends>,
    pub(crate) rate_refusals: Mutex<RateRefusals>,
    last_round: watch::Sender<Option<Round>>,
    snapshot: Mutex<Arc<Snapshot>>,
}

impl AttentionMonitor {
    pub(crate) fn new(threshold: Duration, now: Millis) -> Self {
        Self {
            threshold_ms: u64::try_from(threshold.as_millis()).unwrap_or(u64::MAX),
            started_at: now,
            trends: Mutex::default(),
            rate_refusals: Mutex::default(),
            last_round: watch::Sender::new(None),
            snapshot: Mutex::default(),
        }
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        Arc::clone(&self.snapshot.lock())
    }

    pub(super) fn on_slice(&self, round: &Round, slice: &SampledSlice) {
        let mut trends = self.trends.lock();
        for sample in &slice.queues {
            let has_failures = trends.record_outcomes(sample, slice, self.threshold_ms);
            if sample.depths.messages == 0 && !has_failures {
                continue;
            }
            trends
                .active
                .entry(QueueKey::of(sample))
                .and_modify(|it| {
                    // The other sample of a moving queue may be the partial one.
                    if it.seen_at < round.started_at
                        || sample.group == it.group
                        || sample.depths.messages > it.depths.messages
                    {
                        it.record(sample, slice, self.threshold_ms);
                    }
                })
                .or_insert_with(|| Trend::new(sample, slice, self.started_at));
        }
    }

    pub(super) fn on_round_end(&self, round: &Round) {
        let mut trends = self.trends.lock();
        let is_unknown = |group| !round.complete_groups.contains(&group);
        (trends.active).retain(|_, it| it.seen_at >= round.started_at || is_unknown(it.group));
        // A moving queue may be absent, and its old losses must not count as new afterwards.
        let kept_ms = RARE_THRESHOLDS * self.threshold_ms;
        (trends.outcomes)
            .retain(|_, it| it.seen_at.until(round.started_at) <= kept_ms || is_unknown(it.group));
        trends.known_groups.extend(&round.complete_groups);
        drop(trends);
        self.last_round.send_replace(Some(round.clone()));
    }
}

impl Trends {
    /// Returns whether the queue has recent failures, which need an inspection even if it is empty.
    fn record_outcomes(
        &mut self,
        sample: &QueueSample,
        slice: &SampledSlice,
        threshold_ms: u64,
    ) -> bool {
        let (key, now) = (QueueKey::of(sample), slice.at);
        if !OutcomeTrend::is_needed(sample) && !self.outcomes.contains_key(&key) {
            return false;
        }
        let trend = self.outcomes.entry(key).or_insert_with(|| {
            match self.known_groups.contains(&sample.group) {
                true => OutcomeTrend::with_first_losses(sample),
                false if slice.leader.is_none() => OutcomeTrend::after_restart(sample),
                false => OutcomeTrend::with_history(sample),
            }
        });
        trend.record(sample, now, threshold_ms);
        let inspection = self.active.get(&key).and_then(|it| it.inspection.as_ref());
        (trend.failed_at).is_some_and(|it| it.until(now) <= RECENT_THRESHOLDS * threshold_ms)
            || inspection.is_some_and(|it| it.failing.is_some())
    }
}

/// Runs work on many queues on another thread, where it delays no connection's task. Returns
/// `None` if the broker is stopping.
pub(crate) async fn offload<T: Send + 'static>(
    queues: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    const INLINE_QUEUES_MAX: usize = 64;
    if queues <= INLINE_QUEUES_MAX {
        return Some(work());
    }
    blocking::run(work).await.ok()
}
