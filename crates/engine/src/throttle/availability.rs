//! The part of a bucket's capacity that the queues of this group may use.

use std::cmp::Reverse;

use tanda_model::cluster::throttle::{NextJob, TenantCost};
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::capacity::Capacity;
use super::claims::{Claim, ClaimState};
use super::entry::Throttle;
use super::history::NextAvailable;
use super::lead::LeadCapacity;
use super::recent_tenants::{SEVERAL_TENANTS, turn_ms};
use super::registry::Throttles;
use super::tokens::{Need, Tokens};

#[derive(Clone, Copy, derive_more::Constructor)]
pub(crate) struct Availability<'a> {
    throttles: &'a Throttles,
    bucket: u32,
    now: Millis,
}

impl<'a> Availability<'a> {
    /// How many messages without a claim may go on. A cost is known only at the message's turn, so
    /// a bucket that counts cost tries one message at a time.
    pub(super) fn room(self) -> u64 {
        match (self.claim(), self.counts_cost()) {
            (None, false) => self.amount(),
            (None, true) => 1,
            (Some(_), false) => self.amount().saturating_sub(1),
            (Some((claim, _)), true) => self.fits_beside_claim(claim.rival_amount).into(),
        }
    }

    /// When the bucket must wake a waiter.
    pub(super) fn next_wake(self) -> NextAvailable {
        match self.claim() {
            None if self.counts_cost() => NextAvailable::Now,
            None => self.next_time(1),
            Some((claim, amount)) if claim.state == ClaimState::Waiting => {
                self.next_time(amount.into())
            }
            Some((claim, _)) => {
                let both = self.with_claim(claim.rival_amount);
                both.map_or(NextAvailable::OnRelease, |it| self.next_time(it.into()))
            }
        }
    }

    /// The earliest time for a job of this amount, which does not precede the claimant.
    pub(crate) fn next_turn(self, amount: u32) -> NextAvailable {
        self.next_time(self.claim().map_or(amount, |it| it.1.max(amount)).into())
    }

    /// Whether the claimant may take this amount now.
    pub(crate) fn fits(self, amount: u32) -> bool {
        self.next_time(amount.into()) == NextAvailable::Now
            && self
                .single_use_tokens()
                .is_none_or(|it| it.covers(self.bucket, self.now, amount))
    }

    /// Whether any other job may.
    pub(crate) fn fits_beside_claim(self, amount: u32) -> bool {
        self.with_claim(amount).is_some_and(|it| self.fits(it))
    }

    /// The bucket's claim, and its amount under the present limits.
    pub(crate) fn claim(self) -> Option<(&'a Claim, u32)> {
        let claim = self.throttles.claims.get(self.bucket)?;
        Some((claim, self.capacity()?.amount_of(claim.cost)))
    }

    /// The bucket's claim, if its job costs more than a limit.
    pub(crate) fn oversized_claim(self) -> Option<&'a Claim> {
        let claim = self.throttles.claims.get(self.bucket)?;
        self.capacity()?.exceeded_by(claim.cost).map(|_| claim)
    }

    pub(crate) fn next_job(self) -> Option<NextJob> {
        self.claim().map(|(claim, amount)| NextJob {
            cost: amount,
            keeps_turn: !claim.is_stalled,
            tenant: Some(TenantCost {
                tenant: match self.has_others_waiting(claim) {
                    true => SEVERAL_TENANTS,
                    false => claim.job.tenant,
                },
                cost: match claim.is_oversized && self.oversized_claim().is_none() {
                    true => 0,
                    false => claim.cost,
                },
            }),
        })
    }

    /// Whether other tenants of this group may wait behind a claimant that fits.
    fn has_others_waiting(self, claim: &Claim) -> bool {
        let window_ms = self.capacity().map_or(0, |it| it.limits().longest_ms());
        let last = self
            .throttles
            .recent_tenants
            .last_other(self.bucket, claim.job.tenant);
        !claim.is_oversized && last.is_some_and(|at| self.now < at.after_ms(turn_ms(window_ms)))
    }

    /// Whether a job keeps its claim on this bucket while it waits for another. All jobs keep
    /// buckets in the same order, so no two wait for each other. Longer windows come first, so
    /// that no bucket idles for several of its own.
    pub(crate) fn is_kept_for(self, awaited: u32) -> bool {
        let other = Self {
            bucket: awaited,
            ..self
        };
        let order = |it: Capacity<'a>| {
            let throttle = it.throttle;
            let first = Reverse((
                it.limits().longest_ms(),
                throttle.scope,
                throttle.counts_cost(),
            ));
            (first, &throttle.name)
        };
        self.capacity().map(order) <= other.capacity().map(order) || other.awaits_grantor()
    }

    /// What the bucket needs of its tokens.
    pub(super) fn need(self) -> Option<Need> {
        let tokens = self.throttles.tokens.as_ref()?;
        let throttle = self.throttles.of_bucket(self.bucket)?;
        let own = self.throttles.buckets.at(self.bucket);
        let needs_tokens = throttle.owned_since().is_none();
        let claim = self.claim();
        let amount = claim.map_or(1, |it| it.1);
        let is_wanted = self.renews_tokens()
            || !own.waiters.is_empty() && (claim.is_some() || !throttle.counts_cost());
        let inherited = tokens.inherited.get(&self.bucket).copied().unwrap_or(0);
        Some(Need {
            throttle: own.throttle,
            sole_limit: self.sole_limit().filter(|_| needs_tokens),
            cost: throttle.counts_cost().then_some(amount),
            has_waiters: is_wanted && throttle.subscribers > 0 && needs_tokens,
            has_capacity: is_wanted && self.next_time(amount.into()) == NextAvailable::Now,
            has_unsent: own.history.reserved() > inherited,
        })
    }

    /// Whether the group must keep tokens for a job that waits for another bucket, or whose queue
    /// does.
    pub(super) fn renews_tokens(self) -> bool {
        self.claim()
            .is_some_and(|(it, _)| it.state != ClaimState::Waiting && !it.is_stalled)
    }

    /// Whether the bucket lacks only the answer to a request for tokens.
    pub(crate) fn awaits_grantor(self) -> bool {
        self.single_use_tokens()
            .is_some_and(|it| !it.is_refused(self.bucket, self.now))
            && self.next_turn(1) == NextAvailable::Now
    }

    /// Whether another group competes for the bucket.
    pub(crate) fn has_rival_group(self) -> bool {
        let is_refused = |it: &Tokens| it.is_refused(self.bucket, self.now);
        self.single_use_tokens().is_some_and(is_refused) || self.throttles.lines.has(self.bucket)
    }

    /// `None` if the two amounts never fit together.
    fn with_claim(self, amount: u32) -> Option<u32> {
        let Some((_, claimed)) = self.claim() else {
            return Some(amount);
        };
        let lowest = self.capacity()?.limits().lowest();
        claimed
            .checked_add(amount)
            .filter(|it| u64::from(*it) <= lowest)
    }

    fn single_use_tokens(self) -> Option<&'a Tokens> {
        let tokens = self.throttles.tokens.as_deref()?;
        let lacks_history = self
            .throttles
            .lacks_history(self.throttles.of_bucket(self.bucket)?);
        (lacks_history && self.lead_capacity().is_none()).then_some(tokens)
    }

    fn capacity(self) -> Option<Capacity<'a>> {
        Capacity::of_bucket(self.throttles, self.bucket)
    }

    /// The bucket's limit, if no other one counts its deliveries. An allotment needs that, because
    /// the grantor does not learn how often its tokens are used. A part of a limit may be too small
    /// for a job, so a bucket that counts cost has none.
    pub(crate) fn sole_limit(self) -> Option<ThrottleLimit> {
        let Self {
            throttles, bucket, ..
        } = self;
        let throttle = throttles.of_bucket(bucket).filter(|it| !it.counts_cost())?;
        let limits = throttles.limits_of(throttles.buckets.at(bucket).key());
        limits.sole().filter(|_| throttle.overlapping.is_empty())
    }

    fn counts_cost(self) -> bool {
        self.throttles
            .of_bucket(self.bucket)
            .is_some_and(Throttle::counts_cost)
    }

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
            None => it.allotments.usable(now, bucket, self.sole_limit())?,
        };
        Some(LeadCapacity {
            history: &throttles.buckets.at(bucket).history,
            limits: throttles.limits_of(throttles.buckets.at(bucket).key()),
            tokens,
            since: throttle.owned_since().unwrap_or_default(),
            now,
            lead_ms: it.lead.ms(),
        })
    }

    /// The amount that this group's queues may take now.
    fn amount(self) -> u64 {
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

    /// When this group's queues may take an amount, if they get any tokens that they need.
    fn next_time(self, amount: u64) -> NextAvailable {
        let Self {
            throttles,
            bucket,
            now,
        } = self;
        if let Some(it) = self.lead_capacity() {
            return it.next_available(amount);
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
        it.next_available(amount, now)
            .max(turn.map_or(NextAvailable::Now, NextAvailable::At))
    }
}
