//! What a member does when another node's process has ended.

use tanda_wal::Disk;

use super::stage::PacketContext;
use crate::groups::{Handoff, HandoffBody};
use crate::membership::{Cx, GroupMembership};
use crate::network::peers::Status;

/// A report that a node's process has ended. A wrong report is safe.
#[derive(Clone, Debug)]
pub(crate) struct PeerEnd {
    pub(crate) address: String,
    /// The incarnation of the process that has replaced it, whose sessions stay open.
    pub(crate) successor: Option<u64>,
}

impl PeerEnd {
    /// The end of a peer's process, if its new status comes from another one.
    pub(crate) fn between(former: Option<&Status>, new: &Status) -> Option<Self> {
        (former?.incarnation != new.incarnation).then(|| Self {
            address: new.info.address.clone(),
            successor: Some(new.incarnation),
        })
    }

    pub(crate) fn closed(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            successor: None,
        }
    }

    /// Starts an early election if the node was the leader, and ends the sessions with it.
    pub(crate) fn apply<D: Disk>(
        &self,
        it: &mut GroupMembership<D>,
        cx: &mut Cx<'_, D>,
        context: PacketContext<'_>,
    ) {
        it.on_peer_closed(cx, &self.address);
        // Sessions know a node by its ID in the meta group.
        let has_ended = |id| match context.meta_link {
            Some(link) => link.has_address(id, &self.address),
            None => it.peers.has_address(id, &self.address),
        };
        if let Some(leadership) = cx.role.leadership_mut() {
            (leadership.gateway).end_sessions_of(has_ended, self.successor);
        }
        context.multiplexer.on_nodes_ended(cx.now, has_ended);
    }

    /// Applies the report to the meta group's member, and passes it to the node's other members.
    pub(crate) fn apply_to_node<D: Disk>(
        &self,
        it: &mut GroupMembership<D>,
        cx: &mut Cx<'_, D>,
        context: PacketContext<'_>,
    ) {
        for to in cx.published.hosting.started() {
            let body = HandoffBody::PeerEnded(self.clone());
            cx.out.handoffs.push(Handoff { to, body });
        }
        self.apply(it, cx, context);
    }
}
