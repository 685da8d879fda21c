//! The registry of throttles, their subscribers and their buckets.
//!
//! A throttle is identified by its qualified name, its key and its unit. Declarations of one name
//! that differ in the other two therefore have separate buckets, and none has to yield.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use ahash::RandomState;
use tanda_model::ids::{NIL, QueueIndex};
use tanda_model::{GroupId, KeyPart, Millis, ThrottleName, ThrottleSpec, ThrottleUnit, VhostId};

use super::availability::Availability;
use super::buckets::{BucketKey, Buckets};
use super::declarations::Variants;
use super::entry::{Ownership, Throttle};
use super::groups::frozen::FrozenDeclarations;
use super::groups::lines::Lines;
use super::groups::term::TERM_MS_MIN;
use super::groups::tokens::Tokens;
use super::history::History;
use super::overrides::{BucketLimits, Overrides};
use super::permits::Permits;
use super::reviews::Reviews;
use super::rules::{Declarer, Rules};
use super::tickets::Tickets;

/// All throttles of the shard.
#[derive(Debug)]
pub(crate) struct Throttles {
    /// In a replica that takes a snapshot: the charges of each bucket that have no release time.
    pub(super) unreleased: BTreeMap<u32, u64>,
    slots: Vec<Option<Throttle>>,
    by_name: BTreeMap<Arc<str>, Vec<u32>>,
    pub(crate) buckets: Buckets,
    pub(crate) reviews: Reviews,
    pub(crate) permits: Permits,
    /// Only in a leader.
    pub(crate) overrides: Overrides,
    /// Throttles whose limits changed, with the next bucket to recheck.
    pub(crate) recheck: VecDeque<(u32, u32)>,
    /// Queues with messages still waiting for a withdrawn throttle.
    pub(crate) draining: Vec<QueueIndex>,
    /// In the meta group: no open grant has a longer term. The log keeps this for the next leader.
    pub(crate) term_ms_max: u64,
    /// In the meta group: the throttles whose owner may no longer be their only user.
    pub(crate) redeclared: BTreeSet<u32>,
    /// In the meta group: the data groups may have an outdated view of each other's declarations.
    pub(crate) must_announce: bool,
    /// In the meta group: the log has the declarations of the data groups.
    pub(crate) logs_remote: bool,
    pub(super) frozen: FrozenDeclarations,
    /// Only in the meta group.
    pub(crate) lines: Lines,
    /// Only in a data group.
    pub(crate) tokens: Option<Box<Tokens>>,
}

impl Throttles {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            unreleased: BTreeMap::new(),
            slots: Vec::new(),
            by_name: BTreeMap::new(),
            buckets: Buckets::new(hasher),
            reviews: Reviews::default(),
            permits: Permits::default(),
            overrides: Overrides::default(),
            recheck: VecDeque::new(),
            draining: Vec::new(),
            term_ms_max: TERM_MS_MIN,
            redeclared: BTreeSet::new(),
            must_announce: false,
            logs_remote: false,
            frozen: BTreeMap::new(),
            lines: Lines::default(),
            tokens: None,
        }
    }

    pub(crate) fn at(&self, throttle: u32) -> Option<&Throttle> {
        self.slots.get(throttle as usize)?.as_ref()
    }

    pub(crate) fn at_mut(&mut self, throttle: u32) -> Option<&mut Throttle> {
        self.slots.get_mut(throttle as usize)?.as_mut()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &Throttle)> {
        let slots = (0..).zip(&self.slots);
        slots.filter_map(|(at, it)| Some((at, it.as_ref()?)))
    }

    pub(super) fn of_name(&self, name: &str) -> impl Iterator<Item = u32> {
        self.by_name.get(name).into_iter().flatten().copied()
    }

    /// The throttles that were declared with this name, in any namespace.
    pub(crate) fn namesakes(&self, name: &str) -> impl Iterator<Item = (u32, &Throttle)> {
        let prefix: Arc<str> = format!("{name}{}", ThrottleName::SEPARATOR).into();
        let qualified = (self.by_name.range(Arc::clone(&prefix)..))
            .take_while(move |it| it.0.starts_with(&*prefix))
            .filter(move |it| ThrottleName::parse(it.0).name == name)
            .flat_map(|it| it.1.iter().copied());
        // The exact match comes last, because a declared name can look like a qualified one.
        let all = qualified.chain(self.of_name(name));
        all.filter_map(|at| Some((at, self.at(at)?)))
    }

    /// `key` is as records and calls have it.
    pub(crate) fn find(&self, name: &str, key: &[KeyPart]) -> Option<u32> {
        let (key, unit) = ThrottleUnit::split(key);
        let is_same = |it: &Throttle| *it.key == *key && it.mark() == unit;
        self.of_name(name)
            .find(|at| self.at(*at).is_some_and(is_same))
    }

    pub(crate) fn find_or_add(&mut self, name: &str, key: &[KeyPart]) -> u32 {
        if let Some(found) = self.find(name, key) {
            return found;
        }
        let name: Arc<str> = name.into();
        let mut fresh = Throttle::new(Arc::clone(&name), key);
        let overlapping: Vec<_> = (self.namesakes(fresh.declared_name()))
            .filter(|(_, it)| it.overlaps(&fresh))
            .map(|(at, _)| at)
            .collect();
        fresh.overlapping.clone_from(&overlapping);
        let at = match self.slots.iter().position(Option::is_none) {
            Some(at) => at,
            None => {
                self.slots.push(None);
                self.slots.len() - 1
            }
        };
        if let Some(slot) = self.slots.get_mut(at) {
            *slot = Some(fresh);
        }
        let at = u32::try_from(at).unwrap_or(NIL);
        self.by_name.entry(name).or_default().push(at);
        for other in overlapping {
            if let Some(it) = self.at_mut(other) {
                it.overlapping.push(at);
            }
        }
        at
    }

    /// Adds a subscriber's declaration and returns the throttle's index.
    pub(crate) fn declare(
        &mut self,
        namespace: Option<VhostId>,
        spec: &ThrottleSpec,
        queue: QueueIndex,
        by: Declarer,
        now: Millis,
    ) -> u32 {
        let name = spec.qualified_name(namespace);
        let key = Variants::new(self, &name).key_for(spec, queue);
        let at = self.find_or_add(&name, &key);
        let kept = self.overrides.history_limits(&name);
        if let Some(it) = self.at_mut(at) {
            it.subscribers += 1;
            it.counts = spec.counts;
            *it.queues.entry(queue).or_default() += 1;
            it.rules.keep_for_overrides(kept, now);
            it.rules.declare(spec, by.replaceable(spec), now);
        }
        self.on_subscribers_changed(at);
        at
    }

    /// Removes a subscriber's declaration and returns the throttle's index.
    pub(crate) fn withdraw(
        &mut self,
        spec: &ThrottleSpec,
        queue: QueueIndex,
        by: Declarer,
        now: Millis,
    ) -> Option<u32> {
        let is_own = |it: &Throttle| it.agrees_with(spec) && it.queues.contains_key(&queue);
        let (at, _) = self.namesakes(&spec.name).find(|it| is_own(it.1))?;
        self.withdraw_from(at, spec, queue, by, now);
        Some(at)
    }

    pub(super) fn withdraw_from(
        &mut self,
        at: u32,
        spec: &ThrottleSpec,
        queue: QueueIndex,
        by: Declarer,
        now: Millis,
    ) {
        if let Some(it) = self.at_mut(at) {
            it.subscribers -= 1;
            if let Some(count) = it.queues.get_mut(&queue) {
                *count -= 1;
                if *count == 0 {
                    it.queues.remove(&queue);
                }
            }
            it.rules.withdraw(spec, by.replaceable(spec), now);
        }
        self.on_limits_changed(at);
    }

    pub(super) fn on_limits_changed(&mut self, at: u32) {
        // A data group may hold jobs back for one of the withdrawn limits.
        self.must_announce |= self.at(at).is_some_and(Throttle::has_tenants_with_costs);
        self.on_subscribers_changed(at);
        self.drop_idle(at);
    }

    /// Call after a change of a bucket's override. `name` is a qualified name.
    pub(crate) fn on_overridden(&mut self, name: &str, values: &[u8], now: Millis) {
        if let Some(tokens) = &mut self.tokens {
            tokens.forget_limits();
        }
        for at in self.by_name.get(name).cloned().unwrap_or_default() {
            let kept = self.overrides.history_limits(name);
            if let Some(it) = self.at_mut(at) {
                it.rules.keep_for_overrides(kept, now);
            }
            let key = BucketKey {
                throttle: at,
                shared: false,
                values,
            };
            if let Some(bucket) = self.buckets.find(key) {
                self.change_history(bucket, |it, rules| it.follow(rules, now));
                self.follow(bucket, now);
                self.reviews.begin();
            }
        }
    }

    pub(super) fn on_subscribers_changed(&mut self, at: u32) {
        self.redeclare();
        self.on_changed(at);
        if let Some(name) = self.at(at).map(|it| Arc::clone(&it.name)) {
            self.on_variants_changed(&name);
        }
    }

    /// An override without a unit depends on all declarations of its name.
    pub(super) fn on_variants_changed(&mut self, name: &str) {
        if self.overrides.check_units_of(name) {
            for at in Vec::from_iter(self.of_name(name)) {
                self.on_changed(at);
            }
        }
    }

    pub(crate) fn on_vhost_deleted(&mut self, vhost: VhostId) {
        self.overrides.on_vhost_deleted(vhost);
        self.forget_deleted(|it| it != vhost);
    }

    /// Drops the buckets of the virtual hosts that no longer exist, as they are followed.
    pub(crate) fn forget_deleted(&mut self, exists: impl Fn(VhostId) -> bool) {
        for (at, it) in (0..).zip(&mut self.slots) {
            if let Some(it) = it.as_mut().filter(|it| !it.is_obsolete)
                && it.vhost.is_some_and(|it| !exists(it))
            {
                it.is_obsolete = true;
                self.recheck.push_back((at, 0));
            }
        }
    }

    pub(crate) fn set_ownership(&mut self, at: u32, ownership: Ownership) {
        if let Some(it) = self.at_mut(at).filter(|it| it.ownership != ownership) {
            it.ownership = ownership;
            self.on_changed(at);
        }
        self.drop_idle(at);
    }

    /// Schedules a check of the buckets and the owner of a throttle, and of those that it overlaps.
    fn on_changed(&mut self, at: u32) {
        self.reviews.begin();
        let overlapping = self.at(at).map(|it| it.overlapping.clone());
        for at in overlapping.into_iter().flatten().chain([at]) {
            if self.at(at).is_some_and(|it| it.owner().is_some()) {
                self.redeclared.insert(at);
            }
            // One pass from the start covers all changes, however many queues a policy has.
            if self.at(at).is_some_and(|it| it.buckets > 0) && !self.recheck.contains(&(at, 0)) {
                self.recheck.push_back((at, 0));
            }
        }
    }

    /// Drops a throttle without subscribers, buckets and owner.
    pub(crate) fn drop_idle(&mut self, at: u32) {
        let Some(it) = self.at(at) else { return };
        if it.is_declared() || it.buckets > 0 || it.owner().is_some() {
            return;
        }
        let name = Arc::clone(&it.name);
        for other in it.overlapping.clone() {
            if let Some(it) = self.at_mut(other) {
                it.overlapping.retain(|it| *it != at);
            }
        }
        if let Some(slot) = self.slots.get_mut(at as usize) {
            *slot = None;
        }
        if let Some(all) = self.by_name.get_mut(&name) {
            all.retain(|other| *other != at);
            if all.is_empty() {
                self.by_name.remove(&name);
            }
        }
        self.recheck.retain(|(other, _)| *other != at);
    }

    pub(crate) fn on_out_of_buckets(&mut self, throttle: u32, now: Millis) {
        if let Some(it) = self.at_mut(throttle) {
            it.out_of_buckets_at = Some(now);
        }
    }

    pub(crate) fn of_bucket(&self, bucket: u32) -> Option<&Throttle> {
        self.at(self.buckets.at(bucket).throttle)
    }

    /// The limits of a bucket, which need not exist.
    pub(crate) fn limits_of(&self, key: BucketKey<'_>) -> BucketLimits<'_> {
        (self.at(key.throttle)).map_or_else(BucketLimits::default, |it| {
            Overrides::limits_of(self, it, key)
        })
    }

    /// Whether another group has deliveries that count in this throttle.
    pub(crate) fn lacks_history(&self, throttle: &Throttle) -> bool {
        if self.tokens.is_some() {
            return throttle.owned_since().is_none();
        }
        let mut overlapping = throttle.overlapping.iter().filter_map(|at| self.at(*at));
        throttle.owner().is_some() || overlapping.any(|it| it.owner().is_some())
    }

    /// Finds or creates a bucket.
    pub(crate) fn bucket(&mut self, key: BucketKey<'_>) -> u32 {
        let before = self.buckets.len();
        let vhost = self.at(key.throttle).and_then(|it| it.vhost);
        let bucket = self.buckets.find_or_add(key, vhost);
        if self.buckets.len() > before
            && let Some(Some(it)) = self.slots.get_mut(key.throttle as usize)
        {
            it.buckets += 1;
            if it.buckets == 1 {
                self.buckets.throttle_bytes.add(vhost, it.memory_bytes());
            }
        }
        bucket
    }

    /// Call after any change to a bucket or its tickets.
    pub(crate) fn follow(&mut self, bucket: u32, now: Millis) {
        let Some(throttle) = self.buckets.live(bucket).map(|it| it.throttle) else {
            return;
        };
        let availability = Availability::new(self, bucket, now);
        let tickets = self.buckets.at(bucket).tickets.as_deref();
        let next = tickets.map(|_| availability.next_wake());
        let needs_reviews = tickets.is_some_and(Tickets::needs_reviews);
        let need = availability.need();
        let has_tokens = (self.tokens.as_mut().zip(need))
            .is_some_and(|(tokens, need)| tokens.follow(now, bucket, need));
        match needs_reviews {
            true => self.reviews.buckets.insert(bucket),
            false => self.reviews.buckets.remove(&bucket),
        };
        if let Some(next) = next {
            return self.buckets.schedule(bucket, next);
        }
        if has_tokens || self.lines.has(bucket) {
            return;
        }
        let Some(Some(it)) = self.slots.get_mut(throttle as usize) else {
            return;
        };
        if it.is_obsolete && !it.is_declared() && self.buckets.at(bucket).history.reserved() == 0 {
            self.buckets.change(bucket, |it| *it = History::default());
        }
        if self.buckets.expire(bucket, &it.rules, now) {
            it.buckets -= 1;
            if it.buckets == 0 {
                self.buckets
                    .throttle_bytes
                    .remove(&it.vhost, it.memory_bytes());
            }
            self.drop_idle(throttle);
        }
    }

    /// Grants an amount of a bucket to a queue of this group.
    pub(crate) fn charge(&mut self, bucket: u32, queue: QueueIndex, now: Millis, amount: u32) {
        let is_early = Availability::new(self, bucket, now)
            .lead_capacity()
            .is_some_and(|it| it.is_early(amount));
        if let Some(tokens) = &mut self.tokens {
            tokens.on_used(bucket, amount);
            if is_early {
                tokens.lead.on_leased(now);
            }
        }
        if let Some(tickets) = &mut self.buckets.at_mut(bucket).tickets {
            tickets.on_charged(now, queue, amount);
        }
        self.lines.on_served(now, bucket, GroupId::META, amount);
        self.reserve(bucket, now, amount);
    }

    /// Counts an amount as being sent until it is released or refunded.
    pub(crate) fn reserve(&mut self, bucket: u32, now: Millis, amount: u32) {
        self.change_history(bucket, |it, rules| it.reserve(rules, now, amount.into()));
    }

    /// Records deliveries sent at `at`.
    pub(crate) fn add(&mut self, bucket: u32, at: Millis, count: u64) {
        self.change_history(bucket, |it, rules| it.add(rules, at, count));
    }

    pub(super) fn change_history(
        &mut self,
        bucket: u32,
        change: impl FnOnce(&mut History, &Rules),
    ) {
        if let Some(Some(it)) = self.slots.get(self.buckets.at(bucket).throttle as usize) {
            self.buckets
                .change(bucket, |history| change(history, &it.rules));
        }
    }

    /// After recovery, drops throttles without history.
    pub(crate) fn drop_all_idle(&mut self) {
        for at in 0..self.slots.len() {
            self.drop_idle(u32::try_from(at).unwrap_or(NIL));
        }
    }

    /// The next throttle timer deadline.
    pub(crate) fn next_time(&self) -> Option<Millis> {
        let note = self.permits.log_due_at();
        let bucket = self.buckets.next_time();
        [note, bucket, self.reviews.next_time()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(crate) fn has_work(&self, now: Millis) -> bool {
        self.buckets.has_open()
            || !self.recheck.is_empty()
            || !self.draining.is_empty()
            || self.overrides.has_unchecked_units()
            || self.next_time().is_some_and(|at| at <= now)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.buckets.memory_bytes()
            + self.buckets.ticket_bytes
            + self.permits.memory_bytes()
            + self.tokens.as_ref().map_or(0, |it| it.memory_bytes())
    }
}
