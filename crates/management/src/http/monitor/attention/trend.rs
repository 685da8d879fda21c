//! What successive samples show of a queue that has messages, or recent failures.

use std::sync::Arc;

use tanda_model::{
    GroupId, Millis, NodeId,
    manage::monitor::{Counter, Depths, QueueSample},
    settings::Setting,
};

use super::{
    condition::{Cause, Condition},
    inspection::Inspection,
    job_trend::JobTrend,
};
use crate::http::monitor::sampler::SampledSlice;

/// Times are those of this node's monotonic clock. The age of a message proves nothing, because
/// it includes the message's delay.
#[derive(Clone, Debug)]
pub(super) struct Trend {
    pub(super) name: Arc<str>,
    pub(super) group: GroupId,
    leader: Option<NodeId>,
    pub(super) depths: Depths,
    pub(super) totals: Totals,
    pub(super) occupied_since: Millis,
    pub(super) seen_at: Millis,
    /// The last sample that may have differed from the one before it.
    pub(super) changed_at: Millis,
    /// The arguments or the policy have a TTL and a dead-letter exchange.
    pub(super) forwards_expired: bool,
    /// It has had a consumer, possibly under an earlier leader, so it is no delay queue.
    pub(super) was_consumed: bool,
    pub(super) stall: Option<Stall>,
    /// Messages have been ready, or waiting for their ordering group.
    pub(super) waiting_since: Option<Millis>,
    pub(super) parked_since: Option<Millis>,
    /// Dead letters have been waiting for their target.
    pub(super) unsent_since: Option<Millis>,
    pub(super) failures: Option<Failures>,
    pub(super) jobs: JobTrend,
    pub(super) growth: Growth,
    pub(super) inspection: Option<Arc<Inspection>>,
    pub(super) failed_inspections: Option<FailedInspections>,
}

/// A period with no more completions than failures.
#[derive(Clone, Copy, Debug)]
pub(super) struct Failures {
    pub(super) first_at: Millis,
    last_at: Millis,
    /// It has lasted for the threshold, or another rule has listed it.
    pub(super) is_confirmed: bool,
}

/// Inspections that have failed in a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedInspections {
    pub(super) count: u32,
    pub(super) last_at: Millis,
}

/// Counters of the queue's leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    delivered: u64,
    /// Acknowledgements, and deliveries that need none.
    pub(super) completed: u64,
}

/// A period in which messages were ready or in flight, and none was completed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    pub(super) since: Millis,
    /// Leases that ended without an acknowledgement.
    pub(super) failures: u64,
    /// The messages are older than this process, so the stall may be too.
    pub(super) may_be_older: bool,
}

/// A period in which the backlog was longer after each threshold than before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Growth {
    pub(super) since: Millis,
    pub(super) from: u64,
    pub(super) steps: u32,
    step_at: Millis,
    step_backlog: u64,
}

impl Trend {
    pub(super) fn new(sample: &QueueSample, slice: &SampledSlice, started_at: Millis) -> Self {
        let now = slice.at;
        let age_ms = sample.oldest_at.map_or(0, |it| it.until(sample.at));
        let may_be_older = age_ms > started_at.until(now);
        // The leader knows how long nothing has happened, even if this node has just started.
        let idle_ms = sample.active_at.until(sample.at).min(age_ms);
        let mut trend = Self {
            name: Arc::clone(&sample.name),
            group: sample.group,
            leader: slice.leader,
            depths: sample.depths,
            totals: Totals::of(sample),
            occupied_since: Millis(now.0.saturating_sub(idle_ms)),
            seen_at: now,
            changed_at: now,
            forwards_expired: [Setting::MessageTtl, Setting::DeadLetterExchange]
                .into_iter()
                .all(|it| mentions(sample, it)),
            was_consumed: false,
            stall: None,
            waiting_since: None,
            parked_since: None,
            unsent_since: None,
            failures: None,
            jobs: JobTrend::new(sample, now),
            growth: Growth::new(now, backlog(&sample.depths)),
            inspection: None,
            failed_inspections: None,
        };
        trend.update_periods(trend.occupied_since);
        trend.stall = trend.stall.map(|it| Stall { may_be_older, ..it });
        trend
    }

    pub(super) fn record(&mut self, sample: &QueueSample, slice: &SampledSlice, threshold_ms: u64) {
        let (now, totals, unacked) = (slice.at, Totals::of(sample), sample.depths.unacked);
        let is_new_leader = (self.group, self.leader) != (sample.group, slice.leader)
            || totals.delivered < self.totals.delivered;
        if is_new_leader {
            self.totals = Totals::default();
        }
        // The sample of a move's target may have been ignored when it changed.
        if self.group != sample.group || !slice.unchanged.contains(&sample.id) {
            self.changed_at = now;
        }
        // A postponement is an answer of the consumer and no failure.
        let answered = self.jobs.record(sample, now, is_new_leader);
        let completed = totals.completed.saturating_sub(self.totals.completed) + answered;
        let leases = self.depths.unacked + totals.delivered - self.totals.delivered;
        let failed = leases.saturating_sub(completed + unacked);

        // A consumer that has just started is not responsible for the time before.
        let has_resumed = self.depths.unacked == 0 && unacked > 0;
        self.stall
            .take_if(|it| completed > 0 || has_resumed && it.failures == 0);
        if let Some(stall) = &mut self.stall {
            stall.failures += failed;
        }
        let retrying = (sample.outcomes.as_ref()).map_or(sample.depths.delayed, |it| it.retrying);
        self.failures = match self.failures {
            _ if completed > failed => None,
            Some(period) if failed > 0 => Some(period.extended(now, threshold_ms)),
            None if failed > 0 => Some(Failures::new(now)),
            // A long backoff ends no listed period.
            Some(period) if retrying > 0 && period.is_confirmed => Some(period),
            period => period.filter(|it| it.is_recent(now, threshold_ms)),
        };
        self.growth
            .record(now, backlog(&sample.depths), threshold_ms);
        (self.group, self.leader, self.seen_at) = (sample.group, slice.leader, now);
        (self.depths, self.totals) = (sample.depths, totals);
        self.update_periods(now);
    }

    /// An inspection or a stall can show failures before the samples span the threshold. The entry
    /// must then keep its code and its time when the failures pause for a backoff.
    pub(super) fn on_listed(&mut self, condition: &Condition) {
        // A sample after the inspection may have ended the period.
        let has_ended = self.failures.is_none() && self.jobs.completed_at > condition.since;
        if condition.cause == Cause::Retrying && !has_ended {
            let period = (self.failures).get_or_insert_with(|| Failures::new(condition.since));
            (period.first_at, period.is_confirmed) = (condition.since, true);
        }
    }

    /// Consumers are not responsible for the time in which only cooling keys have messages.
    pub(super) fn on_cooling(&mut self, messages: u64) {
        if messages > 0 && messages >= self.depths.ready && !self.is_unattended() {
            self.stall = None;
        }
    }

    /// Nothing is wrong with a backlog that waits for the end of a timed pause.
    pub(super) fn follow_timed_pauses(&mut self) {
        let paused = self
            .inspection
            .as_ref()
            .map_or(0, |it| it.paused_for_a_time);
        let backlog = backlog(&self.depths);
        if paused > 0 && paused >= self.depths.ready {
            (self.stall, self.waiting_since) = (None, None);
        }
        if paused > 0 && paused >= backlog / 2 {
            self.growth = Growth::new(self.seen_at, backlog);
        }
    }

    /// `None` is a failed inspection.
    pub(super) fn on_inspected(&mut self, inspection: Option<Inspection>) {
        let failures = self.failed_inspections.take().map_or(0, |it| it.count);
        match inspection {
            Some(it) => self.inspection = Some(Arc::new(it)),
            None => {
                self.failed_inspections = Some(FailedInspections {
                    count: failures.saturating_add(1),
                    last_at: self.seen_at,
                })
            }
        }
    }

    /// Starts or ends each period, according to the depths.
    fn update_periods(&mut self, since: Millis) {
        let depths = &self.depths;
        self.was_consumed |= self.totals.completed + depths.consumers > 0;
        for (period, messages) in [
            (&mut self.waiting_since, depths.ready + depths.behind),
            (&mut self.parked_since, depths.parked),
            (&mut self.unsent_since, unsent(depths)),
        ] {
            *period = (messages > 0).then_some(period.unwrap_or(since));
        }
        let new = Stall {
            since,
            failures: 0,
            may_be_older: false,
        };
        self.stall = (depths.ready + depths.unacked > 0).then_some(self.stall.unwrap_or(new));
    }

    /// Whether jobs still fail. A period of failures also lasts while they wait for their retries.
    pub(super) fn has_recent_failures(&self, threshold_ms: u64) -> bool {
        (self.failures).is_some_and(|it| it.is_recent(self.seen_at, threshold_ms))
    }

    /// Whether no client subscribes to the queue or holds one of its messages.
    pub(super) const fn is_unattended(&self) -> bool {
        self.depths.consumers + self.depths.unacked == 0
    }
}

impl Failures {
    const fn new(now: Millis) -> Self {
        Self {
            first_at: now,
            last_at: now,
            is_confirmed: false,
        }
    }

    const fn extended(self, now: Millis, threshold_ms: u64) -> Self {
        Self {
            last_at: now,
            is_confirmed: self.is_confirmed || self.first_at.until(now) >= threshold_ms,
            ..self
        }
    }

    const fn is_recent(self, now: Millis, threshold_ms: u64) -> bool {
        self.last_at.until(now) <= 2 * threshold_ms
    }
}

impl Totals {
    fn of(sample: &QueueSample) -> Self {
        let readings = sample.readings();
        let completions = [Counter::Ack, Counter::DeliverNoAck, Counter::GetNoAck];
        Self {
            delivered: readings.deliver_get().total,
            completed: completions.iter().map(|it| readings[*it].total).sum(),
        }
    }
}

impl Growth {
    const fn new(now: Millis, backlog: u64) -> Self {
        Self {
            since: now,
            from: backlog,
            steps: 0,
            step_at: now,
            step_backlog: backlog,
        }
    }

    const fn record(&mut self, now: Millis, backlog: u64, threshold_ms: u64) {
        let is_due = self.step_at.until(now) >= threshold_ms;
        if backlog <= self.from || is_due && backlog <= self.step_backlog {
            *self = Self::new(now, backlog);
        } else if is_due {
            (self.steps, self.step_at, self.step_backlog) = (self.steps + 1, now, backlog);
        }
    }
}

/// The messages that are due, and not yet delivered.
pub(crate) const fn backlog(depths: &Depths) -> u64 {
    depths.ready + depths.throttled + depths.behind
}

/// The dead letters that wait for their target.
pub(crate) const fn unsent(depths: &Depths) -> u64 {
    let others = backlog(depths) + depths.unacked + depths.delayed + depths.parked;
    depths.messages.saturating_sub(others)
}

/// An estimate that needs no decoding. An inspection reads the effective settings.
fn mentions(sample: &QueueSample, setting: Setting) -> bool {
    let name = setting.name().as_bytes();
    let has_name = |table: &[u8]| table.windows(name.len()).any(|it| it == name);
    has_name(&sample.args) || has_name(&sample.policy.definition)
}
