//! The dead letters of deleted queues, until their targets have them.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeMap;

use tanda_model::QueueId;

use crate::record::orphan::{Orphan, OrphanRecord};

#[derive(Debug, Default)]
pub(crate) struct Orphans {
    /// By queue and position.
    all: BTreeMap<(QueueId, u64), Box<Orphan>>,
    bytes: usize,
}

impl Orphans {
    /// Applying a record again does no harm, so a snapshot may be newer than its position.
    pub(crate) fn apply(&mut self, record: OrphanRecord) {
        match record {
            OrphanRecord::Added(it) => {
                self.bytes += it.memory_bytes();
                let old = self.all.insert((it.queue, it.position), it);
                self.bytes -= old.map_or(0, |it| it.memory_bytes());
            }
            OrphanRecord::Removed(queue, positions) => {
                for position in positions {
                    let old = self.all.remove(&(queue, position));
                    self.bytes -= old.map_or(0, |it| it.memory_bytes());
                }
            }
        }
    }

    pub(crate) fn of_queue(&self, id: QueueId) -> impl Iterator<Item = &Orphan> {
        self.all.range((id, 0)..=(id, u64::MAX)).map(|it| &**it.1)
    }

    /// The orphans after this queue and position, or all of them.
    pub(crate) fn after(&self, key: Option<(QueueId, u64)>) -> impl Iterator<Item = &Orphan> {
        let range = (key.map_or(Unbounded, Excluded), Unbounded);
        self.all.range(range).map(|it| &**it.1)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }
}
