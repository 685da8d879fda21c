//! One connection's cache of the groups that serve its queues.
//!
//! An entry is invalidated only when its group refuses a request. The cache is not shared, so that
//! a connection switches to a queue's new group only when that keeps its requests in order.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{GroupId, Located, QueueId, QueueKey, VhostId};

/// The cache is cleared when it reaches this size.
const ENTRIES_MAX: usize = 32 << 10;
/// The most keys in one lookup.
const KEYS_MAX: usize = 4096;

/// A queue and its group; `None` if the queue does not exist.
pub(super) type FoundQueue = Option<(QueueId, GroupId)>;

#[derive(Debug, Default)]
pub(super) struct Places {
    by_name: BTreeMap<VhostId, BTreeMap<Arc<str>, QueueId>>,
    /// Only queues of data groups.
    by_id: BTreeMap<QueueId, GroupId>,
    /// For each group, the [`Located::as_of`] of the oldest lookup that its entries rely on.
    as_of: BTreeMap<GroupId, u64>,
    /// The answers of the last lookup, also for missing queues and those of the meta group.
    fresh: BTreeMap<QueueKey, FoundQueue>,
    /// The keys of the lookup in flight, and whether a group has refused a request since.
    asked: Option<(Vec<QueueKey>, bool)>,
    /// The group that last refused a request.
    suspect: Option<GroupId>,
}

impl Places {
    pub(super) fn of_name(&self, vhost: VhostId, name: &str) -> FoundQueue {
        self.of_id(*self.by_name.get(&vhost)?.get(name)?)
    }

    pub(super) fn of_id(&self, id: QueueId) -> FoundQueue {
        Some((id, *self.by_id.get(&id)?))
    }

    /// The cached ID and group of a queue. Queues of the meta group are not cached.
    pub(super) fn of_key(&self, key: &QueueKey) -> FoundQueue {
        match key {
            QueueKey::Name(vhost, name) => self.of_name(*vhost, name),
            QueueKey::Id(id) => self.of_id(*id),
        }
    }

    /// The answer of the last lookup, if it included this key.
    pub(super) fn fresh(&self, key: &QueueKey) -> Option<FoundQueue> {
        self.fresh.get(key).copied()
    }

    /// `None` if the key must be looked up.
    pub(super) fn resolve(&self, key: &QueueKey) -> Option<FoundQueue> {
        self.of_key(key).map(Some).or_else(|| self.fresh(key))
    }

    pub(super) fn as_of(&self, group: GroupId) -> u64 {
        self.as_of.get(&group).copied().unwrap_or(0)
    }

    /// Caches the group that a delivery came from.
    pub(super) fn on_delivery(&mut self, id: QueueId, group: GroupId) {
        if !group.is_meta() && self.by_id.len() < ENTRIES_MAX {
            self.by_id.entry(id).or_insert(group);
        }
    }

    /// Forgets the entries of a group that has refused a request.
    pub(super) fn on_refused(&mut self, group: GroupId) {
        self.by_id.retain(|_, it| *it != group);
        for names in self.by_name.values_mut() {
            names.retain(|_, id| self.by_id.contains_key(id));
        }
        self.as_of.remove(&group);
        self.fresh.clear();
        self.suspect = Some(group).filter(|it| !it.is_meta()).or(self.suspect);
        if let Some((_, is_outdated)) = &mut self.asked {
            *is_outdated |= !group.is_meta();
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.by_id.len() >= ENTRIES_MAX
    }

    pub(super) const fn is_asking(&self) -> bool {
        self.asked.is_some()
    }

    /// Starts a lookup, and returns its request.
    pub(super) fn ask(&mut self, mut keys: Vec<QueueKey>) -> Vec<(QueueKey, Option<GroupId>)> {
        keys.sort_unstable();
        keys.dedup();
        keys.truncate(KEYS_MAX);
        let suspect = self.suspect.take();
        let request = keys.iter().map(|key| (key.clone(), suspect)).collect();
        self.asked = Some((keys, false));
        request
    }

    pub(super) fn on_located(&mut self, located: Option<Located>) {
        let (Some((keys, false)), Some(located)) = (self.asked.take(), located) else {
            return;
        };
        for (key, place) in keys.into_iter().zip(located.places) {
            self.fresh
                .insert(key, place.as_ref().map(|it| (it.id, it.group)));
            let Some(place) = place else { continue };
            if place.group.is_meta() {
                self.as_of.insert(place.group, located.as_of);
                continue;
            }
            self.as_of.entry(place.group).or_insert(located.as_of);
            self.by_id.entry(place.id).or_insert(place.group);
            let names = self.by_name.entry(place.vhost).or_default();
            names.entry(place.name).or_insert(place.id);
        }
    }

    /// Discards the last lookup's answers, because a missing queue may be created at any time.
    pub(super) fn expire_fresh(&mut self) {
        self.fresh.clear();
    }
}
