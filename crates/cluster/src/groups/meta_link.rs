//! The link from a data group's member to the meta group's member on the same node.

use std::sync::Arc;

use tanda_forward::Downstream;
use tanda_model::{ClusterView, GroupId, NodeId, NodeView, OwnState, ReplicaView};

use super::{Assignment, Handoff, HandoffBody, LedGroup, ReplicaReport};
use crate::PeerAlarms;
use crate::member::stop::Stop;
use crate::network::packet::{self, Envelope, Outbox};

#[derive(Debug)]
pub(crate) struct MetaLink {
    pub(crate) group: GroupId,
    /// This node's ID in the meta group.
    pub(crate) host: NodeId,
    pub(crate) assignment: Option<Arc<Assignment>>,
    /// The view and the alarms of the last report.
    reported: Option<(Arc<ClusterView>, PeerAlarms)>,
}

impl MetaLink {
    pub(crate) const fn new(group: GroupId, host: NodeId) -> Self {
        Self {
            group,
            host,
            assignment: None,
            reported: None,
        }
    }

    /// Whether a node may forward requests to the group.
    pub(crate) fn admits(&self, cluster_id: u128, from: NodeId) -> bool {
        let it = self.assignment.as_ref();
        it.is_some_and(|it| it.cluster_id == cluster_id && it.addresses.contains_key(&from))
    }

    /// False for a node that is no longer in the cluster.
    pub(crate) fn knows(&self, id: NodeId) -> bool {
        self.assignment
            .as_ref()
            .is_none_or(|it| it.addresses.contains_key(&id))
    }

    pub(crate) fn has_address(&self, id: NodeId, address: &str) -> bool {
        let known = self
            .assignment
            .as_ref()
            .and_then(|it| it.addresses.get(&id));
        known.is_some_and(|it| **it == *address)
    }

    /// Sends a packet of the gateway to the forwarder on node `to`.
    pub(crate) fn answer(&self, to: NodeId, downstream: Downstream, out: &mut Outbox) {
        if to == self.host {
            return out.hand_to_meta(HandoffBody::Downstream(self.group, downstream));
        }
        if let Some(it) = &self.assignment
            && let Some(address) = it.addresses.get(&to)
        {
            let envelope = Envelope {
                group: GroupId::META,
                cluster_id: it.cluster_id,
                from: self.host,
                to,
                body: packet::Body::Downstream(self.group, downstream),
            };
            out.send_envelope(Arc::clone(address), &envelope, &[]);
        }
    }

    /// The report for the meta group's member, if anything has changed. `stopped` is the reason why
    /// this member has stopped.
    pub(crate) fn report(
        &mut self,
        view: &Arc<ClusterView>,
        alarms: PeerAlarms,
        stopped: Option<&Stop>,
    ) -> Option<Handoff> {
        if (self.reported.as_ref()).is_some_and(|it| Arc::ptr_eq(&it.0, view) && it.1 == alarms) {
            return None;
        }
        self.reported = Some((Arc::clone(view), alarms));
        let describe = |it: &NodeView| ReplicaView {
            node: it.info.host,
            membership: it.membership,
            is_up: it.is_caught_up && !it.is_damaged,
            lag_entries: it.lag_entries,
        };
        let report = ReplicaReport {
            led: view.is_leader().then(|| LedGroup {
                group: self.group,
                term: u32::try_from(view.term).unwrap_or(u32::MAX),
                replicas: view.nodes.iter().map(describe).collect(),
            }),
            is_suspended: view.is_leader() && view.suspended_groups.contains(&self.group),
            is_current: view.own_state == OwnState::Current,
            alarms,
            stopped: stopped.map(|stop| {
                let is_useless = matches!(stop, Stop::Removed) || view.damage.is_some();
                (stop.text().to_owned(), is_useless)
            }),
        };
        Some(Handoff {
            to: GroupId::META,
            body: HandoffBody::Report(self.group, Box::new(report)),
        })
    }
}
