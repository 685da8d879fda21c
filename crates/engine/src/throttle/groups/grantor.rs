//! The meta group holds the history of the throttles that groups share, and grants them tokens.
//!
//! A grant is a permit for an amount, and stays open until its group reports how much it has used.
//! That part counts until one window after the report, so no window can hold too many deliveries.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::throttle::{Ask, Grant, GrantRequest, TenantCost};
use tanda_model::{GroupId, Lsn, Millis};

use super::grant_turn::GroupTurn;
use super::handover::Recalls;
use super::remote::RemoteDeclaration;
use super::term::{TERM_MS_MAX, TERM_MS_MIN};
use crate::record::RecordWriter;
use crate::throttle::buckets::BucketKey;
use crate::throttle::budget::BucketBudget;
use crate::throttle::permits::BucketAmount;
use crate::throttle::registry::Throttles;

/// After this part of its term, no token can be used or sent any more, even on a slower clock.
const OPEN_PERCENT: u64 = 210;
const SWEEP_MS: u64 = 2_100;
/// The pause of a group whose bucket depends on tokens that others have not reported.
pub(super) const RETRY_MS: u64 = 10;

#[derive(Debug, Default)]
pub(crate) struct Grantor {
    /// The groups that have sent their declarations to this leader.
    declared: BTreeSet<GroupId>,
    /// By id.
    open: BTreeMap<u64, OpenGrant>,
    /// The end and the id of each.
    ends: BTreeSet<(Millis, u64)>,
    last_id: u64,
    /// By bucket, the unused tokens that the current request has reported.
    returned: BTreeMap<u32, u32>,
    pub(super) recalls: Recalls,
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

    /// Reopens the grants that the previous leader had not ended.
    pub(crate) fn start(
        &mut self,
        all: &mut Throttles,
        now: Millis,
        epoch: u64,
        open: Vec<BucketAmount>,
    ) {
        for (bucket, amount) in open {
            self.add(all, now, epoch, (bucket, amount), all.term_ms_max);
            // The log has the charge already, and must report no release until the grant ends.
            all.permits.end_turn(Lsn::ZERO, all.permits.end(), 1);
            if let Some(tokens) = &mut all.tokens {
                *tokens.inherited.entry(bucket).or_default() += u64::from(amount);
            }
        }
    }

    fn add(
        &mut self,
        all: &mut Throttles,
        now: Millis,
        epoch: u64,
        of: BucketAmount,
        term_ms: u64,
    ) -> u64 {
        // A report that was meant for an earlier leader must match no grant.
        self.last_id = self.last_id.max(epoch << 32) + 1;
        let grant = OpenGrant {
            bucket: of.0,
            ends_at: now.after_ms(term_ms * OPEN_PERCENT / 100),
            amount: of.1,
            permit: all.permits.grant(&[of]),
        };
        self.ends.insert((grant.ends_at, self.last_id));
        self.open.insert(self.last_id, grant);
        self.last_id
    }
}

/// What both sides of the exchange of tokens change.
pub(crate) struct Granting<'a> {
    pub(crate) throttles: &'a mut Throttles,
    pub(crate) grantor: &'a mut Grantor,
    pub(crate) log: RecordWriter<'a>,
    pub(crate) budget: BucketBudget,
    pub(crate) epoch: u64,
}

impl Granting<'_> {
    /// Applies the declarations and reports. Returns whether the group must declare again.
    pub(super) fn take_reports(&mut self, request: &mut GrantRequest) -> bool {
        let replaceable = request
            .replaceable
            .drain(..)
            .chain(core::iter::repeat_with(Vec::new));
        let request = &mut request.tokens;
        if let Some(declared) = request.declared.take() {
            let all = declared.into_iter().zip(replaceable);
            let all = all.map(|(spec, replaceable)| RemoteDeclaration { spec, replaceable });
            self.redeclare(request.group, all);
        }
        self.grantor.returned.clear();
        for (id, used) in request.reports.drain(..) {
            if let Some(it) = self.grantor.open.get(&id).filter(|it| it.amount > used) {
                self.grantor.returned.insert(it.bucket, it.amount - used);
            }
            self.end_grant(id, used);
        }
        // A late request of the group's former leader may have replaced its declarations.
        let is_known = |ask| {
            let throttle = self.declared(ask).and_then(|at| self.throttles.at(at));
            throttle.is_some_and(|it| it.remote.contains_key(&request.group))
        };
        !self.grantor.declared.contains(&request.group) || !request.asks.iter().all(is_known)
    }

    /// `costs` has one entry for each ask that names a job.
    pub(super) fn grant_all(&mut self, request: &GrantRequest, costs: &[TenantCost]) -> Vec<Grant> {
        let mut costs = costs.iter();
        let grants = (0..request.tokens.asks.len()).map(|at| {
            let job = request.jobs.get(at).copied().flatten();
            let cost = job.and_then(|_| costs.next()).map_or(0, |it| it.cost);
            (self.grant(request, at, cost)).unwrap_or(Grant::Wait { ms: RETRY_MS })
        });
        grants.collect()
    }

    fn redeclare(&mut self, group: GroupId, all: impl Iterator<Item = RemoteDeclaration>) {
        self.grantor.declared.insert(group);
        let throttles = &mut *self.throttles;
        let old = throttles
            .iter()
            .filter(|it| it.1.remote.contains_key(&group));
        let mut changes = BTreeMap::from_iter(old.map(|(at, _)| (at, None)));
        for it in all {
            changes.insert(throttles.find_or_add(&it.spec.name, &it.spec.key), Some(it));
        }
        for (at, new) in changes {
            if throttles.at(at).and_then(|it| it.remote.get(&group)) != new.as_ref() {
                throttles.write_remote(&mut self.log, at, group, new.as_ref());
                throttles.set_remote(at, group, new, self.log.now);
            }
        }
    }

    /// Answers the ask at this index; `None` if the throttle is unknown or has an owner.
    fn grant(&mut self, request: &GrantRequest, at: usize, job_cost: u32) -> Option<Grant> {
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
            job_cost,
            returned: self.grantor.returned.remove(&bucket).unwrap_or(0),
            term_ms,
            now: self.log.now,
        };
        let mut grant = turn.answer(self.throttles, ask.tokens)?;
        if let Grant::Tokens { id, count } | Grant::AboveLimit { id, count } = &mut grant {
            *id = self.open_grant(bucket, *count, term_ms);
        }
        self.throttles.follow(bucket, self.log.now);
        Some(grant)
    }

    /// The throttle of an ask; `None` if no data group is known to declare it.
    pub(super) fn declared(&self, ask: &Ask) -> Option<u32> {
        let throttles = &self.throttles;
        let is_declared = |at: &u32| throttles.at(*at).is_some_and(|it| !it.remote.is_empty());
        throttles.find(&ask.name, &ask.key).filter(is_declared)
    }

    /// The meta group has the buckets of all groups, so it can reach the limit before any of them.
    fn lacks_memory(&self, ask: &Ask) -> bool {
        self.declared(ask).is_some_and(|throttle| {
            let is_new = self.throttles.buckets.find(key_of(ask, throttle)).is_none();
            self.budget.refuses(self.throttles, throttle, is_new)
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
    fn open_grant(&mut self, bucket: u32, amount: u32, term_ms: u64) -> u64 {
        if term_ms > self.throttles.term_ms_max {
            self.throttles.write_term(&mut self.log, term_ms);
        }
        self.throttles.reserve(bucket, self.log.now, amount);
        let id = (self.grantor).add(
            self.throttles,
            self.log.now,
            self.epoch,
            (bucket, amount),
            term_ms,
        );
        self.throttles
            .write_charges(&mut self.log, &mut vec![(bucket, amount)], 1);
        id
    }

    fn end_grant(&mut self, id: u64, used: u32) {
        let Some(grant) = self.grantor.open.remove(&id) else {
            return;
        };
        self.grantor.ends.remove(&(grant.ends_at, id));
        let throttles = &mut *self.throttles;
        let used = used.min(grant.amount);
        throttles.permits.finish(grant.permit, &mut Vec::new());
        throttles.permits.on_release(self.log.now);
        throttles
            .buckets
            .change(grant.bucket, |it| it.refund(grant.amount.into()));
        if used > 0 {
            throttles.add(grant.bucket, self.log.now, used.into());
        }
        throttles.write_refunded(&mut self.log, &mut [(grant.bucket, grant.amount - used)]);
        throttles.follow(grant.bucket, self.log.now);
    }

    pub(crate) fn expire_grants(&mut self) {
        while let Some(&(ends_at, id)) = self.grantor.ends.first()
            && ends_at <= self.log.now
        {
            // A data group has only inherited grants, which all end together.
            if let Some(tokens) = &mut self.throttles.tokens {
                tokens.inherited.clear();
            }
            self.end_grant(id, u32::MAX);
        }
    }

    pub(crate) fn run_grantor(&mut self) {
        self.expire_grants();
        self.grantor.has_lines = !self.throttles.lines.is_empty();
        let grantor = &mut self.grantor;
        if grantor.sweep_at <= self.log.now {
            grantor.sweep_at = self.log.now.after_ms(SWEEP_MS);
            for bucket in self.throttles.lines.expire(self.log.now) {
                self.throttles.follow_soon(bucket, self.log.now);
            }
            // The next leader must wait only for the rest of the longest grant.
            let left_ms = grantor
                .ends
                .last()
                .map_or(0, |(at, _)| self.log.now.until(*at));
            let term_ms = (left_ms * 100).div_ceil(OPEN_PERCENT).max(TERM_MS_MIN);
            if term_ms < self.throttles.term_ms_max {
                self.throttles.write_term(&mut self.log, term_ms);
            }
        }
    }
}

fn key_of(ask: &Ask, throttle: u32) -> BucketKey<'_> {
    BucketKey {
        throttle,
        shared: ask.shared,
        values: &ask.values,
    }
}
