//! Counts the leases of each fairness key, for limits, pauses and time fairness.
//!
//! A key is checked when its lane's turn comes, so a new limit visits no backlog. A lane that may
//! not deliver is *held*: it leaves its ring, and stays paged.

mod active;
mod ranking;

use std::collections::BTreeMap;
use std::sync::Arc;

use ahash::RandomState;
use tanda_model::{FrameLimit, Millis};

use self::active::ActiveKeys;
use self::ranking::Ranking;
use super::Queue;
use super::leases::Lease;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Location, NIL, Slot};

/// Approximate memory of a key with held lanes, without its text.
const KEY_BYTES: usize = 96;

/// Exists only in a queue with a limit on leases, a control or time fairness.
#[derive(Debug)]
pub(crate) struct Tenants {
    keys: ActiveKeys,
    /// The held lanes of each key. A lane that has become empty may still be listed.
    held: BTreeMap<Arc<str>, Vec<u32>>,
    /// The text of those keys.
    key_bytes: usize,
    /// The key of each lease that has ended since the last step, and its start if a consumer
    /// held it.
    ended: Vec<(u32, Option<Millis>)>,
    ranking: Option<Ranking>,
}

impl Tenants {
    pub(crate) fn leases_of(&self, key: &str) -> u32 {
        self.keys
            .find(key, NIL)
            .map_or(0, |it| self.keys.at(it).leases)
    }

    /// With time fairness: the lanes in the order of their next turns.
    pub(super) fn ranked_lanes(&self) -> Option<impl Iterator<Item = u32>> {
        self.ranking.as_ref().map(Ranking::lanes)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let keys = self.keys.memory_bytes() + self.held.len() * KEY_BYTES + self.key_bytes;
        size_of::<Self>() + keys + self.ranking.as_ref().map_or(0, Ranking::memory_bytes)
    }

    pub(super) fn on_lease(&mut self, key: &str) {
        let key = self.keys.find_or_add(key, NIL);
        let key = self.keys.at_mut(key);
        match &mut self.ranking {
            Some(ranking) => ranking.change(key, |it| it.leases += 1),
            None => key.leases += 1,
        }
    }

    pub(super) fn on_lease_end(&mut self, queue: &QueueState, lease: Lease) {
        if let Some(key) = self.key_of(queue, lease.slot) {
            self.ended
                .push((key, (!lease.is_reclaim()).then_some(lease.since)));
        }
    }

    fn key_of(&self, queue: &QueueState, slot: Slot) -> Option<u32> {
        let lane = queue.entries.at(slot).lane;
        let guess = self.ranking.as_ref().map_or(NIL, |it| it.last_key_of(lane));
        self.keys.find(queue.key_of(slot), guess)
    }

    fn take_held(&mut self, key: &str) -> Vec<u32> {
        self.held
            .remove(key)
            .inspect(|_| self.key_bytes -= key.len())
            .unwrap_or_default()
    }
}

/// The result of checking the next lane.
pub(crate) enum Verdict {
    Deliver,
    /// The lane is now held.
    Held(u32),
    Nothing,
}

/// Applies a queue's pauses, limits and time fairness to its lanes.
pub(crate) struct TenantGate<'a>(pub(crate) &'a mut Queue);

impl TenantGate<'_> {
    /// Call after a change of the settings, or of the control of `key`.
    pub(crate) fn follow_changes(&mut self, key: Option<&str>, hasher: RandomState) {
        let queue = &mut *self.0;
        let shares_time = queue.settings().shares_time;
        // The keys carry their ranks, so a change of the fairness counts the leases again.
        let mut outdated = queue
            .tenants
            .take_if(|it| it.ranking.is_some() != shares_time);
        let key = key.filter(|_| outdated.is_none());
        if let Some(tenants) = queue.tenants.as_mut().or(outdated.as_mut()) {
            let keys: Vec<Arc<str>> = key.map_or_else(
                || tenants.held.keys().cloned().collect(),
                |key| vec![key.into()],
            );
            for lane in keys.iter().flat_map(|key| tenants.take_held(key)) {
                queue.lanes.end_hold(lane);
            }
        }
        let settings = queue.settings();
        let limit = settings.max_in_flight.or(settings.max_key_in_flight);
        if !shares_time && let Some(lanes) = queue.lanes.allocated_mut() {
            lanes.unranked = None;
        }
        if !shares_time && limit.is_none() && queue.controls.is_none() {
            queue.tenants = None;
            return;
        }
        let (state, leases) = (&queue.state, &queue.leases);
        queue.tenants.get_or_insert_with(|| {
            let mut new = Tenants {
                keys: ActiveKeys::new(hasher),
                held: BTreeMap::new(),
                key_bytes: 0,
                ended: Vec::new(),
                ranking: shares_time.then(Ranking::default),
            };
            for (_, lease) in leases.iter() {
                new.on_lease(state.key_of(lease.slot));
            }
            Box::new(new)
        });
    }

    /// Takes account of the leases that have ended, and of the lanes that have changed.
    pub(crate) fn catch_up(&mut self, now: Millis) {
        let queue = &mut *self.0;
        let Some(tenants) = queue.tenants.as_deref_mut() else {
            return;
        };
        while let Some((key, since)) = tenants.ended.pop() {
            if let Some((name, held)) = tenants.held.remove_entry(&*tenants.keys.at(key).name) {
                tenants.key_bytes -= name.len();
                held.into_iter().for_each(|lane| queue.lanes.end_hold(lane));
            }
            if let Some(ranking) = &mut tenants.ranking {
                // First, so that a key whose lane is back keeps its total.
                ranking.follow(&mut queue.lanes, &queue.state, &mut tenants.keys);
                ranking.charge(&mut tenants.keys, key, since.map_or(0, |it| it.until(now)));
            } else {
                tenants.keys.at_mut(key).leases -= 1;
                tenants.keys.remove_if_idle(key);
            }
        }
        if let Some((ranking, lanes)) = tenants.ranking.as_mut().zip(queue.lanes.allocated_mut()) {
            ranking.follow(lanes, &queue.state, &mut tenants.keys);
        }
    }

    /// Chooses the lane for the next delivery, and checks its key.
    pub(crate) fn admit(&mut self, now: Millis, limit: FrameLimit) -> Verdict {
        self.catch_up(now);
        let queue = &mut *self.0;
        let Some((ring, mut lane)) = queue
            .lanes
            .turn(queue, limit)
            .filter(|_| TenantLimits(queue).is_open())
        else {
            return Verdict::Nothing;
        };
        if let Some(ranking) = queue.tenants.as_ref().and_then(|it| it.ranking.as_ref())
            && let Some(ring) = queue.lanes.rings.get_mut(ring)
        {
            lane = ranking.first_of(ring).unwrap_or(lane);
            ring.current = lane;
        }
        let key = &*queue.state.keys.at(lane).name;
        let may_deliver = TenantLimits(queue).may_deliver_key(key);
        let Some(tenants) = queue.tenants.as_deref_mut().filter(|_| !may_deliver) else {
            return Verdict::Deliver;
        };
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
    pub(crate) fn on_delivery(&mut self, slot: Slot) {
        let queue = &mut *self.0;
        let Some(tenants) = queue.tenants.as_deref_mut() else {
            return;
        };
        let (state, entry) = (&queue.state, queue.state.entries.at(slot));
        if tenants.ranking.is_some()
            && let Some(key) = tenants.key_of(state, slot)
            && let Some(ranking) = &mut tenants.ranking
        {
            ranking.on_delivery(tenants.keys.at_mut(key), entry, &queue.lanes, state);
        } else if entry.location == Location::Leased {
            tenants.on_lease(state.key_of(slot));
        }
    }
}

/// Reads the pauses and the limits on leases of a queue and its fairness keys.
pub(crate) struct TenantLimits<'a>(pub(crate) &'a Queue);

impl TenantLimits<'_> {
    /// Whether neither a pause nor `max-in-flight` stops the whole queue.
    pub(crate) fn is_open(&self) -> bool {
        let queue = self.0;
        queue.control(None).pause.is_none()
            && queue
                .settings()
                .max_in_flight
                .is_none_or(|max| queue.leases.len() < max as usize)
    }

    /// Ready messages that a pause or limit holds back.
    pub(crate) fn held_messages(&self) -> u64 {
        let queue = self.0;
        match self.is_open() {
            // A closed throttle counts every lane as throttled.
            true => queue.lanes.held_ready().min(queue.counts().ready),
            false => queue.counts().ready,
        }
    }

    /// The effective limit on the leases of a key.
    pub(crate) fn key_limit(&self, key: &str) -> Option<u32> {
        let settings = self.0.settings();
        let own = self
            .0
            .control(Some(key))
            .limit
            .or(settings.max_key_in_flight);
        own.into_iter().chain(settings.key_in_flight_cap).min()
    }

    fn may_deliver_key(&self, key: &str) -> bool {
        let leases = || self.0.tenants.as_ref().map_or(0, |it| it.leases_of(key));
        self.0.control(Some(key)).pause.is_none()
            && self.key_limit(key).is_none_or(|max| leases() < max)
    }

    pub(super) fn assert_invariants(&self) {
        let queue = self.0;
        let mut held = 0;
        for (lane, ready) in queue
            .lanes
            .blocked()
            .filter(|(lane, _)| queue.lanes.at(*lane).held)
        {
            let key = &*queue.keys.at(lane).name;
            assert!(
                !self.may_deliver_key(key),
                "{key:?} is held with a free slot"
            );
            let listed = queue.tenants.as_ref().and_then(|it| it.held.get(key));
            assert!(
                listed.is_some_and(|it| it.contains(&lane)),
                "nothing will release {key:?}"
            );
            held += u64::from(ready);
        }
        assert_eq!(held, queue.lanes.held_ready, "held messages");
        let Some(tenants) = &queue.tenants else {
            return;
        };
        let mut leases = BTreeMap::new();
        for (_, lease) in queue.leases.iter() {
            *leases.entry(queue.key_of(lease.slot)).or_insert(0) += 1;
        }
        let keys = tenants
            .keys
            .iter()
            .inspect(|(_, key)| assert!(!key.is_idle(), "{key:?} was not removed"));
        let counted = keys.map(|(_, key)| (&*key.name, key.leases));
        assert_eq!(
            leases,
            counted.filter(|(_, leases)| *leases > 0).collect(),
            "leases by key"
        );
        if let Some(ranking) = &tenants.ranking {
            ranking.assert_invariants(&queue.lanes, queue, &tenants.keys);
        }
    }
}
