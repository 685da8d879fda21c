//! The meta group's side of allotments.
//!
//! An allotment is an open grant that each renewal replaces, so it expires, and outlasts a change
//! of leader, like any other.

use std::collections::BTreeMap;

use tanda_model::cluster::allotment::{Allotment, AllotmentAsk};
use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::throttle::AllotmentRequest;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::{Granting, RETRY_MS};
use crate::leader::context::Cx;
use crate::throttle::allotments::ALLOTTED_MAX;
use crate::throttle::availability::Availability;
use crate::throttle::term::TERM_MS_MIN;

/// The interval of renewals. It leaves two of them time to complete within a term.
const RENEW_MS: u64 = 250;
/// The pause of a group that waits for others to return tokens.
const POLL_MS: u64 = 50;
/// The tokens that do not divide evenly pass to other groups after this time and `TURN_WINDOWS`
/// windows. Each such change costs a token up to a window and a few calls.
const TURN_MS: u64 = 4_000;
const TURN_WINDOWS: u64 = 8;
/// Queues that outnumber the tokens take turns with single-use tokens if the window lasts this many
/// calls. In a shorter window, those turns would cost over a quarter of the rate.
const WINDOW_CALLS_MIN: u64 = 4;
/// Polling makes a turn take this long even if calls are faster.
const CALL_MS_MIN: u64 = 25;

/// How many tokens each group wants from each bucket.
#[derive(Debug, Default)]
pub(super) struct Demands(BTreeMap<u32, BTreeMap<GroupId, Demand>>);

#[derive(Clone, Copy, Debug)]
struct Demand {
    queues: u64,
    tokens: u64,
    until: Millis,
}

impl Demands {
    pub(super) fn expire(&mut self, now: Millis) {
        self.0.retain(|_, groups| {
            groups.retain(|_, it| now < it.until);
            !groups.is_empty()
        });
    }
}

/// Divides the limits of buckets among the groups.
pub(crate) struct Allotter<'a>(pub(crate) Granting<'a>);

impl Allotter<'_> {
    pub(crate) fn allot_all(&mut self, cx: &mut Cx<'_>, request: &AllotmentRequest) -> ReturnKind {
        let mut left = ALLOTTED_MAX;
        let answers = request
            .asks
            .iter()
            .map(|(ask, queues)| self.allot(cx, request, ask, *queues, &mut left));
        ReturnKind::Allotted(answers.map(Option::unwrap_or_default).collect())
    }

    /// `None` if the throttle is unknown or has an owner.
    fn allot(
        &mut self,
        cx: &mut Cx<'_>,
        request: &AllotmentRequest,
        ask: &AllotmentAsk,
        queues: u32,
        left: &mut u64,
    ) -> Option<Allotment> {
        // An unknown grant has expired, or has been reopened by this leader and will expire.
        let old = ask
            .held
            .and_then(|it| Some((it, self.0.grantor.open.get(&it.id)?)));
        let (bucket, held) = match old {
            Some((_, grant)) => (grant.bucket, u64::from(grant.amount)),
            None => (self.0.bucket_of(&ask.ask)?, 0),
        };
        let kept = ask.held.map_or(0, |it| held.min(it.kept.into()));
        let used = ask.held.map_or(0, |it| (held - kept).min(it.used.into()));
        let demand = Demand {
            queues: queues.max(1).into(),
            tokens: ask.ask.tokens.into(),
            until: cx.now.after_ms(TERM_MS_MIN),
        };
        self.0
            .grantor
            .demands
            .0
            .entry(bucket)
            .or_default()
            .insert(request.group, demand);
        // After a refusal, the only user of a throttle asks for tokens, and becomes the owner.
        let limit = (self.0.throttles.of_bucket(bucket))
            .filter(|it| it.owner().is_none() && !it.is_only_for(request.group))
            .and_then(|_| Availability::new(self.0.throttles, bucket, cx.now).sole_limit())
            .filter(|it| *it == ask.limit);
        let fair = limit.and_then(|it| self.fair_count(cx.now, bucket, it, request));
        let history = &self.0.throttles.buckets.at(bucket).history;
        let taken = history
            .counted(ask.limit, cx.now)
            .saturating_sub(held - used);
        let reserved = Availability::new(self.0.throttles, bucket, cx.now).reserved();
        let free = (ask.limit.max_deliveries).saturating_sub(taken + u64::from(reserved));
        let count = kept.max(fair.unwrap_or(0).min(free).min(*left));
        *left = left.saturating_sub(count);
        let has_own_waiters = self.0.throttles.buckets.at(bucket).waiting_queues() > 0;
        if let Some(fair) = fair.filter(|it| *it > kept && (has_own_waiters || kept == 0)) {
            // Other queues would otherwise take each free token between two polls.
            let poll_ms = POLL_MS + super::TURN_MS + request.call_ms.min(TERM_MS_MIN);
            let until = cx.now.after_ms(if free < fair { poll_ms } else { 0 });
            self.0.throttles.lines.wait(bucket, request.group, until);
        }

        // The new charge precedes the refund, so that no prefix of the log lacks the kept tokens.
        let tokens = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let id = (count > 0).then(|| self.0.open_grant(cx, bucket, tokens(count), TERM_MS_MIN));
        if let Some(it) = ask.held {
            self.0.end_grant(cx, it.id, tokens(used));
        }
        self.0.throttles.follow(bucket, cx.now);
        Some(Allotment {
            id: id.unwrap_or(0),
            count: tokens(count),
            fair_count: fair.map(tokens),
            renew_ms: match count.cmp(&fair.unwrap_or(0)) {
                core::cmp::Ordering::Less => POLL_MS,
                core::cmp::Ordering::Equal => RENEW_MS,
                core::cmp::Ordering::Greater => RETRY_MS,
            },
        })
    }

    /// A group's part of the limit; `None` if the queues must take turns with single-use tokens.
    fn fair_count(
        &self,
        now: Millis,
        bucket: u32,
        limit: ThrottleLimit,
        request: &AllotmentRequest,
    ) -> Option<u64> {
        let throttles = &*self.0.throttles;
        let whole = |queues: u32, until| Demand {
            queues: queues.into(),
            tokens: limit.max_deliveries,
            until,
        };
        // The groups that wait for single-use tokens, and this group's own queues, need a part too.
        let line = throttles.lines.recent(now, bucket);
        let mut wanted: BTreeMap<_, _> = line
            .map(|it| (it.group, whole(it.queues, it.waits_until)))
            .collect();
        // Messages that leave capacity unused wait for a consumer, and not for a token.
        let own = throttles.buckets.at(bucket).waiting_queues();
        if own > 0 && !Availability::new(throttles, bucket, now).fits(1) {
            wanted.insert(GroupId::META, whole(own, Millis::NEVER));
        }
        let demands = self.0.grantor.demands.0.get(&bucket)?;
        wanted.extend(
            demands
                .iter()
                .filter(|(_, it)| now < it.until && it.tokens > 0),
        );
        if wanted.values().map(|it| it.queues).sum::<u64>() > limit.max_deliveries {
            let calls = limit.window_ms / request.call_ms.max(CALL_MS_MIN);
            if wanted.len() > 1 && calls >= WINDOW_CALLS_MIN {
                return None;
            }
            // A group with few queues would get no token.
            wanted.values_mut().for_each(|it| it.queues = 1);
        }
        wanted.retain(|_, it| now < it.until);
        let turn = now.0 / (TURN_MS + TURN_WINDOWS * limit.window_ms);
        let part = divide(limit.max_deliveries, wanted, turn).find(|it| it.0 == request.group);
        Some(
            part.map_or(0, |it| it.1)
                .min(demands.get(&request.group)?.tokens),
        )
    }
}

/// Divides `total` among queues with max-min fairness. `turn` selects the groups that get the
/// remainder.
fn divide(
    total: u64,
    wanted: BTreeMap<GroupId, Demand>,
    turn: u64,
) -> impl Iterator<Item = (GroupId, u64)> {
    let (count, mut groups) = (wanted.len() as u64, Vec::from_iter(wanted));
    groups.rotate_left(usize::try_from(turn % count.max(1)).unwrap_or(0));
    let mut left = total;
    let mut queues: u64 = groups.iter().map(|(_, it)| it.queues).sum();
    (0..count).map(move |_| {
        // A demand below its share goes first, so that the others get the rest of that share.
        let is_met = |it: &Demand| it.tokens <= left.saturating_mul(it.queues) / queues;
        let next = groups.iter().position(|(_, it)| is_met(it));
        let (group, it) = groups.remove(next.unwrap_or(0));
        let part = it
            .tokens
            .min(left.saturating_mul(it.queues).div_ceil(queues));
        left -= part;
        queues -= it.queues;
        (group, part)
    })
}
