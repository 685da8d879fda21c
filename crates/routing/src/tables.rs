//! The replicated state with which any node can route a publish.

use std::sync::Arc;

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{QueueId, QueueKey, VhostId};

use crate::Topology;

/// A node's copy of the meta group's exchanges, bindings and queue placements.
pub trait RouteTables {
    /// The exchanges and bindings.
    fn topology(&self) -> &Topology;

    /// Finds the queue of a binding.
    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex>;

    /// The ID of the queue at `index`, unless the meta group serves it or it does not exist.
    fn queue_of_data_group(&self, index: QueueIndex) -> Option<QueueId>;

    /// Finds the queue of a request.
    fn find_queue(&self, key: &QueueKey) -> Option<CatalogQueue<'_>>;
}

/// What the meta group knows of a queue.
#[derive(Clone, Copy, Debug)]
pub struct CatalogQueue<'a> {
    /// The queue's ID.
    pub id: QueueId,
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub name: &'a Arc<str>,
    /// Where the queue's messages are.
    pub placement: QueuePlacement,
    /// The queue survives a restart.
    pub is_durable: bool,
    /// This is another queue's automatic dead-letter queue.
    pub is_dead_letter: bool,
}
