//! The meta group holds the history of every throttle, and grants tokens to the data groups.
//!
//! A token is a permit that stays open until its group reports whether it was used. It counts from
//! the grant until one window after the report, so no window can hold too many deliveries.

pub(crate) mod allotter;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::cluster::call::{Ask, CallKind, Grant, ReturnKind, TokenRequest};
use tanda_model::{Feature, GroupId, KeyPart, Millis, ThrottleSpec};

use self::allotter::Demands;
use super::calls::{CallPurpose, Calls};
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::store::shared_changes::SharedKey;
use crate::throttle::buckets::BucketKey;
use crate::throttle::history::NextAvailable;
use crate::throttle::permits::Outcome;
use crate::throttle::registry::Throttles;
use crate::throttle::term::{TERM_MS_MAX, TERM_MS_MIN};

/// After this part of its term, no token can be used or sent any more, even on a slower clock.
const OPEN_PERCENT: u64 = 210;
const SWEEP_MS: u64 = 2_100;
/// The pause of a group whose bucket depends on tokens that others have not reported.
const RETRY_MS: u64 = 10;
/// How late a group may ask again without losing its turn.
const TURN_MS: u64 = 200;
/// The tokens that one request may get.
const TOKENS_MAX: u32 = 64 << 10;

#[derive(Debug, Default)]
pub(crate) struct Grantor {
    declared: BTreeMap<GroupId, Vec<ThrottleSpec>>,
    /// By id.
    open: BTreeMap<u64, OpenGrant>,
    /// The end and the id of each.
    ends: BTreeSet<(Millis, u64)>,
    next_id: u64,
    /// The groups that wait for a bucket, in order.
    lines: BTreeMap<u32, VecDeque<Turn>>,
    demands: Demands,
    sweep_at: Millis,
}

#[derive(Debug)]
struct OpenGrant {
    bucket: u32,
    ends_at: Millis,
    permits: Vec<u32>,
}

/// The group that asks for tokens, and their term.
#[derive(Clone, Copy)]
struct Requester {
    group: GroupId,
    term_ms: u64,
}

/// A group's place in a line, which it loses unless it asks again before `until`.
#[derive(Debug)]
struct Turn {
    group: GroupId,
    until: Millis,
}

impl Grantor {
    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.ends.first().map(|(at, _)| *at)
    }

    /// Whether a group that would have to wait for `wait_ms` gets tokens now. Otherwise it keeps
    /// its place in the bucket's line.
    fn take_turn(&mut self, now: Millis, bucket: u32, requester: Requester, wait_ms: u64) -> bool {
        let Requester { group, term_ms } = requester;
        let line = self.lines.entry(bucket).or_default();
        line.retain(|it| now < it.until);
        let is_served = wait_ms == 0 && line.front().is_none_or(|it| it.group == group);
        // A slow group also needs longer to ask again.
        let until = now.after_ms(wait_ms.saturating_add(TURN_MS + term_ms - TERM_MS_MIN));
        match line.iter_mut().find(|it| it.group == group) {
            _ if is_served => _ = line.pop_front(),
            Some(turn) => turn.until = until,
            None => line.push_back(Turn { group, until }),
        }
        if line.is_empty() {
            self.lines.remove(&bucket);
        }
        is_served
    }

    /// The names and keys that other data groups declare.
    pub(super) fn throttles_outside(&self, group: GroupId) -> Vec<(String, Vec<KeyPart>)> {
        let others = self.declared.iter().filter(|(other, _)| **other != group);
        let specs = others.flat_map(|(_, specs)| specs);
        specs.map(|it| (it.name.clone(), it.key.clone())).collect()
    }
}

/// Both sides of the exchange of tokens.
#[derive(derive_more::Constructor)]
pub(crate) struct Granting<'a> {
    store: &'a mut QueueStore,
    throttles: &'a mut Throttles,
    calls: &'a mut Calls,
    grantor: &'a mut Grantor,
}

impl Granting<'_> {
    /// Reopens the grants that the previous leader had not ended.
    pub(crate) fn start_tokens(&mut self, cx: &mut Cx<'_>, granted: Vec<(u32, u64)>) {
        for (bucket, count) in granted {
            self.open_grant(
                cx,
                bucket,
                u32::try_from(count).unwrap_or(u32::MAX),
                self.throttles.term_ms_max,
            );
            self.throttles
                .buckets
                .change(bucket, crate::throttle::history::History::refund);
        }
        if self.store.is_data_group() {
            self.throttles.tokens = Some(Box::default());
        }
    }

    pub(crate) fn grant_tokens(
        &mut self,
        cx: &mut Cx<'_>,
        request: TokenRequest,
        term_ms: u64,
    ) -> ReturnKind {
        let term_ms = term_ms.clamp(TERM_MS_MIN, TERM_MS_MAX);
        let group = request.group;
        if let Some(declared) = request.declared {
            self.redeclare(cx.now, group, declared);
        }
        for (id, used) in request.reports {
            self.end_grant(cx, id, used);
        }
        // A late request of the group's former leader may have replaced its declarations.
        let is_unknown = !self.grantor.declared.contains_key(&group)
            || request.asks.iter().any(|it| self.declared(it).is_none());
        let mut left = TOKENS_MAX;
        let asks = request.asks.iter();
        let grants = asks
            .map(|ask| self.grant(cx, Requester { group, term_ms }, ask, &mut left))
            .collect();
        ReturnKind::Granted(grants, is_unknown)
    }

    fn redeclare(&mut self, now: Millis, group: GroupId, declared: Vec<ThrottleSpec>) {
        for spec in &declared {
            self.throttles.declare_remote(spec, now);
        }
        let names = |all: &[ThrottleSpec]| -> Vec<_> {
            all.iter()
                .map(|it| (it.name.clone(), it.key.clone()))
                .collect()
        };
        let new = names(&declared);
        let old = self.grantor.declared.insert(group, declared);
        for spec in old.iter().flatten() {
            self.throttles.withdraw_remote(spec, now);
        }
        if names(&old.unwrap_or_default()) != new {
            self.store.shared_mut().add(SharedKey::Throttles);
        }
    }

    fn grant(&mut self, cx: &mut Cx<'_>, requester: Requester, ask: &Ask, left: &mut u32) -> Grant {
        let Some(bucket) = (*left > 0).then(|| self.bucket_of(ask)).flatten() else {
            return Grant::Wait { ms: RETRY_MS };
        };
        let (now, throttles) = (cx.now, &mut self.throttles);
        let wait_ms = match throttles.next_available(bucket, now) {
            NextAvailable::Now => 0,
            NextAvailable::At(at) => now.until(at),
            NextAvailable::OnRelease => RETRY_MS,
        };
        if !self.grantor.take_turn(now, bucket, requester, wait_ms) {
            throttles.follow(bucket, now);
            let ms = if wait_ms == 0 { RETRY_MS } else { wait_ms };
            return Grant::Wait { ms };
        }
        let available = u32::try_from(throttles.available(bucket, now)).unwrap_or(u32::MAX);
        let count = ask.tokens.min(available).min(*left);
        *left -= count;
        let id = self.open_grant(cx, bucket, count, requester.term_ms);
        Grant::Tokens { id, count }
    }

    /// The throttle of an ask; `None` if no data group is known to declare it.
    fn declared(&self, ask: &Ask) -> Option<u32> {
        let throttles = &self.throttles;
        let is_declared = |at: &u32| throttles.at(*at).is_some_and(|it| it.remote > 0);
        throttles.find(&ask.name, &ask.key).filter(is_declared)
    }

    /// Finds or creates the bucket of a declared throttle.
    fn bucket_of(&mut self, ask: &Ask) -> Option<u32> {
        let throttle = self.declared(ask)?;
        Some(self.throttles.bucket(BucketKey {
            throttle,
            shared: ask.shared,
            values: &ask.values,
        }))
    }

    /// Logs tokens as charged, and returns the id of their grant.
    fn open_grant(&mut self, cx: &mut Cx<'_>, bucket: u32, count: u32, term_ms: u64) -> u64 {
        if term_ms > self.throttles.term_ms_max {
            self.throttles
                .write_term(&mut cx.writer(self.store.record_mut()), term_ms);
        }
        let mut take = |_| {
            self.throttles.reserve(bucket, cx.now);
            self.throttles.permits.grant([bucket].into_iter())
        };
        let permits: Vec<_> = (0..count).map(&mut take).collect();
        let (log, charged) = (
            &mut cx.writer(self.store.record_mut()),
            &mut vec![bucket; permits.len()],
        );
        self.throttles.write_charges(log, charged, count);
        self.throttles.follow(bucket, cx.now);
        // A report that was meant for an earlier leader must match no grant.
        let grantor = &mut self.grantor;
        grantor.next_id += 1;
        let id = (self.calls.epoch << 32).wrapping_add(grantor.next_id);
        let ends_at = cx.now.after_ms(term_ms * OPEN_PERCENT / 100);
        grantor.ends.insert((ends_at, id));
        grantor.open.insert(
            id,
            OpenGrant {
                bucket,
                ends_at,
                permits,
            },
        );
        id
    }

    fn end_grant(&mut self, cx: &mut Cx<'_>, id: u64, used: u32) {
        let Some(OpenGrant {
            permits, ends_at, ..
        }) = self.grantor.open.remove(&id)
        else {
            return;
        };
        self.grantor.ends.remove(&(ends_at, id));
        let (throttles, mut permits) = (&mut self.throttles, permits.into_iter());
        let sent = permits.by_ref().take(used as usize);
        let mut buckets = throttles.end_permits(cx.now, sent, Outcome::Sent);
        let mut unused = throttles.end_permits(cx.now, permits, Outcome::Refunded);
        throttles.write_refunded(&mut cx.writer(self.store.record_mut()), &mut unused);
        buckets.append(&mut unused);
        throttles.follow_buckets(cx.now, buckets);
    }

    pub(crate) fn run_grantor(&mut self, cx: &mut Cx<'_>) {
        while let Some(&(ends_at, id)) = self.grantor.ends.first()
            && ends_at <= cx.now
        {
            self.end_grant(cx, id, u32::MAX);
        }
        let grantor = &mut self.grantor;
        if grantor.sweep_at <= cx.now {
            grantor.sweep_at = cx.now.after_ms(SWEEP_MS);
            (grantor.lines).retain(|_, line| line.iter().any(|it| cx.now < it.until));
            grantor.demands.expire(cx.now);
            // The next leader must wait only for the rest of the longest grant.
            let left_ms = grantor.ends.last().map_or(0, |(at, _)| cx.now.until(*at));
            let term_ms = (left_ms * 100).div_ceil(OPEN_PERCENT).max(TERM_MS_MIN);
            if term_ms < self.throttles.term_ms_max {
                self.throttles
                    .write_term(&mut cx.writer(self.store.record_mut()), term_ms);
            }
        }
    }

    pub(crate) fn run_tokens(&mut self, cx: &mut Cx<'_>) {
        if let Some(request) = self
            .throttles
            .take_token_request(cx.now, self.store.config().group)
        {
            self.calls
                .call(cx, GroupId::META, request, CallPurpose::Tokens);
        }
        let config = self.store.config();
        if let Some(tokens) = &mut self.throttles.tokens {
            tokens.has_terms = config.supports(Feature::TokenTerms);
            tokens.allotments.are_supported = config.supports(Feature::Allotments);
        }
        let asks = self.throttles.take_allotment_asks(cx.now);
        if !asks.is_empty() {
            let call = CallKind::Allot(config.group, asks);
            self.calls
                .call(cx, GroupId::META, call, CallPurpose::Allotments);
        }
    }

    pub(crate) fn on_allotted(&mut self, now: Millis, result: Option<ReturnKind>) {
        let answers = if let Some(ReturnKind::Allotted(answers)) = result {
            answers
        } else {
            Vec::new()
        };
        self.throttles.on_allotted(now, answers);
        self.store.agenda_mut().gets.on_tokens();
    }

    pub(crate) fn on_granted(&mut self, now: Millis, result: Option<ReturnKind>) {
        let answer = if let Some(ReturnKind::Granted(grants, is_unknown)) = result {
            Some((grants, is_unknown))
        } else {
            None
        };
        self.throttles.on_granted(now, answer);
        self.store.agenda_mut().gets.on_tokens();
    }
}
