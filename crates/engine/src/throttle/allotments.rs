//! The allotments of a data group: tokens that it may use once in every window for as long as it
//! renews them ([ADR 6](../../../../docs/development/adr/0006-throttles.md#several-groups)).

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::allotment::{Allotment, HeldTokens};
use tanda_model::{Millis, ThrottleLimit};

use super::buckets::Buckets;
use super::history::History;
use super::term::TERM_MS_MIN;
use super::tokens::Need;

/// With a longer window, the calls for single-use tokens cost less than a tenth of the rate.
pub(super) const WINDOW_MS_MAX: u64 = 3_000;
/// The most that the limits of one group's allotments add up to.
pub(crate) const ALLOTTED_MAX: u64 = 64 << 10;
/// The most allotments of one group. Each renewal is two records, for each of which a replica
/// searches all open charges.
const HELD_MAX: usize = 256;
/// An unused allotment keeps one token for this long, for a polling client. The time starts when
/// no ticket reserves the token any more.
const LINGER_MS: u64 = 1_000;
/// After a refusal, a throttle gets single-use tokens for this time and this many windows.
const REFUSED_MS: u64 = 1_000;
const REFUSED_WINDOWS: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct Allotments {
    /// By bucket. Such a bucket is never dropped.
    held: BTreeMap<u32, Held>,
    /// The sum of their limits.
    limits_total: u64,
    renewals: BTreeSet<(Millis, u32)>,
    /// The buckets whose waiting messages may get more tokens with the next answer.
    growing: BTreeSet<u32>,
    /// The buckets of the request in flight, and when it was sent.
    asked: Option<(Vec<u32>, Millis)>,
    /// By throttle.
    refused_until: BTreeMap<u32, Millis>,
}

#[derive(Debug)]
struct Held {
    limit: ThrottleLimit,
    id: Option<u64>,
    /// The tokens that the grantor counts, and the part of them that new leases may use.
    count: u64,
    usable: u64,
    usable_until: Millis,
    /// The size of the last ask.
    wanted: u64,
    /// A message has lacked a token since then.
    is_exhausted: bool,
    /// The throttle no longer allows an allotment.
    is_ending: bool,
    needed_at: Millis,
    /// `None` while an ask is in flight.
    renew_at: Option<Millis>,
}

/// What an `AllotmentAsk` says besides its bucket.
pub(super) struct Renewal {
    pub(super) wanted: u32,
    pub(super) limit: ThrottleLimit,
    pub(super) held: Option<HeldTokens>,
}

impl Allotments {
    /// `None` if the bucket has no allotment. `limit` is that of [`Need::sole_limit`].
    pub(super) fn usable(
        &self,
        now: Millis,
        bucket: u32,
        limit: Option<ThrottleLimit>,
    ) -> Option<u64> {
        let it = self.held.get(&bucket)?;
        let is_valid = now < it.usable_until && limit == Some(it.limit);
        Some(if is_valid { it.usable } else { 0 })
    }

    /// The limit of the allotment that a bucket could begin now.
    pub(super) fn possible_limit(&self, now: Millis, need: Need) -> Option<ThrottleLimit> {
        let refused_until = self.refused_until.get(&need.throttle);
        need.sole_limit.filter(|it| {
            it.window_ms <= WINDOW_MS_MAX
                && it.max_deliveries <= ALLOTTED_MAX - self.limits_total
                && self.held.len() < HELD_MAX
                && refused_until.is_none_or(|at| *at <= now)
        })
    }

    pub(super) fn begin(&mut self, now: Millis, bucket: u32, limit: ThrottleLimit, demand: u32) {
        let held = Held {
            limit,
            id: None,
            count: 0,
            usable: 0,
            usable_until: now,
            wanted: demand.into(),
            is_exhausted: true,
            is_ending: false,
            needed_at: now,
            renew_at: Some(now),
        };
        self.held.insert(bucket, held);
        self.limits_total += limit.max_deliveries;
        self.renewals.insert((now, bucket));
        self.growing.insert(bucket);
    }

    /// Renews an allotment early if it must grow or end. Returns whether the bucket has one.
    pub(super) fn follow(&mut self, now: Millis, bucket: u32, need: Need) -> bool {
        let Some(it) = self.held.get_mut(&bucket) else {
            return false;
        };
        if need.has_waiters {
            it.needed_at = now;
        }
        it.is_exhausted |= need.has_waiters && !need.has_capacity;
        it.is_ending |= need.sole_limit != Some(it.limit);
        let has_all = it.usable >= it.wanted && it.wanted < it.limit.max_deliveries;
        let grows = it.is_exhausted && has_all && !it.is_ending;
        if grows {
            self.growing.insert(bucket);
        }
        if (grows || it.is_ending && it.wanted > 0)
            && let Some(at) = &mut it.renew_at
        {
            self.renewals.remove(&(*at, bucket));
            *at = now.min(*at);
            self.renewals.insert((*at, bucket));
        }
        true
    }

    /// When the request in flight was sent.
    pub(super) fn asked_at(&self) -> Option<Millis> {
        self.asked.as_ref().map(|(_, at)| *at)
    }

    pub(super) fn is_growing(&self) -> bool {
        !self.growing.is_empty()
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        let first = self.renewals.first().filter(|_| self.asked.is_none());
        first.map(|(at, _)| *at)
    }

    /// Begins a request if one is due. Returns each bucket with its renewal.
    pub(super) fn take_due(&mut self, now: Millis, buckets: &Buckets) -> Vec<(u32, Renewal)> {
        let mut due = Vec::new();
        while self.next_time().is_some_and(|at| at <= now)
            && let Some((_, bucket)) = self.renewals.pop_first()
            && let Some(it) = self.held.get_mut(&bucket)
        {
            due.push((bucket, it.renew(now, &buckets.at(bucket).history)));
        }
        if !due.is_empty() {
            self.asked = Some((due.iter().map(|(bucket, _)| *bucket).collect(), now));
        }
        due
    }

    /// Takes the grantor's answers, and returns their buckets. A missing answer is a refusal, and
    /// the grantor lets the tokens expire.
    pub(super) fn on_answers(
        &mut self,
        now: Millis,
        answers: Vec<Allotment>,
        buckets: &Buckets,
    ) -> Vec<u32> {
        let (asked, asked_at) = self.asked.take().unwrap_or_default();
        self.refused_until.retain(|_, until| now < *until);
        let answers = answers
            .into_iter()
            .chain(core::iter::repeat_with(Allotment::default));
        for (&bucket, answer) in asked.iter().zip(answers) {
            let Some(it) = self.held.get_mut(&bucket) else {
                continue;
            };
            self.growing.remove(&bucket);
            it.on_answer(asked_at, answer);
            if answer.fair_count.is_none() {
                let throttle = buckets.at(bucket).throttle;
                self.refused_until.insert(
                    throttle,
                    now.after_ms(REFUSED_MS + REFUSED_WINDOWS * it.limit.window_ms),
                );
            }
            if it.count == 0 && (it.is_ending || it.wanted == 0) {
                self.limits_total -= it.limit.max_deliveries;
                self.held.remove(&bucket);
            } else {
                let at = *it.renew_at.insert(now.after_ms(answer.renew_ms));
                self.renewals.insert((at, bucket));
            }
        }
        asked
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.held.len() * (size_of::<Held>() + 64)
    }
}

impl Held {
    /// Stops using the tokens that the ask returns.
    fn renew(&mut self, now: Millis, history: &History) -> Renewal {
        let counted = history.counted(self.limit, now);
        let is_exhausted = core::mem::take(&mut self.is_exhausted);
        if is_exhausted || counted > 0 {
            self.needed_at = now;
        }
        let wanted = if self.is_ending {
            0
        } else if is_exhausted {
            self.wanted.max(2 * self.count).max(1)
        } else {
            (counted + counted / 8).max(u64::from(now < self.needed_at.after_ms(LINGER_MS)))
        };
        self.wanted = wanted.min(self.limit.max_deliveries);
        self.usable = self.usable.min(self.wanted);
        // An unsent delivery keeps its token, because its window has not begun.
        self.count = self.count.min(self.usable.max(history.reserved()));
        self.renew_at = None;
        let tokens = |count| u32::try_from(count).unwrap_or(u32::MAX);
        Renewal {
            wanted: tokens(self.wanted),
            limit: self.limit,
            held: self.id.take().map(|id| HeldTokens {
                id,
                kept: tokens(self.count),
                used: tokens(counted.saturating_sub(self.count)),
            }),
        }
    }

    fn on_answer(&mut self, asked_at: Millis, answer: Allotment) {
        let usable = answer.count.min(answer.fair_count.unwrap_or(0)).into();
        self.is_exhausted &= usable <= self.usable;
        self.is_ending |= answer.fair_count.is_none();
        self.id = (answer.count > 0).then_some(answer.id);
        self.count = answer.count.into();
        self.usable = self.wanted.min(usable);
        self.usable_until = asked_at.after_ms(TERM_MS_MIN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_token_stays_for_as_long_as_a_ticket_reserves_it() {
        let limit = ThrottleLimit {
            max_deliveries: 10,
            window_ms: 1_000,
        };
        let mut allotments = Allotments::default();
        allotments.begin(Millis(0), 0, limit, 1);
        let mut wanted_at = |ms, has_waiters| {
            let need = Need {
                throttle: 0,
                sole_limit: Some(limit),
                cost: None,
                has_waiters,
                has_capacity: true,
                has_unsent: false,
            };
            allotments.follow(Millis(ms), 0, need);
            let held = allotments.held.get_mut(&0).unwrap();
            held.renew(Millis(ms), &History::default()).wanted
        };
        assert!((0..=3_000).step_by(250).all(|ms| wanted_at(ms, true) == 1));
        assert_eq!([3_999, 4_000].map(|ms| wanted_at(ms, false)), [1, 0]);
    }
}
