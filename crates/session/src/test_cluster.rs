//! Cluster views for tests.

use std::sync::Arc;

use tanda_model::{ClusterView, Membership, NodeId, NodeInfo, NodeRole, NodeView, OwnState};

/// Node 1's view of three nodes. Node 2 drains; node 3 is unreachable and has no TLS listener.
pub(crate) fn view(leader: Option<u64>, own_state: OwnState) -> Arc<ClusterView> {
    let node = |id: u64| {
        let mut listeners = vec![("fila".to_owned(), format!("n{id}:5555"))];
        listeners.push(("http".to_owned(), format!("n{id}:15672")));
        listeners.extend((id != 3).then(|| ("fila tls".to_owned(), format!("n{id}:5556"))));
        listeners.extend((id != 3).then(|| ("http tls".to_owned(), format!("n{id}:15671"))));
        NodeView {
            id: NodeId(id),
            info: NodeInfo {
                address: format!("n{id}:7000"),
                listeners,
                ..NodeInfo::default()
            },
            membership: Membership::Voter,
            is_draining: id == 2,
            is_reachable: id != 3,
            is_disk_short: false,
            is_memory_short: false,
            is_caught_up: id != 3,
            is_damaged: false,
            role: NodeRole::Follower,
            lag_entries: 0,
            clock_skew_ms: 0,
        }
    };
    Arc::new(ClusterView {
        own_id: Some(NodeId(1)),
        own_state,
        leader: leader.map(NodeId),
        nodes: [1, 2, 3].map(node).into(),
        ..ClusterView::default()
    })
}
