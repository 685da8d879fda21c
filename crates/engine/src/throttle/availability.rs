//! The part of a bucket's capacity that the queues of this group may use.

use tanda_model::{GroupId, Millis};

use super::capacity::Capacity;
use super::history::NextAvailable;
use super::lead::LeadCapacity;
use super::registry::Throttles;

#[derive(Clone, Copy, derive_more::Constructor)]
pub(super) struct Availability<'a> {
    throttles: &'a Throttles,
    bucket: u32,
    now: Millis,
}

impl<'a> Availability<'a> {
    /// `None` unless the bucket is owned or allotted, and its throttle is still declared.
    pub(super) fn lead_capacity(self) -> Option<LeadCapacity<'a>> {
        let Self {
            throttles,
            bucket,
            now,
        } = self;
        let it = throttles.tokens.as_ref()?;
        let throttle = throttles.of_bucket(bucket).filter(|it| it.is_declared())?;
        let tokens = match throttle.owned_since() {
            Some(_) => throttle.overlapping.is_empty().then_some(u64::MAX)?,
            None => it.allotments.usable(now, bucket, throttle.sole_limit())?,
        };
        Some(LeadCapacity {
            history: &throttles.buckets.at(bucket).history,
            limits: throttle.rules.limits(),
            tokens,
            since: throttle.owned_since().unwrap_or_default(),
            now,
            lead_ms: it.lead.ms(),
        })
    }

    /// The amount that this group's queues may take now.
    pub(super) fn amount(self) -> u64 {
        let Self {
            throttles,
            bucket,
            now,
        } = self;
        if let Some(it) = self.lead_capacity() {
            return it.available();
        }
        let Some(it) =
            Capacity::of_bucket(throttles, bucket).filter(|it| it.throttle.is_declared())
        else {
            return u64::MAX;
        };
        if throttles.lacks_history(it.throttle) {
            let tokens = throttles
                .tokens
                .as_ref()
                .map_or(0, |it| it.available(bucket, now));
            tokens.min(it.available(now))
        } else if throttles
            .lines
            .yields_until(now, bucket, GroupId::META)
            .is_some()
        {
            0
        } else {
            it.available(now)
        }
    }

    /// When this group's queues may take more, provided that they get any tokens that they need.
    pub(super) fn next_time(self) -> NextAvailable {
        let Self {
            throttles,
            bucket,
            now,
        } = self;
        if let Some(it) = self.lead_capacity() {
            return it.next_available();
        }
        let Some(it) =
            Capacity::of_bucket(throttles, bucket).filter(|it| it.throttle.is_declared())
        else {
            return NextAvailable::Now;
        };
        if throttles.tokens.is_none() && throttles.lacks_history(it.throttle) {
            return NextAvailable::OnRelease;
        }
        let turn = throttles.lines.yields_until(now, bucket, GroupId::META);
        it.next_available(now)
            .max(turn.map_or(NextAvailable::Now, NextAvailable::At))
    }
}
