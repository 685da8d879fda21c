//! The meta group holds the history of the throttles that groups share, and grants them tokens.
//!
//! A grant is a permit for an amount, and stays open until its group reports how much it has used.
//! That part counts until one window after the report, so no window can hold too many deliveries.

pub(crate) mod allotter;
pub(crate) mod handover;
mod turn;

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::cluster::throttle::{Ask, Grant, GrantRequest};
use tanda_model::{GroupId, KeyPart, Lsn, Millis, ThrottleLimit, ThrottleSpec};

use self::allotter::Demands;
use self::handover::Recalls;
use self::turn::{Answer, GroupTurn};
use super::calls::{CallPurpose, Calls};
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::store::shared_changes::SharedKey;
use crate::leader::throttle::bucket_users::BucketUsers;
use crate::leader::throttle::limits::ThrottleLimits;
use crate::throttle::buckets::BucketKey;
use crate::throttle::declarations::RemoteDeclarations;
use crate::throttle::recent_tenants::RecentTenants;
use crate::throttle::registry::Throttles;
use crate::throttle::term::{TERM_MS_MAX, TERM_MS_MIN};

/// After this part of its term, no token can be used or sent any more, even on a slower clock.
const OPEN_PERCENT: u64 = 210;
const SWEEP_MS: u64 = 2_100;
/// The pause of a group whose bucket depends on tokens that others have not reported.
const RETRY_MS: u64 = 10;
/// How late a group may ask again without losing its turn.
const TURN_MS: u64 = 200;

/// A data group's throttle, and those of its limits that an override replaces.
type Declaration = (ThrottleSpec, Vec<ThrottleLimit>);

#[derive(Debug, Default)]
pub(crate) struct Grantor {
    declared: BTreeMap<GroupId, Vec<Declaration>>,
    /// By id.
    open: BTreeMap<u64, OpenGrant>,
    /// The end and the id of each.
    ends: BTreeSet<(Millis, u64)>,
    next_id: u64,
    /// By bucket, the unused tokens that the current request has reported.
    returned: BTreeMap<u32, u32>,
    recalls: Recalls,
    demands: Demands,
    sweep_at: Millis,
    /// Lines keep their buckets, so they need a sweep even if no request arrives.
    has_lines: bool,
}

#[derive(Debug)]
struct OpenGrant {
    bucket: u32,
    ends_at: Millis,
    amount: u32,
    permit: u32,
}

impl Grantor {
    pub(crate) fn next_time(&self) -> Option<Millis> {
        let end = self.ends.first().map(|(at, _)| *at);
        let sweep = self.has_lines.then_some(self.sweep_at);
        [end, sweep, self.recalls.next_time()]
            .into_iter()
            .flatten()
            .min()
    }

    /// The names and signatures that other data groups declare.
    pub(super) fn throttles_outside(&self, group: GroupId) -> Vec<(String, Vec<KeyPart>)> {
        let others = self.declared.iter().filter(|(other, _)| **other != group);
        let specs = others.flat_map(|(_, specs)| specs);
        specs
            .map(|(it, _)| (it.name.clone(), it.signature()))
            .collect()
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
    pub(crate) fn start_tokens(&mut self, now: Millis, granted: Vec<(u32, u32)>) {
        self.throttles.tokens = self.store.is_data_group().then(Box::default);
        // The previous leader's last withdrawal may not have reached the meta group.
        self.throttles.redeclare();
        for (bucket, amount) in granted {
            self.add_grant(now, bucket, amount, self.throttles.term_ms_max);
            // The log has the charge already, and must report no release until the grant ends.
            let permits = &mut self.throttles.permits;
            permits.end_turn(Lsn::ZERO, permits.end(), 1);
            if let Some(tokens) = &mut self.throttles.tokens {
                *tokens.inherited.entry(bucket).or_default() += u64::from(amount);
            }
        }
    }

    /// Applies the declarations and reports. Returns whether the group must declare again.
    fn take_reports(&mut self, cx: &mut Cx<'_>, request: &mut GrantRequest) -> bool {
        let replaceable = request
            .replaceable
            .drain(..)
            .chain(core::iter::repeat_with(Vec::new));
        let request = &mut request.tokens;
        if let Some(declared) = request.declared.take() {
            self.redeclare(
                cx.now,
                request.group,
                declared.into_iter().zip(replaceable).collect(),
            );
        }
        self.grantor.returned.clear();
        for (id, used) in request.reports.drain(..) {
            if let Some(it) = self.grantor.open.get(&id).filter(|it| it.amount > used) {
                self.grantor.returned.insert(it.bucket, it.amount - used);
            }
            self.end_grant(cx, id, used);
        }
        // A late request of the group's former leader may have replaced its declarations.
        let is_known = |ask| {
            let throttle = self.declared(ask).and_then(|at| self.throttles.at(at));
            throttle.is_some_and(|it| it.remote.contains(&request.group))
        };
        !self.grantor.declared.contains_key(&request.group) || !request.asks.iter().all(is_known)
    }

    fn grant_all(&mut self, cx: &mut Cx<'_>, request: &GrantRequest) -> Vec<Grant> {
        let grants = (0..request.tokens.asks.len()).map(|at| {
            let grant = self.grant(cx, request, at);
            grant.unwrap_or(Grant::Wait { ms: RETRY_MS })
        });
        grants.collect()
    }

    fn redeclare(&mut self, now: Millis, group: GroupId, declared: Vec<Declaration>) {
        for (spec, replaceable) in &declared {
            RemoteDeclarations(self.throttles).declare(group, spec, replaceable, now);
        }
        let names = |all: &[Declaration]| -> Vec<_> {
            all.iter()
                .map(|(it, _)| (it.name.clone(), it.signature()))
                .collect()
        };
        let new = names(&declared);
        let old = self.grantor.declared.insert(group, declared);
        for (spec, replaceable) in old.iter().flatten() {
            RemoteDeclarations(self.throttles).withdraw(group, spec, replaceable, now);
        }
        if names(&old.unwrap_or_default()) != new {
            self.store.shared_mut().add(SharedKey::Throttles);
        }
    }

    /// Answers the ask at this index; `None` if the throttle is unknown or has an owner.
    fn grant(&mut self, cx: &mut Cx<'_>, request: &GrantRequest, at: usize) -> Option<Grant> {
        let ask = request.tokens.asks.get(at)?;
        if self.lacks_memory(ask) {
            return Some(Grant::OutOfBuckets);
        }
        let bucket = self.bucket_of(ask)?;
        let term_ms = request.term_ms.clamp(TERM_MS_MIN, TERM_MS_MAX);
        let turn = GroupTurn {
            bucket,
            group: request.tokens.group,
            queues: request.queues.get(at).copied().unwrap_or(1),
            job: request.jobs.get(at).copied().flatten(),
            returned: self.grantor.returned.remove(&bucket).unwrap_or(0),
            term_ms,
            now: cx.now,
        };
        Some(
            match turn.take(self.store.queues(), self.throttles, ask.tokens)? {
                Answer::Wait { ms } => {
                    self.throttles.follow(bucket, cx.now);
                    Grant::Wait { ms }
                }
                Answer::Busy(limit) => {
                    self.throttles.follow(bucket, cx.now);
                    Grant::Busy(limit)
                }
                Answer::Tokens {
                    count,
                    is_above_limit,
                } => {
                    let id = self.open_grant(cx, bucket, count, term_ms);
                    match is_above_limit {
                        true => Grant::AboveLimit { id, count },
                        false => Grant::Tokens { id, count },
                    }
                }
            },
        )
    }

    /// The throttle of an ask; `None` if no data group is known to declare it.
    fn declared(&self, ask: &Ask) -> Option<u32> {
        let throttles = &self.throttles;
        let is_declared = |at: &u32| throttles.at(*at).is_some_and(|it| !it.remote.is_empty());
        throttles.find(&ask.name, &ask.key).filter(is_declared)
    }

    /// The meta group has the buckets of all groups, so it can reach the limit before any of them.
    fn lacks_memory(&self, ask: &Ask) -> bool {
        self.declared(ask).is_some_and(|throttle| {
            let is_new = self.throttles.buckets.find(key_of(ask, throttle)).is_none();
            ThrottleLimits::new(self.store, self.throttles).lacks_memory(throttle, is_new)
        })
    }

    /// Finds or creates the bucket of a declared throttle that has no owner.
    fn bucket_of(&mut self, ask: &Ask) -> Option<u32> {
        let throttle = self.declared(ask)?;
        if self.throttles.lacks_history(self.throttles.at(throttle)?) {
            return None;
        }
        Some(self.throttles.bucket(key_of(ask, throttle)))
    }

    /// Logs an amount as charged, and returns the id of its grant.
    fn open_grant(&mut self, cx: &mut Cx<'_>, bucket: u32, amount: u32, term_ms: u64) -> u64 {
        if term_ms > self.throttles.term_ms_max {
            self.throttles
                .write_term(&mut cx.writer(self.store.record_mut()), term_ms);
        }
        self.throttles.reserve(bucket, cx.now, amount);
        let id = self.add_grant(cx.now, bucket, amount, term_ms);
        let log = &mut cx.writer(self.store.record_mut());
        self.throttles
            .write_charges(log, &mut vec![(bucket, amount)], 1);
        self.throttles.follow(bucket, cx.now);
        id
    }

    fn add_grant(&mut self, now: Millis, bucket: u32, amount: u32, term_ms: u64) -> u64 {
        let permit = self.throttles.permits.grant(&[(bucket, amount)]);
        // A report that was meant for an earlier leader must match no grant.
        let grantor = &mut self.grantor;
        grantor.next_id += 1;
        let id = (self.calls.epoch << 32).wrapping_add(grantor.next_id);
        let ends_at = now.after_ms(term_ms * OPEN_PERCENT / 100);
        grantor.ends.insert((ends_at, id));
        grantor.open.insert(
            id,
            OpenGrant {
                bucket,
                ends_at,
                amount,
                permit,
            },
        );
        id
    }

    fn end_grant(&mut self, cx: &mut Cx<'_>, id: u64, used: u32) {
        let Some(grant) = self.grantor.open.remove(&id) else {
            return;
        };
        self.grantor.ends.remove(&(grant.ends_at, id));
        let throttles = &mut *self.throttles;
        let used = used.min(grant.amount);
        throttles.permits.finish(grant.permit, &mut Vec::new());
        throttles.permits.on_release(cx.now);
        throttles
            .buckets
            .change(grant.bucket, |it| it.refund(grant.amount.into()));
        if used > 0 {
            throttles.add(grant.bucket, cx.now, used.into());
        }
        let log = &mut cx.writer(self.store.record_mut());
        throttles.write_refunded(log, &mut [(grant.bucket, grant.amount - used)]);
        throttles.follow(grant.bucket, cx.now);
    }

    fn expire_grants(&mut self, cx: &mut Cx<'_>) {
        while let Some(&(ends_at, id)) = self.grantor.ends.first()
            && ends_at <= cx.now
        {
            // A data group has only inherited grants, which all end together.
            if let Some(tokens) = &mut self.throttles.tokens {
                tokens.inherited.clear();
            } else if let Some(bucket) = self.grantor.open.get(&id).map(|it| it.bucket) {
                RecentTenants::on_grant_expired(self.throttles, bucket, cx.now);
            }
            self.end_grant(cx, id, u32::MAX);
        }
    }

    pub(crate) fn run_grantor(&mut self, cx: &mut Cx<'_>) {
        self.expire_grants(cx);
        self.grantor.has_lines = !self.throttles.lines.is_empty();
        let grantor = &mut self.grantor;
        if grantor.sweep_at <= cx.now {
            grantor.sweep_at = cx.now.after_ms(SWEEP_MS);
            for bucket in self.throttles.lines.expire(cx.now) {
                self.throttles.follow_soon(bucket, cx.now);
            }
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
        self.expire_grants(cx);
        let config = self.store.config();
        let queues = self.store.queues();
        let next_job =
            |it: &Throttles, bucket| BucketUsers::new(queues, it, bucket, cx.now).next_job();
        if let Some(request) = self
            .throttles
            .take_token_request(cx.now, config.group, next_job)
        {
            let call = CallKind::of_grant_request(request);
            self.calls
                .call(cx, GroupId::META, call, CallPurpose::Tokens);
        }
        if let Some(call) = self.throttles.take_allotment_request(cx.now, config.group) {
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
}

fn key_of(ask: &Ask, throttle: u32) -> BucketKey<'_> {
    BucketKey {
        throttle,
        shared: ask.shared,
        values: &ask.values,
    }
}
