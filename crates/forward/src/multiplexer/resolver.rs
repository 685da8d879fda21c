//! Finds the groups for one operation, from everything that its connection and its node know.

use tanda_model::{GroupId, QueueId, QueueKey};

use super::lookups::Lookups;
use super::meta_replica::MetaReplica;
use super::places::{FoundQueue, Places};

pub(super) struct Resolver<'a> {
    pub(super) places: &'a mut Places,
    pub(super) lookups: &'a Lookups,
    pub(super) replica: MetaReplica<'a>,
    /// See [`super::operation::Operation::since`].
    pub(super) since: u64,
}

impl Resolver<'_> {
    /// `None` if the key must be looked up.
    pub(super) fn resolve(&mut self, key: &QueueKey) -> Option<FoundQueue> {
        let found = self.places.find(key, self.replica);
        found
            .map(Some)
            .or_else(|| self.looked_up(key).filter(Option::is_none))
    }

    /// Like [`Self::resolve`], but takes only the meta leader's word.
    pub(super) fn looked_up(&self, key: &QueueKey) -> Option<FoundQueue> {
        self.lookups.answer(key, self.since)
    }

    /// Whether a new request for the queue must wait for its turn. The meta group gets all others
    /// at once.
    pub(super) fn is_in_data_group(&mut self, key: &QueueKey) -> bool {
        let group = self.places.last_group(key, self.replica);
        group.is_some_and(|it| !it.is_meta())
    }

    /// Like [`Self::is_in_data_group`] for a publish to a name. Only the meta group refuses one
    /// that names a dead-letter queue.
    pub(super) fn is_addressable(&mut self, key: &QueueKey) -> bool {
        !self.replica.queue(key).is_some_and(|it| it.is_dead_letter)
            && self.places.last_group(key, self.replica).is_some()
    }

    /// Fails with the keys that only the replica has placed, which must now be looked up.
    pub(super) fn confirm(&mut self, mut keys: Vec<QueueKey>) -> Result<(), Vec<QueueKey>> {
        keys.retain(|key| self.places.distrust_replica(key, self.since));
        if keys.is_empty() { Ok(()) } else { Err(keys) }
    }

    /// See [`Places::as_of`].
    pub(super) fn as_of(&self, group: GroupId, queues: &[QueueId]) -> u64 {
        self.places.as_of(group, queues)
    }
}
