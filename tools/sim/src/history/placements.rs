//! The group of each queue, as the newest leader of the meta group has it.

use std::collections::BTreeMap;

use tanda_engine::Engine;
use tanda_model::{GroupId, Millis, QueueKey, VhostId};

/// The groups of some queues, by name.
pub(crate) type QueueGroups = BTreeMap<String, GroupId>;

#[derive(Debug, Default)]
pub(crate) struct Placements {
    /// Each queue's group unless the queue is moving or deleted, and the time of the last change.
    queues: BTreeMap<String, (Option<GroupId>, Millis)>,
    /// When an engine handled each connection's first request.
    connected_at: BTreeMap<u64, Millis>,
}

impl Placements {
    pub(crate) fn observe(&mut self, now: Millis, engine: &Engine, name: &str) {
        let group = engine
            .status()
            .group_of(&QueueKey::Name(VhostId::DEFAULT, name.into()));
        match self.queues.get_mut(name) {
            Some(known) if known.0 != group => *known = (group, now),
            None if group.is_some() => _ = self.queues.insert(name.to_owned(), (group, Millis(0))),
            Some(_) | None => {}
        }
    }

    /// Returns the time of the connection's first request.
    pub(crate) fn on_request(&mut self, now: Millis, conn: u64) -> Millis {
        *self.connected_at.entry(conn).or_insert(now)
    }

    /// The queues that have not moved at or after this time.
    pub(crate) fn unchanged_since(&self, since: Millis) -> QueueGroups {
        let unchanged = self.queues.iter().filter(|(_, it)| it.1 < since);
        (unchanged.filter_map(|(name, it)| Some((name.clone(), it.0?)))).collect()
    }
}
