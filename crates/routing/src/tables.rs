//! The replicated state with which any node can route a publish.

use tanda_model::QueueId;
use tanda_model::ids::QueueIndex;

use crate::Topology;

/// A node's copy of the meta group's exchanges, bindings and queue placements.
pub trait RouteTables {
    /// The exchanges and bindings.
    fn topology(&self) -> &Topology;

    /// Finds the queue of a binding.
    fn queue_by_id(&self, id: QueueId) -> Option<QueueIndex>;

    /// The ID of the queue at `index`, unless the meta group serves it or it does not exist.
    fn queue_of_data_group(&self, index: QueueIndex) -> Option<QueueId>;
}
