//! The meta group's side of allotments.
//!
//! An allotment is an open grant that each renewal replaces, so it expires, and outlasts a change
//! of leader, like any other.

use std::collections::BTreeMap;

use tanda_model::cluster::allotment::{Allotment, AllotmentAsk};
use tanda_model::cluster::call::ReturnKind;
use tanda_model::{GroupId, Millis, ThrottleLimit};

use super::{Granting, RETRY_MS};
use crate::leader::context::Cx;
use crate::throttle::allotments::ALLOTTED_MAX;
use crate::throttle::entry::Throttle;
use crate::throttle::history::NextAvailable;
use crate::throttle::term::TERM_MS_MIN;

/// The interval of renewals. It leaves two of them time to complete within a term.
const RENEW_MS: u64 = 250;
/// The pause of a group that waits for others to return tokens.
const POLL_MS: u64 = 50;
/// The tokens that do not divide evenly pass to other groups after this time and `TURN_WINDOWS`
/// windows. Each such change costs a token up to a window and a few calls.
const TURN_MS: u64 = 4_000;
const TURN_WINDOWS: u64 = 8;

/// How many tokens each group wants from each bucket.
#[derive(Debug, Default)]
pub(super) struct Demands(BTreeMap<u32, BTreeMap<GroupId, Demand>>);

#[derive(Debug)]
struct Demand {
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
    pub(crate) fn allot_all(
        &mut self,
        cx: &mut Cx<'_>,
        group: GroupId,
        asks: &[AllotmentAsk],
    ) -> ReturnKind {
        let mut left = ALLOTTED_MAX;
        let answers = asks.iter().map(|it| self.allot(cx, group, it, &mut left));
        ReturnKind::Allotted(answers.map(Option::unwrap_or_default).collect())
    }

    /// `None` if the throttle is unknown.
    fn allot(
        &mut self,
        cx: &mut Cx<'_>,
        group: GroupId,
        ask: &AllotmentAsk,
        left: &mut u64,
    ) -> Option<Allotment> {
        // An unknown grant has expired, or has been reopened by this leader and will expire.
        let old = ask
            .held
            .and_then(|it| Some((it, self.0.grantor.open.get(&it.id)?)));
        let (bucket, held) = match old {
            Some((_, grant)) => (grant.bucket, grant.permits.len() as u64),
            None => (self.0.bucket_of(&ask.ask)?, 0),
        };
        let kept = ask.held.map_or(0, |it| held.min(it.kept.into()));
        let used = ask.held.map_or(0, |it| (held - kept).min(it.used.into()));
        let limit = (self.0.throttles.of_bucket(bucket))
            .and_then(Throttle::sole_limit)
            .filter(|it| *it == ask.limit);
        let fair = limit.map(|it| self.fair_count(cx.now, bucket, it, (group, ask.ask.tokens)));
        let history = &self.0.throttles.buckets.at(bucket).history;
        let taken = history
            .counted(ask.limit, cx.now)
            .saturating_sub(held - used);
        let free = ask.limit.max_deliveries.saturating_sub(taken);
        let count = kept.max(fair.unwrap_or(0).min(free).min(*left));
        *left = left.saturating_sub(count);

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
                core::cmp::Ordering::Less => self.wait_ms(cx.now, bucket),
                core::cmp::Ordering::Equal => RENEW_MS,
                core::cmp::Ordering::Greater => RETRY_MS,
            },
        })
    }

    /// Notes a group's demand, and returns its part of the limit.
    fn fair_count(
        &mut self,
        now: Millis,
        bucket: u32,
        limit: ThrottleLimit,
        (group, tokens): (GroupId, u32),
    ) -> u64 {
        let grantor = &mut *self.0.grantor;
        let demands = grantor.demands.0.entry(bucket).or_default();
        let (tokens, until) = (tokens.into(), now.after_ms(TERM_MS_MIN));
        demands.insert(group, Demand { tokens, until });
        // The groups that wait for single-use tokens, and this group's own queues, need a part too.
        let line = grantor.lines.get(&bucket).into_iter().flatten();
        // Messages that leave capacity unused wait for a consumer, and not for a token.
        let has_waiters = !self.0.throttles.buckets.at(bucket).waiters.is_empty()
            && self.0.throttles.available(bucket, now) == 0;
        let others = (line.filter(|it| now < it.until).map(|it| it.group))
            .chain(has_waiters.then_some(GroupId::META));
        let mut wanted: BTreeMap<_, _> = others.map(|it| (it, limit.max_deliveries)).collect();
        let current = demands
            .iter()
            .filter(|(_, it)| now < it.until && it.tokens > 0);
        wanted.extend(current.map(|(group, it)| (*group, it.tokens)));
        let turn = now.0 / (TURN_MS + TURN_WINDOWS * limit.window_ms);
        let part = divide(limit.max_deliveries, wanted, turn).find(|(to, _)| *to == group);
        part.map_or(0, |(_, part)| part.min(tokens))
    }

    /// The time until the bucket may have another token.
    fn wait_ms(&self, now: Millis, bucket: u32) -> u64 {
        let throttles = &self.0.throttles;
        let live = throttles.buckets.live(bucket);
        match live.map(|_| throttles.next_available(bucket, now)) {
            Some(NextAvailable::At(at)) => now.until(at).clamp(RETRY_MS, RENEW_MS),
            Some(NextAvailable::Now | NextAvailable::OnRelease) | None => POLL_MS,
        }
    }
}

/// Divides `total` with max-min fairness. `turn` selects the groups that get the remainder.
fn divide(
    total: u64,
    wanted: BTreeMap<GroupId, u64>,
    turn: u64,
) -> impl Iterator<Item = (GroupId, u64)> {
    let (count, mut groups) = (wanted.len() as u64, Vec::from_iter(wanted));
    groups.rotate_left(usize::try_from(turn % count.max(1)).unwrap_or(0));
    // With more groups than tokens, the larger demands would never get a turn.
    if count <= total {
        groups.sort_by_key(|(_, wanted)| *wanted);
    }
    let mut left = total;
    (1..=count)
        .rev()
        .zip(groups)
        .map(move |(sharers, (group, wanted))| {
            let part = wanted.min(left.div_ceil(sharers));
            left -= part;
            (group, part)
        })
}
