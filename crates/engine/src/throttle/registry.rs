//! The registry of throttles, their subscribers and their buckets.
//!
//! A throttle is identified by its qualified name and its key. Only one key per name can be
//! declared at a time, but the histories of earlier keys apply again if they are redeclared.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use ahash::RandomState;
use tanda_model::ids::{NIL, QueueIndex};
use tanda_model::{GroupId, KeyPart, Millis, SubscribeError, ThrottleName, ThrottleSpec, VhostId};

use super::availability::Availability;
use super::buckets::Buckets;
use super::entry::{Ownership, Scope, Throttle};
use super::history::{History, NextAvailable};
use super::lines::Lines;
use super::permits::Permits;
use super::rules::Rules;
use super::term::TERM_MS_MIN;
use super::tokens::{Need, Tokens};

/// All throttles of the shard.
#[derive(Debug)]
pub(crate) struct Throttles {
    /// In a replica that takes a snapshot: the charges of each bucket that have no release time.
    pub(super) unreleased: BTreeMap<u32, u64>,
    slots: Vec<Option<Throttle>>,
    by_name: BTreeMap<Arc<str>, Vec<u32>>,
    pub(crate) buckets: Buckets,
    pub(crate) permits: Permits,
    /// Throttles whose limits changed, with the next bucket to recheck.
    pub(crate) recheck: VecDeque<(u32, u32)>,
    /// Queues with messages still waiting for a withdrawn throttle.
    pub(crate) draining: Vec<QueueIndex>,
    /// A throttle lost its last subscriber, so its name may take another key.
    pub(crate) has_freed_name: bool,
    /// The next queue whose declarations may be in the wrong namespace.
    pub(crate) migrate_from: Option<QueueIndex>,
    /// In the meta group: no open grant has a longer term. The log keeps this for the next leader.
    pub(crate) term_ms_max: u64,
    /// In the meta group: the throttles whose owner may no longer be their only user.
    pub(crate) redeclared: BTreeSet<u32>,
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
            permits: Permits::default(),
            recheck: VecDeque::new(),
            draining: Vec::new(),
            has_freed_name: false,
            migrate_from: None,
            term_ms_max: TERM_MS_MIN,
            redeclared: BTreeSet::new(),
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

    fn of_name(&self, name: &str) -> impl Iterator<Item = u32> {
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

    /// The currently declared throttle with this name.
    pub(crate) fn declared(&self, name: &str) -> Option<u32> {
        let is_declared = |at: &u32| self.at(*at).is_some_and(Throttle::is_declared);
        self.of_name(name).find(is_declared)
    }

    pub(crate) fn find(&self, name: &str, key: &[KeyPart]) -> Option<u32> {
        self.of_name(name)
            .find(|at| self.at(*at).is_some_and(|it| *it.key == *key))
    }

    pub(crate) fn find_or_add(&mut self, name: &str, key: &[KeyPart]) -> u32 {
        if let Some(found) = self.find(name, key) {
            return found;
        }
        let ThrottleName {
            name: declared,
            vhost,
        } = ThrottleName::parse(name);
        let overlapping: Vec<_> = (self.namesakes(declared))
            .filter(|(_, it)| it.vhost.is_some() != vhost.is_some() && *it.key == *key)
            .map(|(at, _)| at)
            .collect();
        let name: Arc<str> = name.into();
        let fresh = Throttle {
            name: Arc::clone(&name),
            vhost,
            overlapping: overlapping.clone(),
            key: key.into(),
            scope: Scope::of(key),
            rules: Rules::default(),
            queues: BTreeMap::new(),
            subscribers: 0,
            remote: Vec::new(),
            ownership: Ownership::Meta,
            buckets: 0,
        };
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

    /// Checks declarations against those of other subscribers.
    pub(crate) fn check(
        &self,
        vhost: Option<VhostId>,
        throttles: &[ThrottleSpec],
        limits_max: usize,
    ) -> Result<(), SubscribeError> {
        for spec in throttles {
            let name = || spec.name.clone();
            let qualified = spec.qualified_name(vhost);
            let foreign = self
                .tokens
                .as_ref()
                .and_then(|it| it.foreign_key(&qualified));
            if foreign.is_some_and(|key| *key != *spec.key) {
                return Err(SubscribeError::ThrottleConflict { name: name() });
            }
            let Some(other) = self.declared(&qualified).and_then(|at| self.at(at)) else {
                continue;
            };
            if *other.key != *spec.key {
                return Err(SubscribeError::ThrottleConflict { name: name() });
            }
            let count = other.rules.with(spec);
            if count > limits_max {
                return Err(SubscribeError::InvalidThrottle {
                    name: name(),
                    problem: format!(
                        "all subscribers together declare {count} limits: {limits_max} are allowed"
                    ),
                });
            }
        }
        Ok(())
    }

    /// Adds a subscriber's declaration and returns the throttle's index.
    pub(crate) fn declare(
        &mut self,
        vhost: Option<VhostId>,
        spec: &ThrottleSpec,
        queue: QueueIndex,
        now: Millis,
    ) -> u32 {
        let at = self.find_or_add(&spec.qualified_name(vhost), &spec.key);
        if let Some(it) = self.at_mut(at) {
            it.subscribers += 1;
            *it.queues.entry(queue).or_default() += 1;
            it.rules.declare(spec, now);
        }
        self.on_subscribers_changed(at);
        at
    }

    /// Removes a subscriber's declaration and returns the throttle's index.
    pub(crate) fn withdraw(
        &mut self,
        spec: &ThrottleSpec,
        queue: QueueIndex,
        now: Millis,
    ) -> Option<u32> {
        let is_own = |it: &Throttle| *it.key == *spec.key && it.queues.contains_key(&queue);
        let (at, _) = self.namesakes(&spec.name).find(|it| is_own(it.1))?;
        if let Some(it) = self.at_mut(at) {
            it.subscribers -= 1;
            if let Some(count) = it.queues.get_mut(&queue) {
                *count -= 1;
                if *count == 0 {
                    it.queues.remove(&queue);
                }
            }
            it.rules.withdraw(spec, now);
        }
        self.on_subscribers_changed(at);
        self.drop_idle(at);
        Some(at)
    }

    /// Adds a data group's declaration, whose name is qualified.
    pub(crate) fn declare_remote(&mut self, group: GroupId, spec: &ThrottleSpec, now: Millis) {
        let at = self.find_or_add(&spec.name, &spec.key);
        if let Some(it) = self.at_mut(at) {
            it.remote.push(group);
            it.rules.declare(spec, now);
        }
        self.on_subscribers_changed(at);
    }

    pub(crate) fn withdraw_remote(&mut self, group: GroupId, spec: &ThrottleSpec, now: Millis) {
        let Some(at) = self.find(&spec.name, &spec.key) else {
            return;
        };
        if let Some(it) = self.at_mut(at) {
            if let Some(position) = it.remote.iter().position(|it| *it == group) {
                it.remote.remove(position);
            }
            it.rules.withdraw(spec, now);
        }
        self.on_subscribers_changed(at);
        self.drop_idle(at);
    }

    fn on_subscribers_changed(&mut self, at: u32) {
        self.redeclare();
        self.has_freed_name |= self.at(at).is_some_and(|it| !it.is_declared());
        self.on_changed(at);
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

    pub(crate) fn of_bucket(&self, bucket: u32) -> Option<&Throttle> {
        self.at(self.buckets.at(bucket).throttle)
    }

    /// Whether another group has deliveries that count in this throttle.
    pub(crate) fn lacks_history(&self, throttle: &Throttle) -> bool {
        if self.tokens.is_some() {
            return throttle.owned_since().is_none();
        }
        let mut overlapping = throttle.overlapping.iter().filter_map(|at| self.at(*at));
        throttle.owner().is_some() || overlapping.any(|it| it.owner().is_some())
    }

    pub(crate) fn available(&self, bucket: u32, now: Millis) -> u64 {
        Availability::new(self, bucket, now).amount()
    }

    pub(crate) fn next_available(&self, bucket: u32, now: Millis) -> NextAvailable {
        Availability::new(self, bucket, now).next_time()
    }

    /// Finds or creates a bucket.
    pub(crate) fn bucket(&mut self, key: super::buckets::BucketKey<'_>) -> u32 {
        let before = self.buckets.len();
        let vhost = self.at(key.throttle).and_then(|it| it.vhost);
        let bucket = self.buckets.find_or_add(key, vhost);
        if self.buckets.len() > before
            && let Some(it) = self.at_mut(key.throttle)
        {
            it.buckets += 1;
        }
        bucket
    }

    /// Call after any change to a bucket or its waiters.
    pub(crate) fn follow(&mut self, bucket: u32, now: Millis) {
        let Some(throttle) = self.buckets.live(bucket).map(|it| it.throttle) else {
            return;
        };
        let has_waiters = !self.buckets.at(bucket).waiters.is_empty();
        let next = has_waiters.then(|| self.next_available(bucket, now));
        let slot = self.slots.get_mut(throttle as usize);
        let Some(it) = slot.and_then(Option::as_mut) else {
            return;
        };
        if let Some(tokens) = &mut self.tokens {
            let own = self.buckets.at(bucket);
            let needs_tokens = it.owned_since().is_none();
            let inherited = tokens.inherited.get(&bucket).copied().unwrap_or(0);
            let need = Need {
                throttle,
                sole_limit: it.sole_limit().filter(|_| needs_tokens),
                has_waiters: has_waiters && it.subscribers > 0 && needs_tokens,
                has_capacity: next == Some(NextAvailable::Now),
                has_unsent: own.history.reserved() > inherited,
            };
            if tokens.follow(now, bucket, need) && !has_waiters {
                return;
            }
        }
        if !has_waiters && self.lines.has(bucket) {
            return;
        }
        if self.buckets.follow(bucket, &it.rules, next, now) {
            it.buckets -= 1;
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
        self.buckets.at_mut(bucket).turns.on_charged(queue, amount);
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

    /// Idles a bucket that has woken all it can.
    pub(crate) fn rest(&mut self, bucket: u32, now: Millis) {
        if self
            .buckets
            .live(bucket)
            .is_some_and(|it| !it.waiters.is_empty())
        {
            self.buckets.rest(bucket, self.next_available(bucket, now));
        } else {
            self.follow(bucket, now);
        }
    }

    /// The next throttle timer deadline.
    pub(crate) fn next_time(&self) -> Option<Millis> {
        let note = self.permits.log_due_at();
        let bucket = self.buckets.next_time();
        [note, bucket].into_iter().flatten().min()
    }

    pub(crate) fn has_work(&self, now: Millis) -> bool {
        self.buckets.has_open()
            || !self.recheck.is_empty()
            || !self.draining.is_empty()
            || self.migrate_from.is_some()
            || self.next_time().is_some_and(|at| at <= now)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.buckets.memory_bytes()
            + self.permits.memory_bytes()
            + self.tokens.as_ref().map_or(0, |it| it.memory_bytes())
    }
}
