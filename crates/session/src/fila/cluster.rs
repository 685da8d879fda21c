//! What a Fila connection knows about its node's cluster, and the errors that send a client to
//! another node.

use std::sync::Arc;

use tanda_model::{ClusterView, NodeId, NodeView, Outcome, OwnState};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::enqueue::RouteHint;
use tanda_wire::fila::error::{META_LEADER_ADDR, META_OUTCOME, OUTCOME_UNKNOWN};

use super::outbound::Outbound;
use crate::login::STALE_NODE;
use tanda_model::GroupId;

/// The cluster as seen from one listener.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) view: Arc<ClusterView>,
    /// The listener's name. A client is sent only to listeners of the same name, so that it keeps
    /// using TLS or plaintext.
    pub(super) listener: &'static str,
    /// The name of the listeners in route hints.
    pub(super) hinted_listener: &'static str,
    /// Whether consumers are sent to the leader. A client of the HTTP port may reach no other node.
    pub(super) redirects: bool,
}

/// Why this node does not serve a request.
#[derive(Debug)]
pub(super) enum ClusterRefusal {
    /// Another node leads. The address is empty if it lacks the listener.
    NotLeader(NodeId, String),
    Unavailable(Outcome),
    AuthStateStale,
}

impl Cluster {
    /// The `host:port` at which this connection's client reaches a node; empty if there is none.
    pub(super) fn address<'a>(&self, node: &'a NodeView) -> &'a str {
        node.info.listener(self.listener).unwrap_or_default()
    }

    /// The ID and address of a group's leader; 0 and empty if unknown.
    pub(super) fn leader(&self, group: GroupId) -> (u64, &str) {
        let id = self.view.leader_of(group).unwrap_or_default();
        (id.0, self.address_of(id))
    }

    /// Names the leader of a forwarded queue, unless that is of no use to the client now.
    pub(super) fn hint<'a>(&'a self, placed: &'a (Arc<str>, GroupId)) -> Option<RouteHint<'a>> {
        let (queue, group) = placed;
        let leader = self.view.leader_of(*group);
        let leader = leader.filter(|it| Some(*it) != self.view.own_id)?;
        Some(RouteHint {
            queue,
            leader_node_id: leader.0,
            leader_addr: self
                .view
                .node(leader)?
                .info
                .listener(self.hinted_listener)?,
        })
    }

    fn address_of(&self, id: NodeId) -> &str {
        self.view.node(id).map_or("", |node| self.address(node))
    }

    pub(super) fn not_leader(&self, leader: NodeId) -> ClusterRefusal {
        ClusterRefusal::NotLeader(leader, self.address_of(leader).to_owned())
    }

    /// The number of a group's replicas.
    pub(super) fn replicas(&self, group: GroupId) -> usize {
        let found = self.view.groups.iter().find(|it| it.id == group);
        found.map_or(self.view.nodes.len(), |it| it.replicas.len())
    }

    /// Whether a request would reach a leader without waiting.
    pub(super) fn reaches_leader(&self) -> bool {
        self.view.own_state == OwnState::Current && self.view.leader.is_some()
    }

    /// Why API keys cannot be checked now.
    pub(super) fn key_refusal(&self) -> Option<ClusterRefusal> {
        match self.view.own_state {
            OwnState::Current => None,
            OwnState::Stale if self.view.leader.is_none() => {
                Some(ClusterRefusal::Unavailable(Outcome::NotExecuted))
            }
            OwnState::Stale
            | OwnState::Joining(_)
            | OwnState::CatchingUp
            | OwnState::Stopped(_) => Some(ClusterRefusal::AuthStateStale),
        }
    }

    /// Why no subscription can start on this node.
    pub(super) fn consume_refusal(&self) -> Option<ClusterRefusal> {
        match self.view.leader {
            // The node finds the leader of the queue's own group.
            _ if !self.view.groups.is_empty() && self.view.own_state == OwnState::Current => None,
            None => Some(ClusterRefusal::Unavailable(Outcome::NotExecuted)),
            Some(_) if self.view.is_leader() => None,
            Some(id) if self.redirects => Some(self.not_leader(id)),
            Some(_) => self.key_refusal(),
        }
    }

    /// Why live subscriptions must end. They outlast a short election, which this node may win, but
    /// not its lease: by then the other nodes may have a leader that this one cannot name.
    pub(super) fn subscription_end(&self) -> Option<ClusterRefusal> {
        let is_electing = self.view.leader.is_none() && self.view.own_state == OwnState::Current;
        self.consume_refusal().filter(|_| !is_electing)
    }
}

impl ClusterRefusal {
    /// Answers a request with an `Error`.
    pub(super) fn send(&self, outbound: &mut Outbound, request_id: u32) {
        let (code, text, metadata) = match self {
            Self::NotLeader(id, address) if address.is_empty() => {
                let text = format!("node {id} leads the queue, but has no listener of this kind");
                (ErrorCode::NotLeader, text, None)
            }
            Self::NotLeader(id, address) => {
                let text = format!("node {id} leads the queue: consume at {address}");
                let metadata = (META_LEADER_ADDR, address.as_str());
                (ErrorCode::NotLeader, text, Some(metadata))
            }
            Self::Unavailable(outcome) => {
                let unknown = (META_OUTCOME, OUTCOME_UNKNOWN);
                let metadata = (*outcome == Outcome::Unknown).then_some(unknown);
                (ErrorCode::NodeNotReady, outcome.to_string(), metadata)
            }
            Self::AuthStateStale => (ErrorCode::AuthStateStale, STALE_NODE.to_owned(), None),
        };
        outbound.error(request_id, code, &text, metadata.as_slice());
    }
}
