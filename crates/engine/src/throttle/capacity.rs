//! A bucket's capacity, counting the deliveries of overlapping throttles.
//!
//! A broker-wide throttle *overlaps* the throttles of virtual hosts that have its name and key.
//! Both kinds exist after an upgrade or a change of `throttles.broker_wide`. Each counts the
//! other's deliveries, so no history has to be converted, and groups may switch at different times.
//! In the same way, a throttle without the mark of a unit overlaps the marked ones.

use std::cmp::Reverse;

use tanda_model::{Millis, ThrottleLimit, ThrottleSpec};

use super::buckets::BucketKey;
use super::entry::{Scope, Throttle};
use super::history::{History, NextAvailable};
use super::overrides::{BucketLimits, Overrides};
use super::registry::Throttles;

/// A release wakes only its own bucket, so the overlapping buckets poll for it.
const POLL_MS: u64 = 50;

#[derive(Clone, Copy)]
pub(crate) struct Capacity<'a> {
    throttles: &'a Throttles,
    pub(crate) throttle: &'a Throttle,
    key: BucketKey<'a>,
    /// `None` if the bucket does not exist.
    own: Option<&'a History>,
}

impl<'a> Capacity<'a> {
    pub(crate) fn of_bucket(throttles: &'a Throttles, bucket: u32) -> Option<Self> {
        let it = throttles.buckets.at(bucket);
        let own = Some(&it.history);
        Some(Self {
            own,
            ..Self::of_missing(throttles, it.key())?
        })
    }

    pub(crate) fn of_missing(throttles: &'a Throttles, key: BucketKey<'a>) -> Option<Self> {
        Some(Self {
            throttles,
            throttle: throttles.at(key.throttle)?,
            key,
            own: None,
        })
    }

    pub(crate) fn limits(self) -> BucketLimits<'a> {
        Overrides::limits_of(self.throttles, self.throttle, self.key)
    }

    /// The order in which all jobs take their tickets. Longer windows come first, so that no bucket
    /// idles for several of its own.
    pub(crate) fn order(self) -> (Reverse<(u64, Scope, bool)>, &'a str) {
        let it = self.throttle;
        let first = (self.limits().longest_ms(), it.scope, it.counts_cost());
        (Reverse(first), &it.name)
    }

    /// The buckets with the same values in overlapping throttles.
    pub(crate) fn overlapping(self) -> impl Iterator<Item = u32> {
        let find = move |&throttle| {
            self.throttles.buckets.find(BucketKey {
                throttle,
                ..self.key
            })
        };
        self.throttle.overlapping.iter().filter_map(find)
    }

    /// Deliveries and grants inside a limit's window.
    pub(crate) fn counted(self, limit: ThrottleLimit, now: Millis) -> u64 {
        let counts = self.histories().map(|it| it.counted(limit, now));
        counts.fold(0, u64::saturating_add)
    }

    /// How many more deliveries all limits allow now.
    pub(crate) fn available(self, now: Millis) -> u64 {
        let limits = self.limits().iter();
        let left = limits.map(|it| it.max_deliveries.saturating_sub(self.counted(*it, now)));
        left.min().unwrap_or(u64::MAX)
    }

    /// What a job of this cost is charged. More than a lower limit fills that limit's window for
    /// no longer than the limit itself would.
    pub(crate) fn amount_of(self, cost: u32) -> u32 {
        if !self.throttle.counts_cost() {
            return 1;
        }
        let highest = self.limits().iter().map(|it| it.max_deliveries).max();
        highest
            .and_then(|it| u32::try_from(it).ok())
            .map_or(cost, |it| it.min(cost))
    }

    /// A limit that keeps a job of this cost out of a bucket that tenants share.
    pub(crate) fn excluded_by(self, cost: u32) -> Option<ThrottleLimit> {
        let limits = self
            .throttle
            .has_tenants_with_costs()
            .then(|| self.limits())?;
        // An override replaces the limits of all groups.
        let tokens = self
            .throttles
            .tokens
            .as_ref()
            .filter(|_| !limits.is_overridden());
        let foreign = tokens.and_then(|it| it.foreign_limits.get(&self.key.throttle));
        exceeded(limits.iter().chain(foreign), cost)
    }

    /// Like [`Self::excluded_by`], for the limits of one declaration or for their override.
    pub(crate) fn excluded_by_own(self, spec: &ThrottleSpec, cost: u32) -> Option<ThrottleLimit> {
        let it = self.throttle;
        let is_own = it.agrees_with(spec) && *it.name == spec.qualified_name(it.vhost);
        let limits = (is_own && it.has_tenants_with_costs()).then(|| self.limits())?;
        match limits.is_overridden() {
            true => exceeded(limits.of_override.iter(), cost),
            false => exceeded(spec.limits.iter(), cost),
        }
    }

    fn allows(self, amount: u64, now: Millis) -> bool {
        let mut limits = self.limits().iter();
        limits.all(|it| self.counted(*it, now) <= it.max_deliveries.saturating_sub(amount))
    }

    /// When all limits allow this amount.
    pub(crate) fn next_available(self, amount: u64, now: Millis) -> NextAvailable {
        if let Some(own) = self.own.filter(|_| self.overlapping().next().is_none()) {
            return own.next_available(self.limits(), amount, now);
        }
        if self.allows(amount, now) {
            return NextAvailable::Now;
        }
        if self.histories().any(|it| it.reserved() > 0) {
            return NextAvailable::At(now.after_ms(POLL_MS));
        }
        // Capacity only grows with time, so a binary search finds the first millisecond.
        let (mut full, mut free) = (now, now.after_ms(self.throttle.rules.longest_ms()));
        while full.until(free) > 1 {
            let middle = full.after_ms(full.until(free) / 2);
            if self.allows(amount, middle) {
                free = middle;
            } else {
                full = middle;
            }
        }
        NextAvailable::At(free)
    }

    fn histories(self) -> impl Iterator<Item = &'a History> {
        let history = move |bucket| &self.throttles.buckets.at(bucket).history;
        self.own.into_iter().chain(self.overlapping().map(history))
    }
}

/// Of the limits below a cost, the one with the longest window.
fn exceeded<'a>(all: impl Iterator<Item = &'a ThrottleLimit>, cost: u32) -> Option<ThrottleLimit> {
    all.filter(|it| it.max_deliveries < cost.into())
        .max()
        .copied()
}
