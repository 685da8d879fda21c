//! When queues have gained routes, so that a source notices a new target of its waiting letters.

use std::collections::BTreeMap;

use tanda_model::QueueId;
use tanda_model::dead_letter::relay::RouteVersion;
use tanda_model::topology::binding::Target;
use tanda_routing::TopologyRecord;

/// With more, all routes count as changed.
const QUEUES_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct RouteChanges {
    version: RouteVersion,
    /// The last change that may have given any queue a route.
    of_all: u64,
    /// The later changes that gave one queue a route.
    by_queue: BTreeMap<QueueId, u64>,
}

impl RouteChanges {
    pub(crate) fn start(&mut self, epoch: u64) {
        self.version.epoch = epoch;
        self.add_for_all();
    }

    pub(crate) const fn version(&self) -> RouteVersion {
        self.version
    }

    /// Whether the queue may have gained a route after `known`.
    pub(crate) fn is_newer(&self, queue: QueueId, known: RouteVersion) -> bool {
        known.epoch != self.version.epoch
            || known.changes < *self.by_queue.get(&queue).unwrap_or(&self.of_all)
    }

    pub(super) fn on_topology(&mut self, record: &TopologyRecord) {
        if let TopologyRecord::Bound { binding, .. } = record {
            match binding.target {
                Target::Queue(queue) => self.add(queue),
                Target::Exchange(_) => self.add_for_all(),
            }
        } else {
            // Only a probe finds the route that this opens to an alternate exchange.
            self.on_other_change();
        }
    }

    pub(super) fn add(&mut self, queue: QueueId) {
        if self.by_queue.len() >= QUEUES_MAX {
            return self.add_for_all();
        }
        self.version.changes += 1;
        self.by_queue.insert(queue, self.version.changes);
    }

    pub(super) fn add_for_all(&mut self) {
        self.version.changes += 1;
        self.of_all = self.version.changes;
        self.by_queue.clear();
    }

    pub(super) const fn on_other_change(&mut self) {
        self.version.changes += 1;
    }
}
