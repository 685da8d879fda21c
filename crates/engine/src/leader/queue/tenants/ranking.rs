//! Orders lanes by what their keys have been charged, in place of the turns of a ring
//! ([ADR 36](../../../../../../docs/development/adr/0036-shares.md)).
//!
//! A key's *round* is its charge divided by its weight, and the lowest round goes next. Each
//! priority is a *tier* with its own rounds. With `priority-scope: key` there is only one tier.

use std::collections::BTreeMap;

use ahash::RandomState;
use tanda_model::{FrameLimit, Millis};

use super::account::{Account, MS, Standing};
use super::accounts::Accounts;
use super::concurrency::Operation;
use super::debts::{Debt, Debts};
use super::job_times::{JobTime, JobTimes};
use super::order::{LaneOrder, Rank};
use super::rules::RankRules;
use super::tier::Tier;
use super::worker::End;
use super::{Delivered, debt_limit, find_sibling};
use crate::leader::queue::lanes::{Lane, LaneChanges, Lanes};
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Location, Slot};

/// Lanes that one step ranks after the ranking has begun.
const STEP_LANES: u32 = 64;
/// Outdated ranks that one delivery corrects.
const REFRESHES_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Ranking {
    rules: RankRules,
    hasher: RandomState,
    accounts: Accounts,
    order: LaneOrder,
    tiers: BTreeMap<u8, Tier>,
    pub(super) times: JobTimes,
    debts: Debts,
    /// The next of the lanes that preceded the ranking.
    backlog: Option<u32>,
}

impl Ranking {
    pub(super) fn new(rules: RankRules, hasher: RandomState) -> Self {
        Self {
            rules,
            times: JobTimes::new(hasher.clone()),
            hasher,
            accounts: Accounts::default(),
            order: LaneOrder::default(),
            tiers: BTreeMap::new(),
            debts: Debts::default(),
            backlog: None,
        }
    }

    pub(super) const fn rules(&self) -> RankRules {
        self.rules
    }

    /// `None` while older lanes are still being ranked.
    pub(super) fn lanes(&self) -> Option<impl Iterator<Item = u32>> {
        self.backlog.is_none().then(|| self.order.lanes())
    }

    /// The lane that goes next, if `priority` is the highest that has one; `None` while older lanes
    /// are still being ranked.
    pub(super) fn choose(
        &mut self,
        now: Millis,
        lanes: &Lanes,
        queue: &QueueState,
        priority: u8,
        limit: FrameLimit,
    ) -> Option<u32> {
        if self.backlog.is_some() {
            return None;
        }
        let tier = self.rules.tier(priority);
        if !self.rules.spans_priorities && !lanes.has_size_classes() {
            return self.first(now, tier, 0).map(|it| it.1);
        }
        let firsts = (lanes.size_classes_for(limit)).filter_map(|it| self.first(now, tier, it));
        let (_, lane) = firsts.min()?;
        let own = self.accounts.lanes_of(self.accounts.of_lane(lane)?);
        own.filter(|it| self.order.rank_of(*it).is_some() && lanes.fits_any(*it, &[limit]))
            .min_by_key(|it| {
                (
                    !lanes.at(*it).priority,
                    lanes.oldest_of(&queue.entries, &[*it]),
                )
            })
    }

    /// Rounds grow while jobs run, so the first lane is right once its own round is up to date.
    fn first(&mut self, now: Millis, tier: u8, size_class: u8) -> Option<(u64, u32)> {
        if let Some(lane) = self.times.streak.lane()
            && let Some(rank) = self.order.rank_of(lane)
            && (rank.tier, rank.size_class) == (tier, size_class)
        {
            return Some((rank.round, lane));
        }
        let mut best = (u64::MAX, u32::MAX);
        for _ in 0..REFRESHES_MAX {
            let (ranked, lane) = self.order.first(tier, size_class)?;
            let account = self.accounts.at_mut(self.accounts.of_lane(lane)?);
            if account.open == 0 {
                return Some((ranked, lane));
            }
            account.estimate.default_to(self.tiers.get(&tier)?.estimate);
            let round = account.round(now);
            if round <= ranked {
                return Some((ranked, lane));
            }
            self.order.set_round(lane, round);
            best = best.min((round, lane));
        }
        Some(best)
    }

    /// Whether the key that goes next was held back, and has received less than this lane's.
    pub(super) fn owes_turn_before(&self, lane: u32) -> bool {
        self.order.rank_of(lane).is_some_and(|own| {
            let first = self.order.first(own.tier, own.size_class);
            let account = first.and_then(|it| self.accounts.of_lane(it.1));
            first.is_some_and(|it| it.0 < own.round)
                && account.is_some_and(|it| self.accounts.at(it).standing == Standing::Behind)
        })
    }

    pub(super) fn is_outdated(&self, lanes: &Lanes) -> bool {
        self.backlog.is_some()
            || self.times.has_ended()
            || (lanes.changes.as_ref()).is_none_or(|it| it.moved.len() + it.released.len() > 0)
    }

    /// Charges the leases that have ended, and follows the lanes that have joined or left a ring.
    /// `has_backlog` says whether a lane that has left is only held back.
    pub(super) fn follow(
        &mut self,
        now: Millis,
        lanes: &mut Lanes,
        queue: &QueueState,
        has_backlog: impl Fn(&Lane) -> bool,
    ) {
        let mut changes = lanes.changes.take().unwrap_or_else(|| {
            self.backlog = Some(0);
            let moved = lanes.on_rings().take(STEP_LANES as usize).collect();
            Box::new(LaneChanges {
                moved,
                released: Vec::new(),
            })
        });
        if let Some(from) = self.backlog {
            let (some, next) = lanes.some(from, STEP_LANES);
            changes.moved.extend(some.map(|(lane, _)| lane));
            self.backlog = next;
        }
        for time in self.times.take_ended(now, &mut self.accounts) {
            self.charge(now, time);
        }
        // These go first, because another key may already have the number of a released lane.
        for lane in changes.released.drain(..) {
            self.leave(lane, Standing::Idle);
            if let Some(account) = self.accounts.detach(lane) {
                self.close_if_unused(now, account);
            }
        }
        for lane in changes.moved.drain(..) {
            match lanes.lane(lane) {
                Some(it) if it.is_on_ring() => self.join(now, lane, lanes, queue),
                Some(it) if has_backlog(it) => self.leave(lane, Standing::Behind),
                Some(_)
                    if self.rules.spans_priorities
                        && let Some(other) = find_sibling(lanes, queue, lane, &has_backlog) =>
                {
                    // The account must outlast this lane.
                    self.account_for(now, other, lanes, queue);
                    self.leave(lane, Standing::Behind);
                }
                Some(_) | None => self.leave(lane, Standing::Idle),
            }
        }
        lanes.changes = Some(changes);
        if self.accounts.len() == 0 && self.backlog.is_none() {
            *self = Self::new(self.rules, self.hasher.clone());
        }
    }

    pub(super) fn leave(&mut self, lane: u32, standing: Standing) {
        if self.order.rank_of(lane).is_some() {
            self.order.remove(lane);
            self.set_standing(lane, standing);
        }
    }

    /// Has no effect while another lane of the key is ranked.
    pub(super) fn set_standing(&mut self, lane: u32, standing: Standing) {
        if let Some(account) = self.accounts.of_lane(lane)
            && !(self.accounts.lanes_of(account)).any(|it| self.order.rank_of(it).is_some())
        {
            let account = self.accounts.at_mut(account);
            (self.tiers.entry(account.tier).or_default()).set_standing(account, standing);
        }
    }

    fn join(&mut self, now: Millis, lane: u32, lanes: &Lanes, queue: &QueueState) {
        if self.order.rank_of(lane).is_some() {
            return;
        }
        let number = self.account_for(now, lane, lanes, queue);
        let account = self.accounts.at_mut(number);
        let tier = account.tier;
        self.tiers.entry(tier).or_default().resume(now, account);
        let round = if account.standing == Standing::Idle {
            self.arrive(now, number)
        } else {
            account.round(now)
        };
        let size_class = lanes.at(lane).size_class;
        self.order.push(
            lane,
            Rank {
                tier,
                size_class,
                round,
            },
        );
    }

    /// Moves a key that was idle to the next round. Returns the round of its first delivery, which
    /// does not wait until other keys have caught up.
    fn arrive(&mut self, now: Millis, number: u32) -> u64 {
        let tier = self.accounts.at(number).tier;
        let first = self.order.first(tier, 0);
        let first = first.and_then(|it| Some(self.accounts.at(self.accounts.of_lane(it.1)?)));
        let tier = self.tiers.entry(tier).or_default();
        let start = tier.start_round(now, first.filter(|it| it.standing != Standing::Arrived));
        let behind = first.filter(|it| it.standing == Standing::Behind);
        let early = behind.map_or(start, |it| it.round(now).saturating_add(1).min(start));
        let account = self.accounts.at_mut(number);
        account.standing = Standing::Arrived;
        account.advance_to(now, start);
        Some(account.round(now))
            .filter(|it| *it > start)
            .unwrap_or(early)
    }

    /// Finds or creates the account of a lane, and updates its weight.
    fn account_for(&mut self, now: Millis, lane: u32, lanes: &Lanes, queue: &QueueState) -> u32 {
        let number =
            (self.accounts.of_lane(lane)).unwrap_or_else(|| self.attach(now, lane, lanes, queue));
        let weight = u64::from(queue.weight_of(lane).min(lanes.weight_max).max(1));
        let quantum = if self.rules.shares_deliveries() {
            lanes.quantum().unsigned_abs()
        } else {
            1
        };
        (self.accounts.at_mut(number)).set_round_us((weight * MS).saturating_mul(quantum));
        number
    }

    fn attach(&mut self, now: Millis, lane: u32, lanes: &Lanes, queue: &QueueState) -> u32 {
        let key = queue.keys.at(lane);
        let tier = self.rules.tier(key.priority);
        let mut found = None;
        if self.rules.spans_priorities || lanes.has_size_classes() {
            queue.keys.visit_lanes(&key.name, |other, it| {
                if self.rules.tier(it.priority) == tier {
                    found = found.or_else(|| self.accounts.of_lane(other));
                }
            });
        }
        let number = found.unwrap_or_else(|| {
            let mut account = Account::default();
            account.tier = tier;
            if !self.rules.shares_deliveries() {
                account.hash = self.hasher.hash_one((&key.name, tier));
                if let Some(debt) = self.debts.take(account.hash) {
                    account.advance_to(now, debt.round);
                    account.estimate = debt.estimate;
                }
            }
            self.accounts.add(account)
        });
        self.accounts.attach(lane, number);
        number
    }

    pub(super) fn on_delivery(
        &mut self,
        now: Millis,
        Delivered {
            consumer,
            slot,
            cost,
        }: Delivered,
        lanes: &Lanes,
        queue: &QueueState,
    ) {
        let entry = queue.entries.at(slot);
        // The rings choose until all lanes are ranked, and their choice must not set the level.
        if self.backlog.is_some() {
            return;
        }
        let number = self.account_for(now, entry.lane, lanes, queue);
        let account = self.accounts.at_mut(number);
        let tier = self.tiers.entry(account.tier).or_default();
        account.estimate.default_to(tier.estimate);
        let round = account.round(now);
        let rank = self.order.rank_of(entry.lane).unwrap_or_default();
        let is_first = account.standing == Standing::Arrived;
        let is_out_of_turn = self.times.streak.on_delivery(entry.lane);
        // A lane of oversized messages may have had no consumer.
        if round < tier.level && (account.standing == Standing::Behind || rank.size_class != 0) {
            account.standing = Standing::Behind;
            tier.limit_credit(now, account);
        } else {
            account.standing = Standing::Level;
            if rank.round >= round && !is_out_of_turn {
                tier.level = round;
                tier.elapsed_level = account.elapsed_round(now, round);
                if !self.rules.shares_deliveries() {
                    tier.note_level(now);
                }
                if !is_first {
                    tier.set_job_rounds(account.turn().unwrap_or(0));
                }
            }
        }
        let job = Operation {
            number: 0,
            delivered_at: now,
            earliest_start: now,
            account: number,
            expected_ms: u32::try_from(account.estimate.us / MS).unwrap_or(u32::MAX),
            arrival_level: is_first.then_some(tier.level),
        };
        if self.rules.shares_cost {
            // The charge is known, as if the job had already ended.
            account.open += 1;
            let us = u64::from(cost) * MS;
            return self.charge(
                now,
                JobTime {
                    job,
                    us,
                    end: End::Finished,
                },
            );
        }
        let is_measured = self.rules.shares_time
            && entry.location == Location::Leased
            && (self.times).on_delivery(consumer, slot, job, &mut self.accounts);
        if !is_measured {
            let account = self.accounts.at_mut(number);
            account.charge(account.estimate.us);
        }
        self.order.rank_again(now, &self.accounts, number);
    }

    pub(super) fn on_lease_end(&mut self, slot: Slot, end: End) {
        if self.rules.shares_time {
            self.times.on_lease_end(slot, end);
        }
    }

    /// Call while a throttle blocks the whole queue, although a consumer could take a job.
    pub(super) fn on_throttled(&mut self, now: Millis) {
        if self.rules.shares_time {
            debt_limit::apply(now, &mut self.order, &mut self.accounts, &self.tiers);
        }
    }

    /// Replaces the estimate of a job with its time.
    fn charge(&mut self, now: Millis, JobTime { job, us, end }: JobTime) {
        let us = us.max(MS);
        let account = self.accounts.at_mut(job.account);
        let tier = self.tiers.entry(account.tier).or_default();
        account.open -= 1;
        account.charge(us);
        if end == End::Finished || us > account.estimate.us {
            account.estimate.add(us);
            tier.estimate.add(us);
        }
        if end == End::Abandoned {
            tier.on_abandoned(now, account);
        }
        if let Some(level) = job.arrival_level {
            let rounds = account.rounds_of(us) / (u64::from(self.order.len()) + 1);
            tier.on_first_job_end(level, rounds);
        }
        self.order.rank_again(now, &self.accounts, job.account);
        self.close_if_unused(now, job.account);
    }

    fn close_if_unused(&mut self, now: Millis, account: u32) {
        if let Some(it) = self.accounts.remove_if_unused(account)
            && it.estimate.us > MS
        {
            let debt = Debt {
                round: it.round(now),
                estimate: it.estimate,
            };
            if self
                .tiers
                .get(&it.tier)
                .is_some_and(|it| debt.round > it.elapsed_level)
            {
                self.debts.insert(it.hash, debt);
            }
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.accounts.memory_bytes()
            + self.order.memory_bytes()
            + self.times.memory_bytes()
            + self.debts.memory_bytes()
    }

    pub(super) fn assert_invariants(&self, lanes: &Lanes, queue: &QueueState) {
        for lane in self.order.lanes() {
            let key = queue.keys.at(lane);
            assert!(
                lanes.at(lane).is_on_ring(),
                "{key:?} is ranked without a turn"
            );
            let rank = self.order.rank_of(lane).map(|it| (it.tier, it.size_class));
            assert_eq!(rank, Some((self.rules.tier(key.priority), key.size_class)));
            let account = self.accounts.of_lane(lane);
            assert!(account.is_some(), "{key:?} has no account");
            for other in account.iter().flat_map(|it| self.accounts.lanes_of(*it)) {
                assert_eq!(queue.keys.at(other).name, key.name, "keys of one account");
            }
        }
        assert_eq!(self.order.lanes().count(), self.order.len() as usize);
        assert!(
            self.backlog.is_some() || self.order.len() == lanes.on_rings,
            "a lane has no rank"
        );
        assert_eq!(self.accounts.open_deliveries(), self.times.len());
        for slot in self.times.slots() {
            assert_eq!(queue.entries.at(slot).location, Location::Leased);
        }
    }
}
