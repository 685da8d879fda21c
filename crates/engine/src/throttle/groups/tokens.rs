//! The tokens of a data group. Unless the group owns a throttle, its buckets have capacity only
//! while they hold tokens from the meta group.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::throttle::{Grant, GrantRequest, TokenRequest};
use tanda_model::{GroupId, KeyPart, Millis, ReplyTo, ThrottleLimit};

use super::lead::Lead;
use super::request_parts::RequestParts;
use super::term::Delays;
use crate::throttle::availability::Availability;
use crate::throttle::registry::Throttles;

/// Unused tokens go back after this time, because other groups may need them.
const KEEP_MS: u64 = 50;
/// The longest pause between two asks, so that a raised limit takes effect.
const WAIT_MS_MAX: u64 = 1_000;
const RETRY_MS: u64 = 50;
const ASK_TOKENS_MAX: u32 = 8192;
const ASKS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Tokens {
    pub(crate) delays: Delays,
    pub(crate) lead: Lead,
    /// By bucket, the open charges of the previous leader.
    pub(crate) inherited: BTreeMap<u32, u64>,
    /// The throttles that were recalled after the last request was sent.
    recalled: BTreeSet<u32>,
    /// The term of the request in flight.
    term_ms: u64,
    /// The buckets that have tokens or want some. Such a bucket is never dropped.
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
    /// The orders whose answers wait until the grantor has the declarations.
    held_orders: Vec<ReplyTo>,
    /// How many held orders precede the last request.
    held_before_request: usize,
    /// By name, the signatures with which other groups declare throttles.
    pub(crate) foreign: BTreeMap<String, Vec<Vec<KeyPart>>>,
    /// The limits for which the grantor has refused a job, by throttle. Such jobs return to the
    /// front of their lane, so one answer must cover them all.
    pub(crate) foreign_limits: BTreeMap<u32, ThrottleLimit>,
    /// Limits have changed since the request in flight was sent.
    has_stale_ask: bool,
}

#[derive(Clone, Copy, Debug)]
struct Supply {
    /// The size of the next ask. It doubles while the bucket uses all that it gets.
    demand: u32,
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
    pub(crate) fn available(&self, bucket: u32, now: Millis) -> u64 {
        match self.supplies.get(&bucket).map(|it| it.state) {
            Some(State::Holding {
                count, used, until, ..
            }) if now < until => (count - used).into(),
            _ => 0,
        }
    }

    /// Whether the bucket has tokens for a job of this amount.
    pub(crate) fn covers(&self, bucket: u32, now: Millis, amount: u32) -> bool {
        let left = self.available(bucket, now);
        left == u64::from(amount) || left > amount.into() && !self.is_above_limit(bucket)
    }

    /// Whether the bucket's tokens exceed a limit, which may be that of another group.
    pub(crate) fn is_above_limit(&self, bucket: u32) -> bool {
        self.supplies
            .get(&bucket)
            .is_some_and(|it| it.is_above_limit)
    }

    pub(crate) fn on_used(&mut self, bucket: u32, amount: u32) {
        if let Some(State::Holding { count, used, .. }) =
            self.supplies.get_mut(&bucket).map(|it| &mut it.state)
        {
            *used = used.saturating_add(amount).min(*count);
        }
    }

    /// `None` unless the bucket's unsent deliveries have single-use tokens.
    pub(crate) fn send_by(&self, bucket: u32) -> Option<Millis> {
        let State::Holding { send_by, .. } = self.supplies.get(&bucket)?.state else {
            return None;
        };
        Some(send_by)
    }

    /// The next ask follows the used tokens, so it shrinks to what the group can send in time.
    pub(crate) fn on_refunded(&mut self, bucket: u32, amount: u32) {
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

    /// Call when a declaration or an override has changed in any group.
    pub(crate) fn forget_limits(&mut self) {
        self.foreign_limits.clear();
        self.has_stale_ask = true;
    }

    /// Returns false if the order can be answered at once.
    pub(crate) fn hold_until_declared(&mut self, order: ReplyTo) -> bool {
        self.held_orders.extend(self.must_declare.then_some(order));
        self.must_declare
    }

    /// Takes the held orders whose declarations the grantor has confirmed.
    pub(crate) fn take_declared(&mut self) -> impl Iterator<Item = ReplyTo> {
        let count = match self.asked {
            Some(_) => 0,
            None => core::mem::take(&mut self.held_before_request),
        };
        self.held_orders.drain(..count)
    }

    /// Moves a bucket on to its next state, and returns whether it must be kept.
    pub(crate) fn follow(&mut self, now: Millis, bucket: u32, need: Need) -> bool {
        let supply = self.supplies.get(&bucket).copied();
        let mut demand = supply.map_or(1, |it| it.demand);
        match supply.map(|it| it.state) {
            Some(State::Asking) => return true,
            Some(State::Waiting { until }) if now < until && need.has_waiters => return true,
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
        if !need.has_waiters {
            self.supplies.remove(&bucket);
            return false;
        }
        // The deliveries of a former owner go first, because they have a shorter term.
        let asks = need.has_capacity && !need.has_unsent;
        self.wanted.extend(asks.then_some(bucket));
        let supply = Supply {
            demand: (need.cost).map_or_else(|| demand.min(ASK_TOKENS_MAX), |it| it.max(demand)),
            is_above_limit: false,
            // A group that has filled its window keeps its demand for its next turn.
            state: if asks {
                State::Asking
            } else {
                State::Waiting { until: now }
            },
        };
        self.supplies.insert(bucket, supply);
        true
    }

    /// Whether a request for tokens is in flight or about to be sent.
    pub(crate) fn is_asking(&self) -> bool {
        self.asked
            .as_ref()
            .is_some_and(|(buckets, _)| !buckets.is_empty())
            || !self.wanted.is_empty() && self.retry_at.is_none()
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let timer = self.timers.first().map(|it| it.0);
        timer.into_iter().chain(self.retry_at).min()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.supplies.len() * 96
    }
}

/// What a bucket needs of its tokens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Need {
    /// If the throttle counts cost, the amount of the next job.
    pub(crate) cost: Option<u32>,
    pub(crate) has_waiters: bool,
    /// This group's own deliveries leave room in the windows.
    pub(crate) has_capacity: bool,
    /// A delivery has a permit and has not been sent.
    pub(crate) has_unsent: bool,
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

    /// Notes that another group uses a bucket.
    pub(super) fn on_used_elsewhere(&mut self, bucket: u32, now: Millis) {
        if let Some(it) = self
            .buckets
            .live_mut(bucket)
            .and_then(|it| it.tickets.as_mut())
        {
            (it.is_shared, it.used_at) = (true, now);
        }
    }

    /// Sends the declarations with the next request, even if there are none.
    pub(crate) fn redeclare(&mut self) {
        if let Some(tokens) = &mut self.tokens {
            tokens.must_declare = true;
            tokens.forget_limits();
        }
    }

    pub(crate) fn set_foreign(&mut self, throttles: Vec<(String, Vec<KeyPart>)>) {
        let Some(tokens) = &mut self.tokens else {
            return;
        };
        tokens.forget_limits();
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
        it.has_stale_ask = false;
        it.held_before_request = it.held_orders.len();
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
        let jobs = (buckets.iter()).map(|at| Availability::new(self, *at, now).next_job());
        let declared = self
            .iter()
            .take_while(|_| must_declare)
            .filter(|(_, it)| it.subscribers > 0);
        Some(GrantRequest {
            tokens: request,
            term_ms,
            queues: queues.collect(),
            jobs: jobs.collect(),
            cursors: RequestParts(self).cursors(&buckets),
            replaceable: declared.map(|(_, it)| it.rules.replaceable()).collect(),
        })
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
        if is_unknown {
            it.must_declare = true;
            it.held_before_request = 0;
        }
        let grants = grants
            .into_iter()
            .chain(core::iter::repeat(Grant::Wait { ms: RETRY_MS }));
        // A message with several buckets needs its first token until it has the last.
        let keep_ms = KEEP_MS.max((it.delays.calls_per_message() + 1) * asked_at.until(now));
        let answers = Vec::from_iter(buckets.iter().copied().zip(grants));
        for &(bucket, grant) in &answers {
            let until = match grant {
                Grant::Tokens { .. } | Grant::AboveLimit { .. } => {
                    asked_at.after_ms(it.term_ms).min(now.after_ms(keep_ms))
                }
                Grant::Wait { ms } => {
                    // The next ask takes as long to arrive as this one did.
                    let left_ms = now.until(asked_at.after_ms(ms));
                    now.after_ms(left_ms.clamp(ms.min(RETRY_MS), WAIT_MS_MAX))
                }
                // The job leaves, so the next request is for another.
                Grant::Excluded(_) => now.after_ms(1),
                Grant::OutOfBuckets => now.after_ms(WAIT_MS_MAX),
            };
            it.timers.insert((until, bucket));
            let Some(supply) = it.supplies.get_mut(&bucket) else {
                continue;
            };
            supply.is_above_limit = matches!(grant, Grant::AboveLimit { .. });
            supply.state = State::Waiting { until };
            if let Grant::Tokens { id, count } | Grant::AboveLimit { id, count } = grant {
                let send_by = asked_at.after_ms(2 * it.term_ms);
                supply.state = State::Holding {
                    id,
                    count,
                    used: 0,
                    until,
                    send_by,
                };
            } else if let (Grant::Excluded(limit), false) = (grant, it.has_stale_ask) {
                (it.foreign_limits).insert(self.buckets.at(bucket).throttle, limit);
            }
        }
        for (bucket, grant) in answers {
            if let Grant::Wait { .. } = grant {
                self.on_used_elsewhere(bucket, now);
            } else if grant == Grant::OutOfBuckets {
                self.on_out_of_buckets(self.buckets.at(bucket).throttle, now);
            }
        }
        self.follow_buckets(now, buckets);
        self.reviews.begin();
    }
}
