//! Reads the placements of queues from the node's replica of the meta group (ADR 33).

use std::sync::Arc;

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::{Place, QueueKey};
use tanda_routing::{CatalogQueue, RouteTables};

/// The node's copy of the meta group's state, which may be stale. The default is a node that has
/// none.
#[derive(Clone, Copy, Default)]
pub struct MetaReplica<'a> {
    tables: Option<&'a dyn RouteTables>,
    index: u64,
}

impl<'a> MetaReplica<'a> {
    /// `tables` must include all entries up to `index`, and that entry must be committed.
    pub const fn new(tables: &'a dyn RouteTables, index: u64) -> Self {
        Self {
            tables: Some(tables),
            index,
        }
    }

    /// The [stamp](tanda_model::Located::as_of) of the replica's places. A move's stamp is at most
    /// the index of the entry that ends it, and greater than that of the entry that begins it.
    pub(super) const fn as_of(self) -> u64 {
        self.index
    }

    pub(super) fn queue(self, key: &QueueKey) -> Option<CatalogQueue<'a>> {
        self.tables?.find_queue(key)
    }

    /// `None` unless a data group serves the queue. Only the meta leader knows that a queue does
    /// not exist.
    pub(super) fn place(self, key: &QueueKey) -> Option<Place> {
        let queue = self.queue(key)?;
        let QueuePlacement::In(group) = queue.placement else {
            return None;
        };
        Some(Place {
            id: queue.id,
            vhost: queue.vhost,
            name: Arc::clone(queue.name),
            group,
        })
    }
}
