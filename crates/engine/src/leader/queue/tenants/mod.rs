//! Counts the leases of each fairness key, for limits, pauses, cooldowns and time fairness.
//!
//! A key is checked when its lane's turn comes, so a new limit visits no backlog. A lane that may
//! not deliver is *held*: it leaves its ring, and stays paged.

mod account;
mod accounts;
pub(crate) mod ack_pattern;
mod concurrency;
pub(crate) mod cooldown;
mod debt_limit;
mod debts;
mod ends;
mod equal_jobs;
mod job_times;
mod lease_counts;
mod limits;
mod order;
mod pauses;
mod ranking;
mod rules;
pub(crate) mod shared_buffers;
mod streak;
mod tier;
pub(crate) mod trial;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::ShrinkIfSparse;
use tanda_model::{EngineConfig, FrameLimit, Millis};

use self::account::Standing;
use self::ack_pattern::Acks;
use self::cooldown::{Cooldowns, Outcome};
use self::lease_counts::LeaseCounts;
pub(crate) use self::limits::TenantLimits;
pub(crate) use self::pauses::KeyPauses;
use self::ranking::Ranking;
use self::rules::{RankRules, withholds_messages};
use self::worker::End;
use super::Queue;
use super::lanes::{Lane, Lanes};
use super::leases::Lease;
use crate::leader::policy::pauses::SharedPauses;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Location, Slot};

/// Approximate memory of a key with held lanes, without its text.
const KEY_BYTES: usize = 96;

/// Exists only in a queue with a limit on leases, a control, cooldowns or a ranking.
#[derive(Debug, Default)]
pub(crate) struct Tenants {
    leases: LeaseCounts,
    /// The held lanes of each key. A lane that has become empty may still be listed.
    held: BTreeMap<Arc<str>, Vec<u32>>,
    /// The text of those keys.
    key_bytes: usize,
    /// With a ranking: the lanes without a turn whose keys have just ended their last lease.
    drained: Vec<u32>,
    /// The message whose consumer has reported a result, until its lease ends.
    finished: Option<Slot>,
    /// A limit or a cooldown has held a key back, so the rings alone would not give it its share.
    has_held_back: bool,
    ranking: Option<Box<Ranking>>,
    pub(crate) cooldowns: Cooldowns,
    vhost_pauses: Option<SharedPauses>,
}

impl Tenants {
    pub(crate) fn leases_of(&self, queue: &QueueState, key: &str) -> u32 {
        self.leases.of_key(&queue.keys, key)
    }

    /// With time fairness: when a leased job began to run; `None` while it waits in a buffer.
    pub(crate) fn running_since(&self, slot: Slot) -> Option<Millis> {
        self.ranking.as_ref()?.times.running_since(slot)
    }

    /// The last consumer that was found to acknowledge late, how it does, and when that was.
    pub(crate) fn late_acks(&self) -> Option<(u64, Acks, Millis)> {
        self.ranking.as_ref()?.times.late_acks
    }

    /// With a ranking: the lanes in the order of their next turns.
    pub(super) fn ranked_lanes(&self) -> Option<impl Iterator<Item = u32>> {
        self.ranking.as_ref()?.lanes()
    }

    /// Whether a key that was held back should go before this lane.
    pub(crate) fn owes_turn_before(&self, lane: u32) -> bool {
        (self.ranking.as_ref()).is_some_and(|it| it.owes_turn_before(lane))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let keys = self.leases.memory_bytes() + self.held.len() * KEY_BYTES + self.key_bytes;
        let ranking = self.ranking.as_deref().map_or(0, Ranking::memory_bytes);
        size_of::<Self>() + keys + ranking + self.cooldowns.memory_bytes()
    }

    pub(super) fn on_lease(&mut self, lane: u32) {
        self.leases.add(lane);
    }

    /// A job has waited behind those of other queues until `at`.
    pub(crate) fn on_late_start(&mut self, slot: Slot, at: Millis) {
        if let Some(it) = &mut self.ranking {
            it.times.set_earliest_start(slot, at);
        }
    }

    /// Call before a lease ends because its consumer has run the job.
    pub(crate) const fn on_finish(&mut self, slot: Slot) {
        self.finished = Some(slot);
    }

    pub(crate) fn on_extend(&mut self, slot: Slot, now: Millis) {
        if let Some(it) = &mut self.ranking {
            it.times.on_extend(slot, now);
        }
    }

    /// Call before a lease expires whose connection has closed.
    pub(crate) fn on_abandon(&mut self, slot: Slot) {
        if let Some(it) = &mut self.ranking {
            it.on_lease_end(slot, End::Abandoned);
        }
    }

    pub(super) fn on_lease_end(&mut self, lanes: &mut Lanes, queue: &QueueState, lease: Lease) {
        if !self.cooldowns.is_empty() {
            (self.cooldowns).on_lease_end(queue.key_of(lease.slot), lease.slot);
        }
        let lane = queue.entries.at(lease.slot).lane;
        self.leases.remove(lane);
        if !self.held.is_empty() {
            for held in self.take_held(queue.key_of(lease.slot)) {
                lanes.end_hold(held);
            }
        }
        if let Some(ranking) = &mut self.ranking {
            if lanes.lane(lane).is_some_and(|it| it.ready() == 0)
                && self.leases.of_key_at(&queue.keys, lane) == 0
            {
                self.drained.push(lane);
            }
            let finished = self.finished.take().filter(|it| *it == lease.slot);
            ranking.on_lease_end(
                lease.slot,
                finished.map_or(End::Returned, |_| End::Finished),
            );
        }
    }

    fn take_held(&mut self, key: &str) -> Vec<u32> {
        self.held
            .remove(key)
            .inspect(|_| self.key_bytes -= key.len())
            .unwrap_or_default()
    }
}

impl ShrinkIfSparse for Tenants {
    fn shrink_if_sparse(&mut self) {
        self.leases.shrink_if_sparse();
        self.drained.shrink_if_sparse();
    }
}

/// A message that was taken for a consumer.
#[derive(Clone, Copy)]
pub(crate) struct Delivered {
    pub(crate) consumer: u64,
    pub(crate) slot: Slot,
    /// Only with `fairness: cost`: what the key is charged.
    pub(crate) cost: u32,
}

/// The result of checking the next lane.
pub(crate) enum Verdict {
    Deliver,
    /// The lane is now held.
    Held(u32),
    Nothing,
}

/// Applies a queue's pauses, limits, cooldowns and ranking to its lanes.
pub(crate) struct TenantGate<'a>(pub(crate) &'a mut Queue);

impl TenantGate<'_> {
    /// Call after a change of the settings, or of the control of `key`.
    pub(crate) fn follow_changes(&mut self, key: Option<&str>, hasher: RandomState) {
        let has_cooldown_rule = self.0.settings().cooldown.is_some();
        if let Some(it) = self.0.tenants.as_mut().filter(|_| key.is_none())
            && !has_cooldown_rule
        {
            it.cooldowns.forget_failures();
        }
        self.end_holds(key);
        self.follow_rules(hasher);
    }

    /// Call after any change of the queue. A ranking that is no longer needed stays until the queue
    /// is empty, because each start visits all leases and lanes.
    #[inline]
    pub(crate) fn on_change(&mut self, now: Millis, config: &EngineConfig) {
        if self.0.tenants.is_none() && self.0.keys.len() < 2 {
            return;
        }
        self.catch_up(now);
        if self.0.throttled.is_closed()
            && self.0.consumers.turns.front(|_| true).is_some()
            && let Some(ranking) = self.0.tenants.as_mut().and_then(|it| it.ranking.as_mut())
        {
            ranking.on_throttled(now);
        }
        if self.0.keys.len() == 0
            && let Some(it) = &mut self.0.tenants
        {
            it.leases = LeaseCounts::default();
        }
        let rules = self.rules();
        if (rules.is_none() || self.0.messages() == 0) && rules != RankRules::of(self.0) {
            self.follow_rules(config.hasher());
            self.catch_up(now);
        }
    }

    fn rules(&self) -> Option<RankRules> {
        Some(self.0.tenants.as_ref()?.ranking.as_ref()?.rules())
    }

    /// Starts or ends the counting of leases and the ranking.
    fn follow_rules(&mut self, hasher: RandomState) {
        let rules = RankRules::of(self.0);
        if rules != self.rules() {
            if let Some(lanes) = self.0.lanes.allocated_mut() {
                (lanes.changes, lanes.chosen_ring) = (None, None);
            }
            let ranking = rules.map(|it| Box::new(Ranking::new(it, hasher)));
            let tenants = self.start();
            tenants.ranking = ranking;
            tenants.drained.clear();
        }
        let settings = self.0.settings();
        let limit = settings.max_in_flight.or(settings.max_key_in_flight);
        let is_controlled = self.0.controls.is_some() || KeyPauses(self.0).of_vhost().is_some();
        if limit.is_some() || settings.cooldown.is_some() || is_controlled {
            self.start();
        } else if rules.is_none() {
            self.0.tenants.take_if(|it| it.cooldowns.is_empty());
        }
    }

    /// Begins to count the leases of each key, unless the queue does.
    fn start(&mut self) -> &mut Tenants {
        let (state, leases) = (&self.0.state, &self.0.leases);
        self.0.tenants.get_or_insert_with(|| {
            let mut new = Tenants::default();
            for (_, lease) in leases.iter() {
                new.on_lease(state.entries.at(lease.slot).lane);
            }
            Box::new(new)
        })
    }

    /// Lets the lanes of a key, or of all keys, be checked again.
    fn end_holds(&mut self, key: Option<&str>) {
        let Some(tenants) = &mut self.0.tenants else {
            return;
        };
        let keys: Vec<Arc<str>> = key.map_or_else(
            || tenants.held.keys().cloned().collect(),
            |key| vec![key.into()],
        );
        for lane in keys.iter().flat_map(|key| tenants.take_held(key)) {
            self.0.lanes.end_hold(lane);
        }
    }

    /// Call before a lease ends with this outcome.
    pub(crate) fn on_outcome(&mut self, now: Millis, lease: Lease, outcome: Outcome<'_>) {
        let rule = self.0.settings().cooldown.as_deref().copied();
        if let Outcome::CoolDown { .. } = outcome {
            self.start();
        } else if rule.is_none() {
            return;
        }
        let key = self.0.state.key_of(lease.slot);
        if let Some(Tenants {
            leases, cooldowns, ..
        }) = self.0.tenants.as_deref_mut()
        {
            let has_others = || leases.of_key(&self.0.state.keys, key) > 1;
            cooldowns.on_outcome(now, (key, lease), outcome, rule, has_others);
        }
    }

    /// Ends at most `budget` cooldowns that are over.
    pub(crate) fn end_cooldowns(&mut self, now: Millis, budget: usize) {
        for _ in 0..budget {
            let tenants = self.0.tenants.as_mut();
            let Some(key) = tenants.and_then(|it| it.cooldowns.pop_ended(now)) else {
                break;
            };
            self.end_holds(Some(&key));
        }
    }

    pub(crate) fn cancel_cooldown(&mut self, key: &str) {
        if let Some(it) = &mut self.0.tenants {
            it.cooldowns.remove(key);
        }
        self.end_holds(Some(key));
    }

    /// Takes account of the leases that have ended, and of the lanes that have changed.
    #[inline]
    fn catch_up(&mut self, now: Millis) {
        if let Some(tenants) = &self.0.tenants
            && let Some(ranking) = &tenants.ranking
            && (ranking.is_outdated(&self.0.lanes) || !tenants.drained.is_empty())
        {
            self.update_ranking(now);
            self.idle_drained_keys();
        }
    }

    fn idle_drained_keys(&mut self) {
        let queue = &mut *self.0;
        // What such a key still has waits for a time, for which it must earn no credit.
        while let Some(tenants) = &mut queue.tenants
            && let Some(lane) = tenants.drained.pop()
        {
            if let Some(ranking) = &mut tenants.ranking
                && find_sibling(&queue.lanes, &queue.state, lane, |it| it.ready() > 0).is_none()
                && queue.throttled.in_wait_lists() == 0
            {
                ranking.set_standing(lane, Standing::Idle);
            }
        }
    }

    fn update_ranking(&mut self, now: Millis) {
        let queue = &mut *self.0;
        let withholds = withholds_messages(queue);
        let ranking = queue.tenants.as_mut().and_then(|it| it.ranking.as_mut());
        if let Some((ranking, lanes)) = ranking.zip(queue.lanes.allocated_mut()) {
            let has_backlog = |it: &Lane| it.is_blocked() || withholds && it.pending() > 0;
            ranking.follow(now, lanes, &queue.state, has_backlog);
        }
    }

    /// Chooses the lane for the next delivery, and checks its key.
    pub(crate) fn admit(&mut self, now: Millis, limit: FrameLimit) -> Verdict {
        self.catch_up(now);
        let queue = &mut *self.0;
        if let Some(lanes) = queue.lanes.allocated_mut() {
            lanes.chosen_ring = None;
        }
        let next = queue.lanes.turn_lane(queue, limit);
        let Some(mut lane) = next.filter(|_| TenantLimits(queue).is_open()) else {
            return Verdict::Nothing;
        };
        if let Some(ranking) = queue.tenants.as_mut().and_then(|it| it.ranking.as_mut()) {
            let priority = queue.lanes.at(lane).priority;
            lane =
                (ranking.choose(now, &queue.lanes, &queue.state, priority, limit)).unwrap_or(lane);
            queue.lanes.give_turn_to(lane);
        }
        let key = &*queue.state.keys.at(lane).name;
        let may_deliver = TenantLimits(queue).may_deliver_lane(lane);
        let Some(tenants) = queue.tenants.as_deref_mut().filter(|_| !may_deliver) else {
            return Verdict::Deliver;
        };
        let is_paused = (tenants.vhost_pauses.as_ref()).is_some_and(|it| it.contains_key(key));
        if !is_paused && queue.state.control(Some(key)).pause.is_none() {
            tenants.has_held_back = true;
        } else if let Some(ranking) = &mut tenants.ranking {
            ranking.leave(lane, Standing::Idle);
        }
        let mut held = tenants.take_held(key);
        held.retain(|it| {
            queue.lanes.lane(*it).is_some_and(|it| it.held)
                && *queue.state.keys.at(*it).name == *key
        });
        held.push(lane);
        tenants.held.insert(key.into(), held);
        tenants.key_bytes += key.len();
        queue.lanes.hold(lane);
        Verdict::Held(lane)
    }

    /// Call after a message was taken for a consumer.
    pub(crate) fn on_delivery(&mut self, now: Millis, delivered: Delivered) {
        let slot = delivered.slot;
        let queue = &mut *self.0;
        let trials_max = (queue.settings().cooldown.as_ref()).map_or(0, |it| it.trials_max);
        let Some(tenants) = queue.tenants.as_deref_mut() else {
            return;
        };
        let (state, entry) = (&queue.state, queue.state.entries.at(slot));
        if !tenants.cooldowns.is_empty() {
            (tenants.cooldowns).on_delivery(state.key_of(slot), (slot, entry), trials_max);
        }
        if let Some(ranking) = &mut tenants.ranking {
            ranking.on_delivery(now, delivered, &queue.lanes, state);
        }
        if entry.location == Location::Leased {
            tenants.on_lease(entry.lane);
        }
    }
}

/// Any lane with the same key that matches, which can be `lane` itself.
fn find_sibling(
    lanes: &Lanes,
    queue: &QueueState,
    lane: u32,
    matches: impl Fn(&Lane) -> bool,
) -> Option<u32> {
    let mut found = None;
    queue
        .keys
        .visit_lanes(&queue.keys.get(lane)?.name, |other, _| {
            if lanes.lane(other).is_some_and(&matches) {
                found = Some(other);
            }
        });
    found
}
