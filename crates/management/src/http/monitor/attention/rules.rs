//! Decides from a queue's trend and last inspection whether it needs attention.

use std::cmp::Reverse;

use tanda_api::attention::AttentionSubject;
use tanda_model::Millis;

use super::{
    condition::{Cause, Condition},
    inspection::{Inspection, Purpose},
    trend::{Failures, Stall, Trend, backlog},
};

/// A delivery that delays no other message may take this many thresholds.
pub(super) const LONG_JOB_THRESHOLDS: u64 = 5;
const GROWTH_STEPS_MIN: u32 = 3;
const GROWTH_MESSAGES_MIN: u64 = 100;

pub(super) struct Rules<'a> {
    pub(super) trend: &'a Trend,
    pub(super) threshold_ms: u64,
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
            self.inspected(|it| &it.overdue)
                .filter(|_| trend.depths.unacked > 0),
            trend.stall.and_then(|it| self.stall(it)),
            self.failures(),
            self.growth(),
        ];
        let lasting = all
            .into_iter()
            .flatten()
            .filter(|it| self.has_lasted(it.since, 1));
        lasting.min_by_key(|it| Reverse(it.cause.state()))
    }

    /// Whether the queue may have been stuck since before this node started.
    pub(super) fn is_undecided(&self) -> bool {
        let stall = self.trend.stall;
        stall.is_some_and(|it| it.may_be_older && !self.has_lasted(it.since, 1))
    }

    const fn has_lasted(&self, since: Millis, thresholds: u64) -> bool {
        since.until(self.trend.seen_at) >= thresholds * self.threshold_ms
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

    fn slow_tenant(&self) -> Option<Condition> {
        let (depths, found) = (&self.trend.depths, self.inspected(|it| &it.slow_tenant)?);
        let is_stalled = self
            .trend
            .stall
            .is_some_and(|it| self.has_lasted(it.since, 1));
        // If other tenants' messages do not finish either, the consumers are at fault.
        let holds_all = found.subject.as_ref()?.messages >= depths.unacked;
        let cause = Cause::SlowTenant { is_stalled };
        (depths.ready > 0 && (holds_all || !is_stalled)).then_some(Condition { cause, ..found })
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
        if trend.failures.is_some() && mean_ms.is_some_and(|it| it < self.threshold_ms / 4) {
            return Some(Cause::Retrying.since(stall.since));
        }
        if trend.depths.unacked == 0 {
            return Some(Cause::NotDelivering.since(stall.since));
        }
        let delays_others = trend.waiting_since.is_some_and(|it| self.has_lasted(it, 1));
        let is_overdue = self.has_lasted(stall.since, LONG_JOB_THRESHOLDS)
            && !self.inspection().is_some_and(|it| it.holds_scheduled_task);
        (delays_others || is_overdue).then(|| Condition {
            subject: self.inspected(|it| &it.holder),
            ..Cause::ConsumerNotAcking.since(stall.since)
        })
    }

    fn unattended(&self, stall: Stall) -> Option<Condition> {
        match self.purpose() {
            Purpose::Storage => None,
            // A client that polls has no subscription.
            Purpose::Work if self.failures().is_some() => None,
            Purpose::Work => Some(Cause::NoConsumer.since(stall.since)),
            Purpose::DeadLetters { source } => {
                let names = AttentionSubject {
                    dead_letter_queue: Some(self.trend.name.to_string()),
                    source_queue: source,
                    ..AttentionSubject::default()
                };
                Some(
                    Cause::DeadLetters
                        .since(stall.since)
                        .about(names, self.trend.depths.messages),
                )
            }
        }
    }

    /// A consumer that disconnects returns its messages once, which is not a period of failures.
    fn failures(&self) -> Option<Condition> {
        let Failures { first_at, last_at } = self.trend.failures?;
        (first_at.until(last_at) >= self.threshold_ms).then(|| Cause::Retrying.since(first_at))
    }

    fn growth(&self) -> Option<Condition> {
        let (growth, depths) = (self.trend.growth, &self.trend.depths);
        let is_growing = growth.steps >= GROWTH_STEPS_MIN
            && backlog(depths) >= growth.from + GROWTH_MESSAGES_MIN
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
