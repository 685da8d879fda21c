//! The tokens of a data group. Unless the group owns a throttle, its buckets have capacity only
//! while they hold tokens from the meta group (docs/development/internals/groups.md).

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::allotment::{Allotment, AllotmentAsk};
use tanda_model::cluster::call::CallKind;
use tanda_model::cluster::throttle::{
    AllotmentRequest, Grant, GrantRequest, NextJob, TokenRequest,
};
use tanda_model::{GroupId, KeyPart, Millis, ThrottleLimit};

use super::allotments::Allotments;
use super::availability::Availability;
use super::lead::Lead;
use super::recent_tenants::RecentTenants;
use super::registry::Throttles;
use super::request_parts::RequestParts;
use super::term::Delays;

/// Unused tokens go back after this time, because other groups may need them.
const KEEP_MS: u64 = 50;
/// The longest pause between two asks, so that a raised limit takes effect.
const WAIT_MS_MAX: u64 = 1_000;
const RETRY_MS: u64 = 50;
const ASK_TOKENS_MAX: u32 = 8192;
const ASKS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Tokens {
    pub(crate) allotments: Allotments,
    pub(crate) delays: Delays,
    pub(crate) lead: Lead,
    /// By bucket, the open charges of the previous leader.
    pub(crate) inherited: BTreeMap<u32, u64>,
    /// The throttles that were recalled after the last request was sent.
    recalled: BTreeSet<u32>,
    /// The term of the request in flight.
    term_ms: u64,
    /// The other buckets that have tokens or want some. Such a bucket is never dropped.
    supplies: BTreeMap<u32, Supply>,
    /// When to look at a bucket again.
    timers: BTreeSet<(Millis, u32)>,
    wanted: BTreeSet<u32>,
    reports: Vec<(u64, u32)>,
    /// The buckets of the request in flight, and when it was sent.
    asked: Option<(Vec<u32>, Millis)>,
    retry_at: Option<Millis>,
    /// The grantor may not know the present declarations.
    must_declare: bool,
    /// By name, the signatures with which other groups declare throttles.
    pub(super) foreign: BTreeMap<String, Vec<Vec<KeyPart>>>,
}

#[derive(Clone, Copy, Debug)]
struct Supply {
    /// The size of the next ask. It doubles while the bucket uses all that it gets.
    demand: u32,
    /// The last ask got less than it wanted.
    is_short: bool,
    /// The last answer was [`Grant::AboveLimit`].
    is_above_limit: bool,
    state: State,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Asking,
    Waiting {
        until: Millis,
    },
    Holding {
        id: u64,
        count: u32,
        used: u32,
        until: Millis,
        send_by: Millis,
    },
}

impl Tokens {
    pub(super) fn available(&self, bucket: u32, now: Millis) -> u64 {
        match self.supplies.get(&bucket).map(|it| it.state) {
            Some(State::Holding {
                count, used, until, ..
            }) if now < until => (count - used).into(),
            _ => 0,
        }
    }

    /// Whether the bucket has tokens for a job of this amount.
    pub(super) fn covers(&self, bucket: u32, now: Millis, amount: u32) -> bool {
        let left = self.available(bucket, now);
        left == u64::from(amount) || left > amount.into() && !self.is_above_limit(bucket)
    }

    /// Whether the bucket's tokens exceed a limit, which may be that of another group.
    pub(crate) fn is_above_limit(&self, bucket: u32) -> bool {
        self.supplies
            .get(&bucket)
            .is_some_and(|it| it.is_above_limit)
    }

    pub(super) fn on_used(&mut self, bucket: u32, amount: u32) {
        if let Some(State::Holding { count, used, .. }) =
            self.supplies.get_mut(&bucket).map(|it| &mut it.state)
        {
            *used = used.saturating_add(amount).min(*count);
        }
    }

    /// `None` unless the bucket's unsent deliveries have single-use tokens.
    pub(super) fn send_by(&self, bucket: u32) -> Option<Millis> {
        let State::Holding { send_by, .. } = self.supplies.get(&bucket)?.state else {
            return None;
        };
        Some(send_by)
    }

    /// The next ask follows the used tokens, so it shrinks to what the group can send in time.
    pub(super) fn on_refunded(&mut self, bucket: u32, amount: u32) {
        if let Some(State::Holding { used, .. }) =
            self.supplies.get_mut(&bucket).map(|it| &mut it.state)
        {
            *used = used.saturating_sub(amount);
        }
    }

    pub(crate) fn on_recalled(&mut self, throttle: u32) {
        self.recalled.insert(throttle);
    }

    /// Whether a recall may have overtaken the answer that hands over this throttle.
    pub(crate) fn was_recalled(&self, throttle: u32) -> bool {
        self.recalled.contains(&throttle)
    }

    pub(crate) fn foreign_names(&self) -> impl Iterator<Item = &str> {
        self.foreign.keys().map(String::as_str)
    }

    /// Moves a bucket on to its next state, and returns whether it must be kept.
    pub(super) fn follow(&mut self, now: Millis, bucket: u32, mut need: Need) -> bool {
        need.sole_limit
            .take_if(|_| !self.delays.allow_allotment(need.throttle));
        if self.allotments.follow(now, bucket, need) {
            return true;
        }
        let supply = self.supplies.get(&bucket).copied();
        let mut demand = supply.map_or(1, |it| it.demand);
        // Renewals cost calls, so only a bucket that has reached its limit gets an allotment.
        let is_at_limit = !need.has_capacity || supply.is_some_and(|it| it.is_short);
        let allotted = (need.has_waiters && is_at_limit)
            .then(|| self.allotments.possible_limit(now, need))
            .flatten();
        match supply.map(|it| it.state) {
            Some(State::Asking) => return true,
            Some(State::Waiting { until })
                if now < until && need.has_waiters && allotted.is_none() =>
            {
                return true;
            }
            Some(State::Holding { .. })
                if need.has_unsent || self.covers(bucket, now, need.cost.unwrap_or(1)) =>
            {
                return true;
            }
            Some(State::Holding {
                id,
                count,
                used,
                until,
                ..
            }) => {
                self.reports.push((id, used));
                demand = if used == count || now < until {
                    demand.max(used.saturating_mul(2))
                } else {
                    used.max(1)
                };
            }
            Some(State::Waiting { .. }) | None => {}
        }
        if let Some(limit) = allotted {
            self.allotments.begin(now, bucket, limit, demand);
        } else if need.has_waiters && need.has_capacity && !need.has_unsent {
            // The deliveries of a former allotment go first, because they have a shorter term.
            let supply = Supply {
                demand: need
                    .cost
                    .map_or_else(|| demand.min(ASK_TOKENS_MAX), |it| it.max(demand)),
                is_short: false,
                is_above_limit: false,
                state: State::Asking,
            };
            self.supplies.insert(bucket, supply);
            self.wanted.insert(bucket);
            return true;
        }
        self.supplies.remove(&bucket);
        allotted.is_some()
    }

    /// Whether a request for tokens is in flight or about to be sent.
    pub(crate) fn is_asking(&self) -> bool {
        self.asked
            .as_ref()
            .is_some_and(|(buckets, _)| !buckets.is_empty())
            || !self.wanted.is_empty() && self.retry_at.is_none()
            || self.allotments.is_growing()
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let timer = self.timers.first().map(|it| it.0);
        let times = [timer, self.retry_at, self.allotments.next_time()];
        times.into_iter().flatten().min()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.supplies.len() * 96 + self.allotments.memory_bytes()
    }
}

/// What a bucket needs of its tokens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Need {
    pub(super) throttle: u32,
    /// See `Availability::sole_limit`.
    pub(super) sole_limit: Option<ThrottleLimit>,
    /// If the throttle counts cost, the amount of the next job.
    pub(super) cost: Option<u32>,
    pub(super) has_waiters: bool,
    /// This group's own deliveries leave room in the windows.
    pub(super) has_capacity: bool,
    /// A delivery has a permit and has not been sent.
    pub(super) has_unsent: bool,
}

impl Throttles {
    /// Looks at a new bucket at the end of the pass, and drops it unless a message waits for it.
    pub(crate) fn follow_soon(&mut self, bucket: u32, now: Millis) {
        if let Some(tokens) = &mut self.tokens {
            tokens.timers.insert((now, bucket));
        } else {
            self.buckets.arm(bucket, Some(now));
        }
    }

    /// Sends the declarations with the next request, even if there are none.
    pub(crate) fn redeclare(&mut self) {
        if let Some(tokens) = &mut self.tokens {
            tokens.must_declare = true;
        }
    }

    pub(crate) fn set_foreign(&mut self, throttles: Vec<(String, Vec<KeyPart>)>) {
        let Some(tokens) = &mut self.tokens else {
            return;
        };
        let mut names = BTreeSet::from_iter(core::mem::take(&mut tokens.foreign).into_keys());
        for (name, signature) in throttles {
            names.insert(name.clone());
            tokens.foreign.entry(name).or_default().push(signature);
        }
        names.iter().for_each(|it| self.on_variants_changed(it));
    }

    /// The next request to the grantor, unless one is in flight or there is nothing to say.
    pub(crate) fn take_token_request(
        &mut self,
        now: Millis,
        group: GroupId,
        next_job: impl Fn(&Self, u32) -> Option<NextJob>,
    ) -> Option<GrantRequest> {
        while let tokens = self.tokens.as_mut()?
            && let Some((at, bucket)) = tokens.timers.first().copied().filter(|it| it.0 <= now)
        {
            tokens.timers.remove(&(at, bucket));
            self.follow(bucket, now);
        }
        let it = self.tokens.as_mut()?;
        it.retry_at.take_if(|at| *at <= now);
        let is_idle = it.wanted.is_empty() && it.reports.is_empty() && !it.must_declare;
        if is_idle || it.asked.is_some() || it.retry_at.is_some() {
            return None;
        }
        let buckets: Vec<_> = core::iter::from_fn(|| it.wanted.pop_first())
            .take(ASKS_MAX)
            .collect();
        let demands: Vec<_> = buckets
            .iter()
            .map(|at| it.supplies.get(at).map_or(1, |it| it.demand))
            .collect();
        let (reports, must_declare) = (
            core::mem::take(&mut it.reports),
            core::mem::take(&mut it.must_declare),
        );
        it.asked = Some((buckets.clone(), now));
        let throttles = buckets.iter().map(|at| self.buckets.at(*at).throttle);
        let term_ms = it.delays.term_ms(throttles);
        it.term_ms = term_ms;
        it.recalled.clear();
        let asks = buckets.iter().zip(demands).map(|(&bucket, demand)| {
            let needed = Availability::new(self, bucket, now).next_needed();
            RequestParts(self).ask(bucket, demand.max(needed))
        });
        let request = TokenRequest {
            group,
            declared: must_declare.then(|| RequestParts(self).declarations()),
            reports,
            asks: asks.collect(),
        };
        let queues = buckets
            .iter()
            .map(|at| self.buckets.at(*at).waiting_queues());
        let declared = self
            .iter()
            .take_while(|_| must_declare)
            .filter(|(_, it)| it.subscribers > 0);
        Some(GrantRequest {
            tokens: request,
            term_ms,
            queues: queues.collect(),
            jobs: buckets.iter().map(|at| next_job(self, *at)).collect(),
            cursors: RequestParts(self).cursors(&buckets),
            replaceable: declared.map(|(_, it)| it.rules.replaceable()).collect(),
        })
    }

    /// The next request for allotments, if one is due.
    pub(crate) fn take_allotment_request(
        &mut self,
        now: Millis,
        group: GroupId,
    ) -> Option<CallKind> {
        let due = self
            .tokens
            .as_mut()?
            .allotments
            .take_due(now, &self.buckets);
        let tokens = self.tokens.as_ref().filter(|_| !due.is_empty())?;
        let asks = due.iter().map(|(bucket, it)| AllotmentAsk {
            ask: RequestParts(self).ask(*bucket, it.wanted),
            limit: it.limit,
            held: it.held,
        });
        let queues = due.iter().map(|it| self.buckets.at(it.0).waiting_queues());
        Some(CallKind::Allotments(AllotmentRequest {
            group,
            asks: asks.zip(queues).collect(),
            call_ms: tokens.delays.call_ms,
        }))
    }

    /// Takes the grantor's answers about allotments; none if the call has failed.
    pub(crate) fn on_allotted(&mut self, now: Millis, answers: Vec<Allotment>) {
        let Some(it) = &mut self.tokens else { return };
        if let Some(asked_at) = it.allotments.asked_at().filter(|_| !answers.is_empty()) {
            it.delays.on_call(now, asked_at);
        }
        let buckets = it.allotments.on_answers(now, answers, &self.buckets);
        self.follow_buckets(now, buckets);
    }

    /// Takes the grantor's answer; `None` if there was none.
    pub(crate) fn on_granted(&mut self, now: Millis, answer: Option<(Vec<Grant>, bool)>) {
        let Some(it) = &mut self.tokens else { return };
        let Some((buckets, asked_at)) = it.asked.take() else {
            return;
        };
        if answer.is_none() {
            it.retry_at = Some(now.after_ms(RETRY_MS));
        } else {
            it.delays.on_call(now, asked_at);
        }
        let (grants, is_unknown) = answer.unwrap_or((Vec::new(), true));
        it.must_declare |= is_unknown;
        let grants = grants
            .into_iter()
            .chain(core::iter::repeat(Grant::Wait { ms: RETRY_MS }));
        // A message with several buckets needs its first token until it has the last.
        let keep_ms = KEEP_MS.max((it.delays.calls_per_message() + 1) * asked_at.until(now));
        let mut out_of_buckets = Vec::new();
        let mut refused = Vec::new();
        let mut busy = Vec::new();
        for (bucket, grant) in buckets.iter().zip(grants) {
            let (state, until) = match grant {
                Grant::Tokens { id, count } | Grant::AboveLimit { id, count } => {
                    let until = asked_at.after_ms(it.term_ms).min(now.after_ms(keep_ms));
                    (
                        State::Holding {
                            id,
                            count,
                            used: 0,
                            send_by: asked_at.after_ms(2 * it.term_ms),
                            until,
                        },
                        until,
                    )
                }
                Grant::Wait { ms } => {
                    refused.push(*bucket);
                    // The next ask takes as long to arrive as this one did.
                    let left_ms = now.until(asked_at.after_ms(ms));
                    let until = now.after_ms(left_ms.clamp(ms.min(RETRY_MS), WAIT_MS_MAX));
                    (State::Waiting { until }, until)
                }
                Grant::Busy(limit) => {
                    busy.push((*bucket, limit));
                    // The job leaves, so the next request is for another.
                    let until = now.after_ms(1);
                    (State::Waiting { until }, until)
                }
                Grant::OutOfBuckets => {
                    out_of_buckets.push(self.buckets.at(*bucket).throttle);
                    let until = now.after_ms(WAIT_MS_MAX);
                    (State::Waiting { until }, until)
                }
            };
            it.timers.insert((until, *bucket));
            if let Some(supply) = it.supplies.get_mut(bucket) {
                supply.is_short =
                    !matches!(grant, Grant::Tokens { count, .. } if count >= supply.demand);
                supply.is_above_limit = matches!(grant, Grant::AboveLimit { .. });
                supply.state = state;
            }
        }
        for throttle in out_of_buckets {
            self.on_out_of_buckets(throttle, now);
        }
        for bucket in refused {
            self.on_used_elsewhere(bucket, now);
        }
        for (bucket, limit) in busy {
            RecentTenants::on_busy(self, bucket, limit);
        }
        self.follow_buckets(now, buckets);
        self.reviews.begin();
    }
}
