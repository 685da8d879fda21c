//! This node's view of its cluster: names, quorums, faults and outages.

pub(crate) mod diagnosis;
pub(crate) mod outage;
pub(crate) mod quorum;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod zones;

use std::sync::Arc;

use tanda_model::{ClusterView, NodeId};

use super::deps::ApiDeps;

/// The name of a single node, and the default name of a cluster.
pub(crate) const DEFAULT_NAME: &str = "tanda";

/// This node's view of its cluster; `None` on a single node.
pub(crate) fn view(deps: &ApiDeps) -> Option<Arc<ClusterView>> {
    Some(Arc::clone(&deps.client.cluster()?.borrow()))
}

/// The name of the node that answers.
pub(crate) fn own_name(deps: &ApiDeps) -> String {
    name(view(deps).and_then(|it| it.own_id))
}

pub(crate) fn name(id: Option<NodeId>) -> String {
    id.map_or_else(
        || DEFAULT_NAME.to_owned(),
        |id| format!("{DEFAULT_NAME}@{id}"),
    )
}

/// Whether the broker has no other node.
pub(crate) fn is_alone(deps: &ApiDeps) -> bool {
    view(deps).is_none_or(|it| it.nodes.len() <= 1)
}

/// The ID in a name such as `tanda@2`.
pub(crate) fn id_of(text: &str) -> Option<NodeId> {
    let id = text.split_once('@')?.1.parse().ok().map(NodeId);
    id.filter(|it| it.0 > 0 && name(id) == text)
}
