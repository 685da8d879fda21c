//! What the pauses, limits and cooldowns of a queue allow.

use std::collections::BTreeMap;

use super::KeyPauses;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Location;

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

    /// How many more leases a pause and `max-in-flight` allow the queue.
    pub(crate) fn free_slots(&self) -> u64 {
        let (queue, leases) = (self.0, self.0.leases.len() as u64);
        match (queue.control(None).pause, queue.settings().max_in_flight) {
            (Some(_), _) => 0,
            (None, max) => max.map_or(u64::MAX, |max| u64::from(max).saturating_sub(leases)),
        }
    }

    /// How many more leases its own pause, limit and cooldown allow a key.
    pub(crate) fn free_slots_of(&self, key: &str) -> u64 {
        let Some(tenants) = self.0.tenants.as_ref() else {
            return u64::MAX;
        };
        let leases = tenants.leases_of(self.0, key);
        if !self.may_deliver_key(key, || leases) {
            return 0;
        }
        match self.key_limit(key) {
            _ if tenants.cooldowns.needs_trial(key) => 1,
            Some(max) => max.saturating_sub(leases).into(),
            None => u64::MAX,
        }
    }

    /// Whether any key can have fewer free slots than its queue.
    pub(crate) fn restricts_keys(&self) -> bool {
        let (queue, settings) = (self.0, self.0.settings());
        (settings.max_key_in_flight.or(settings.key_in_flight_cap)).is_some()
            || (queue.controls.as_ref()).is_some_and(|it| !it.keys.is_empty())
            || KeyPauses(queue).of_vhost().is_some()
            || (queue.tenants.as_ref()).is_some_and(|it| !it.cooldowns.is_empty())
    }

    /// Ready messages that a pause, limit or cooldown holds back.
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

    #[inline]
    pub(super) fn may_deliver_lane(&self, lane: u32) -> bool {
        let keys = &self.0.keys;
        let leases = || (self.0.tenants.as_ref()).map_or(0, |it| it.leases.of_key_at(keys, lane));
        self.may_deliver_key(&keys.at(lane).name, leases)
    }

    #[inline]
    fn may_deliver_key(&self, key: &str, leases: impl FnOnce() -> u32) -> bool {
        KeyPauses(self.0).of(key).is_none()
            && (self.0.tenants.as_ref()).is_none_or(|it| it.cooldowns.may_deliver(key))
            && self.key_limit(key).is_none_or(|max| leases() < max)
    }

    pub(in crate::leader::queue) fn assert_invariants(&self) {
        let queue = self.0;
        let mut held = 0;
        for (lane, ready) in queue
            .lanes
            .blocked()
            .filter(|(lane, _)| queue.lanes.at(*lane).held)
        {
            let key = &*queue.keys.at(lane).name;
            assert!(
                !self.may_deliver_lane(lane),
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
            *leases.entry(queue.entries.at(lease.slot).lane).or_insert(0) += 1;
        }
        assert_eq!(leases, tenants.leases.iter().collect(), "leases by lane");
        tenants.cooldowns.assert_invariants(|key, slot| {
            let entry = queue.entries.live(slot);
            entry.is_some_and(|it| it.location == Location::Leased) && queue.key_of(slot) == key
        });
        if let Some(ranking) = &tenants.ranking {
            ranking.assert_invariants(&queue.lanes, queue);
        }
    }
}
