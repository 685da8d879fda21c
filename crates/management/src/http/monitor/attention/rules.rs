//! Decides from a queue's trend and last inspection whether it needs attention.

use std::cmp::Reverse;

use tanda_api::attention::AttentionSubject;
use tanda_model::Millis;

use super::{
    condition::{Cause, Condition},
    inspection::Inspection,
    job_trend::Delays,
    purpose::Purpose,
    trend::{Stall, Trend, backlog},
};

/// A consumer that holds more messages than this has a backlog of its own.
const RUNNING_JOBS_MAX: u64 = 10;
const GROWTH_STEPS_MIN: u32 = 3;
const GROWTH_MESSAGES_MIN: u64 = 100;

pub(super) struct Rules<'a> {
    pub(super) trend: &'a Trend,
    pub(super) threshold_ms: u64,
    /// The start of the round whose inspections are complete. The trend may be newer.
    pub(super) round_at: Millis,
}

impl Rules<'_> {
    /// The worst condition; among equals, the most specific.
    pub(super) fn condition(&self) -> Option<Condition> {
        let trend = self.trend;
        let all = [
            self.inspected(|it| &it.pause)
                .filter(|_| backlog(&trend.depths) > 0),
            trend.parked_since.map(|it| Cause::Parked.since(it)),
            self.unsent_dead_letters(),
            self.inspected(|it| &it.poison)
                .filter(|_| trend.depths.behind > 0),
            self.slow_tenant(),
            self.overdue(),
            trend.stall.and_then(|it| self.stall(it)),
            self.starved_tenant(),
            (self.inspected(|it| &it.failing)).filter(|it| it.cause == Cause::FailingTenant),
            self.failures(),
            self.backoff(),
            self.inspected(|it| &it.failing),
            self.delayed_dead_letters(),
            self.growth(),
        ];
        let lasting = all
            .into_iter()
            .flatten()
            .filter(|it| self.has_lasted(it.since, self.threshold_ms));
        let found = lasting.chain(self.wait_exceeded());
        found.min_by_key(|it| Reverse(it.cause.state()))
    }

    /// Whether `condition` is a starvation that the queue's `max-wait` allows.
    pub(super) fn tolerates(&self, condition: &Condition) -> bool {
        let allowed_ms = self.trend.jobs.wait_ms_max(0);
        matches!(condition.cause, Cause::ThrottleStarvation { waited_ms } if waited_ms < allowed_ms)
    }

    /// Whether the queue may have been stuck since before this node started.
    pub(super) fn is_undecided(&self) -> bool {
        let stall = self.trend.stall;
        let is_new = |it: Stall| !self.has_lasted(it.since, self.threshold_ms);
        stall.is_some_and(|it| it.may_be_older && (is_new(it) || self.awaits_inspection(it)))
    }

    /// Only an inspection recognizes some delay queues, so a queue first gets its turn for one.
    fn awaits_inspection(&self, stall: Stall) -> bool {
        self.trend.is_unattended()
            && self.inspection().is_none()
            && stall.since.until(self.round_at) < self.threshold_ms
    }

    /// Whether messages stand still, and the queue is unlisted only because its jobs are its first.
    pub(super) fn awaits_first_job(&self) -> bool {
        let limit_ms = self.trend.jobs.usual_ms_max(self.threshold_ms);
        self.trend.depths.unacked > 0
            && self.delays() == Delays::Messages
            && (self.trend.stall).is_some_and(|it| self.has_lasted(it.since, limit_ms))
    }

    const fn has_lasted(&self, since: Millis, ms: u64) -> bool {
        since.until(self.trend.seen_at) >= ms
    }

    fn wait_ms_max(&self) -> u64 {
        self.trend.jobs.wait_ms_max(self.threshold_ms)
    }

    fn job_ms_max(&self, delays: Delays) -> u64 {
        let of_tenant_ms = self.inspection().map_or(0, |it| it.tolerated_job_ms);
        (self.trend.jobs.job_ms_max(delays, self.threshold_ms)).max(of_tenant_ms)
    }

    /// What the jobs in flight hold up.
    fn delays(&self) -> Delays {
        let (trend, depths) = (self.trend, &self.trend.depths);
        let is_prefetched = depths.unacked > RUNNING_JOBS_MAX * depths.consumers.max(1)
            && !trend.jobs.is_usual_known
            && !self.inspection().is_some_and(|it| it.holds_scheduled_task);
        let has_waiting = trend
            .waiting_since
            .is_some_and(|it| self.has_lasted(it, self.threshold_ms));
        match has_waiting || is_prefetched {
            true => Delays::Messages,
            false => Delays::Consumer,
        }
    }

    fn inspection(&self) -> Option<&Inspection> {
        self.trend.inspection.as_deref()
    }

    fn inspected<T: Clone>(&self, field: fn(&Inspection) -> &Option<T>) -> Option<T> {
        field(self.inspection()?).clone()
    }

    fn purpose(&self) -> Purpose {
        let trend = self.trend;
        match self.inspected(|it| &it.purpose) {
            _ if !trend.is_unattended() => Purpose::Work,
            Some(purpose) => purpose,
            None if trend.forwards_expired && !trend.was_consumed => Purpose::Storage,
            None => Purpose::of_name(&trend.name),
        }
    }

    fn unsent_dead_letters(&self) -> Option<Condition> {
        let since = self.trend.unsent_since?;
        let is_confirmed = self.inspection()?.has_unsent_dead_letters;
        is_confirmed.then(|| Cause::DeadLettersWaiting.since(since))
    }

    /// A few long jobs that block no tenant or ordering group do not stop a queue whose other jobs
    /// complete.
    fn overdue(&self) -> Option<Condition> {
        let trend = self.trend;
        let mut found = (self.inspected(|it| &it.overdue)).filter(|_| trend.depths.unacked > 0)?;
        let held = (found.subject.as_ref()).map_or(trend.depths.unacked, |it| it.messages);
        if held <= RUNNING_JOBS_MAX
            && trend.depths.behind == 0
            && found.names().is_none_or(|it| it.fairness_key.is_none())
            && trend.jobs.completed_at > found.since
            && !self.has_lasted(trend.jobs.completed_at, self.threshold_ms)
        {
            found.cause = Cause::LongJobs;
        }
        Some(found)
    }

    fn slow_tenant(&self) -> Option<Condition> {
        let (depths, found) = (&self.trend.depths, self.inspected(|it| &it.slow_tenant)?);
        let is_stalled = self
            .trend
            .stall
            .is_some_and(|it| self.has_lasted(it.since, self.job_ms_max(Delays::Messages)));
        // If other tenants' messages do not finish either, the consumers are at fault.
        let holds_all = found.subject.as_ref()?.messages >= depths.unacked;
        let cause = Cause::SlowTenant { is_stalled };
        let has_lasted = self.has_lasted(found.since, self.wait_ms_max());
        (depths.ready > 0 && has_lasted && (holds_all || !is_stalled))
            .then_some(Condition { cause, ..found })
    }

    /// If the other keys complete nothing either, the consumers are at fault.
    fn starved_tenant(&self) -> Option<Condition> {
        self.inspected(|it| &it.starved).filter(|it| {
            self.trend.depths.ready > 0
                && self.trend.jobs.completed_at > it.since
                && self.has_lasted(it.since, self.trend.jobs.usual_ms_max(self.threshold_ms))
        })
    }

    fn backoff(&self) -> Option<Condition> {
        let (jobs, messages) = (&self.trend.jobs, self.trend.jobs.retrying);
        Some(Cause::Backoff { messages }.since(jobs.backoff?.since))
    }

    /// The longest wait of a message that is ready, is behind in its group, or was just delivered.
    fn wait_exceeded(&self) -> Option<Condition> {
        let trend = self.trend;
        let max_ms = trend.jobs.expectations.max_wait_ms?;
        let delivered = Millis(trend.seen_at.0.saturating_sub(trend.jobs.last_wait_ms));
        let delivered = Cause::WaitExceeded.since(delivered.max(trend.jobs.no_backlog_at));
        // After a change, the message of the last inspection may have been delivered.
        let inspected_at = self.inspection().map(|it| it.at);
        let known_until = inspected_at.filter(|at| *at < trend.changed_at);
        let known_until = known_until.unwrap_or(trend.seen_at);
        let inspected = [
            self.inspected(|it| &it.longest_wait),
            self.inspected(|it| &it.held_group),
        ];
        let inspected = inspected.into_iter().flatten();
        let exceeded = inspected.filter(|it| it.since.until(known_until) > max_ms);
        let exceeded =
            exceeded.chain(Some(delivered).filter(|it| self.has_lasted(it.since, max_ms + 1)));
        exceeded
            .min_by_key(|it| it.since)
            .filter(|_| backlog(&trend.depths) > 0)
    }

    fn stall(&self, stall: Stall) -> Option<Condition> {
        let trend = self.trend;
        if trend.is_unattended() {
            return self.unattended(stall);
        }
        // By Little's law. Long deliveries end because their leases expire, not with a nack.
        let leased_ms = trend
            .depths
            .unacked
            .saturating_mul(stall.since.until(trend.seen_at));
        let mean_ms = leased_ms.checked_div(stall.failures);
        if trend.has_recent_failures(self.threshold_ms)
            && mean_ms.is_some_and(|it| it < self.threshold_ms / 4)
        {
            return Some(Cause::Retrying.since(stall.since));
        }
        if trend.depths.unacked == 0 {
            let has_lasted = self.has_lasted(stall.since, self.wait_ms_max());
            return has_lasted.then(|| Cause::NotDelivering.since(stall.since));
        }
        let delays = self.delays();
        let is_scheduled = delays != Delays::Messages
            && self.inspection().is_some_and(|it| it.holds_scheduled_task);
        (self.has_lasted(stall.since, self.job_ms_max(delays)) && !is_scheduled).then(|| {
            Condition {
                subject: self.inspected(|it| &it.holder),
                ..Cause::ConsumerNotAcking.since(stall.since)
            }
        })
    }

    fn unattended(&self, stall: Stall) -> Option<Condition> {
        match self.purpose() {
            _ if !self.has_lasted(stall.since, self.wait_ms_max()) => None,
            _ if self.awaits_inspection(stall) => None,
            Purpose::Storage => None,
            // A client that polls has no subscription.
            Purpose::Work
                if self.failures().is_some()
                    && self.trend.has_recent_failures(self.threshold_ms) =>
            {
                None
            }
            Purpose::Work => Some(Cause::NoConsumer.since(stall.since)),
            Purpose::DeadLetters { source } => Some(self.dead_letters(stall.since, source)),
        }
    }

    /// These cause no stall, and no consumer receives them.
    fn delayed_dead_letters(&self) -> Option<Condition> {
        let trend = self.trend;
        let is_listed = trend.depths.delayed > 0
            && (trend.is_unattended() || !trend.jobs.has_delayed_any())
            && trend.jobs.expectations.needs_consumer != Some(false)
            && self.has_lasted(trend.occupied_since, self.wait_ms_max());
        let Purpose::DeadLetters { source } = is_listed.then(|| Purpose::of_name(&trend.name))?
        else {
            return None;
        };
        Some(self.dead_letters(trend.occupied_since, source))
    }

    fn dead_letters(&self, since: Millis, source: Option<String>) -> Condition {
        let names = AttentionSubject {
            dead_letter_queue: Some(self.trend.name.to_string()),
            source_queue: source,
            ..AttentionSubject::default()
        };
        Cause::DeadLetters
            .since(since)
            .about(names, self.trend.depths.messages)
    }

    /// A consumer that disconnects returns its messages once, which is not a period of failures.
    fn failures(&self) -> Option<Condition> {
        let period = self.trend.failures.filter(|it| it.is_confirmed)?;
        Some(Cause::Retrying.since(period.first_at))
    }

    fn growth(&self) -> Option<Condition> {
        let (growth, depths) = (self.trend.growth, &self.trend.depths);
        let is_growing = growth.steps >= GROWTH_STEPS_MIN
            && backlog(depths) >= growth.from + GROWTH_MESSAGES_MIN
            && self.trend.jobs.expectations.max_wait_ms.is_none()
            && self.purpose() != Purpose::Storage;
        is_growing.then(|| {
            let names = AttentionSubject {
                throttle: self.inspected(|it| &it.throttle),
                ..AttentionSubject::default()
            };
            let cause = Cause::Growing { from: growth.from };
            cause.since(growth.since).about(names, depths.throttled)
        })
    }
}
