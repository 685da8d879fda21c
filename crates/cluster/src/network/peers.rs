//! What a member knows about the others, from the status that each sends to all.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_model::{Millis, NodeId, NodeInfo, NodeRole};

use super::skew::ClockSkew;
use crate::groups::LedGroup;
use crate::leases::routes::RouteRevision;
use crate::membership::configuration::{ClusterConfiguration, NODES_MAX};
use crate::network::packet::{Body, Outbox};
use tanda_model::GroupId;

/// A node that has sent nothing for this long is unreachable.
const REACHABLE_MS: u64 = 2_000;
/// Allowance for clocks that run at different rates during a lease.
const DRIFT_MS: u64 = 100;

/// A node's shortages, for which every node should block its publishers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerAlarms {
    /// The leader's memory is short.
    pub memory: bool,
    /// Disk space is short.
    pub disk: bool,
}

impl PeerAlarms {
    /// The union of two sets of alarms.
    #[must_use]
    pub const fn or(self, other: Self) -> Self {
        Self {
            memory: self.memory || other.memory,
            disk: self.disk || other.disk,
        }
    }
}

/// The state that a member regularly sends to its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    /// Identifies the process; `sequence` counts its statuses.
    pub(crate) incarnation: u64,
    pub(crate) sequence: u64,
    pub(crate) info: NodeInfo,
    /// A leader reports its role only while its engine runs and the group can commit.
    pub(crate) role: NodeRole,
    pub(crate) term: u32,
    pub(crate) commit: u64,
    pub(crate) applied: u64,
    /// The wall clock.
    pub(crate) clock: Millis,
    /// The newest term whose engine time the node knows, and that time. Term 0 marks the node's own
    /// estimate.
    pub(crate) engine_clock: Option<(u32, Millis)>,
    /// The leader is starting its engine, and may be silent for this long.
    pub(crate) busy_ms: u32,
    pub(crate) is_disk_full: bool,
    pub(crate) alarms: PeerAlarms,
    /// The node must not be given a leadership.
    pub(crate) is_leaving: bool,
    /// The node has found damage in its data, and should be removed so that it can join again.
    pub(crate) is_damaged: bool,
    /// The recipient should send its status at once.
    pub(crate) wants_reply: bool,
    /// The data groups that the node leads.
    pub(crate) led: Vec<LedGroup>,
}

impl Status {
    pub(crate) fn led_terms(&self) -> Vec<(GroupId, u32)> {
        self.led.iter().map(|it| (it.group, it.term)).collect()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Peer {
    address: Arc<str>,
    pub(crate) heard_at: Option<Millis>,
    pub(crate) status: Option<Status>,
    pub(crate) clock_skew: ClockSkew,
    /// How far the engine's time in the last status was ahead of this node's clock.
    pub(crate) engine_offset_ms: Option<i64>,
    /// When the node last asked this one for a lease.
    pub(crate) asked_at: Option<Millis>,
    /// The newest notice that the node has acknowledged.
    pub(crate) routes: RouteRevision,
}

/// The other members, and nodes whose membership this one has not applied yet.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    all: BTreeMap<NodeId, Peer>,
    /// When this node last learnt that a peer was removed.
    pub(crate) removed_at: Option<Millis>,
}

impl Peers {
    pub(crate) fn on_configuration(
        &mut self,
        now: Millis,
        configuration: &ClusterConfiguration,
        own_id: NodeId,
    ) {
        if self
            .all
            .extract_if(.., |id, _| configuration.was_removed(*id))
            .count()
            > 0
        {
            self.removed_at = Some(now);
        }
        for (id, node) in configuration.nodes.iter().filter(|(id, _)| **id != own_id) {
            let peer = self.all.entry(*id).or_default();
            // The address in a node's status is newer than the one in the log.
            if peer.status.is_none() {
                peer.address = node.info.address.as_str().into();
            }
        }
    }

    pub(crate) fn on_heard(&mut self, now: Millis, id: NodeId) -> Option<&mut Peer> {
        let peer = self.all.get_mut(&id)?;
        peer.heard_at = Some(now);
        Some(peer)
    }

    /// Returns false if the status is outdated, or there are too many peers.
    pub(crate) fn on_status(&mut self, now: Millis, id: NodeId, status: Status) -> bool {
        if self.all.len() >= 2 * NODES_MAX && !self.all.contains_key(&id) {
            return false;
        }
        let peer = self.all.entry(id).or_default();
        let is_newer =
            |it: &Status| it.incarnation == status.incarnation && it.sequence >= status.sequence;
        if peer.status.as_ref().is_some_and(is_newer) {
            return false;
        }
        if *peer.address != *status.info.address {
            peer.address = status.info.address.as_str().into();
        }
        peer.clock_skew.on_status(now, status.clock);
        let engine_time = status.engine_clock.map_or(status.clock, |it| it.1);
        peer.engine_offset_ms = engine_time.0.checked_signed_diff(now.0);
        (peer.heard_at, peer.status) = (Some(now), Some(status));
        true
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Peer> {
        self.all.get(&id)
    }

    pub(crate) fn has_address(&self, id: NodeId, address: &str) -> bool {
        self.get(id).is_some_and(|it| *it.address == *address)
    }

    pub(crate) fn status(&self, id: NodeId) -> Option<&Status> {
        self.all.get(&id)?.status.as_ref()
    }

    /// Names a node for the operator by its address, because its ID differs between groups.
    pub(crate) fn describe(&self, id: NodeId) -> String {
        let peer = self.all.get(&id);
        peer.map_or_else(
            || "this node".to_owned(),
            |it| format!("the node at {}", it.address),
        )
    }

    /// The status of a reachable node.
    pub(crate) fn live_status(&self, now: Millis, id: NodeId) -> Option<&Status> {
        self.status(id).filter(|_| self.is_reachable(now, id))
    }

    pub(crate) fn is_reachable(&self, now: Millis, id: NodeId) -> bool {
        let heard_at = self.all.get(&id).and_then(|peer| peer.heard_at);
        heard_at.is_some_and(|at| now < at.after_ms(REACHABLE_MS))
    }

    /// The alarms of the reachable nodes.
    pub(crate) fn alarms(&self, now: Millis) -> PeerAlarms {
        let statuses = self.ids().filter_map(|id| self.live_status(now, id));
        statuses.fold(PeerAlarms::default(), |all, it| all.or(it.alarms))
    }

    /// Whether each peer `knows` of a change, or has no lease from before it. `led` is the time
    /// from the start of this node's leadership to the change.
    pub(crate) fn all_know(
        &self,
        now: Millis,
        led: Range<Millis>,
        lease_ms: u64,
        knows: impl Fn(&Peer) -> bool,
    ) -> bool {
        let has_expired = |from: Millis| from.min(led.end).after_ms(lease_ms + DRIFT_MS) <= now;
        // The previous leader may have granted a lease until this one's term began.
        let granted_at = |peer: &Peer| peer.asked_at.map_or(led.start, |it| it.max(led.start));
        // A node keeps its lease when it is removed.
        self.removed_at.is_none_or(has_expired)
            && self
                .all
                .values()
                .all(|it| knows(it) || has_expired(granted_at(it)))
    }

    pub(crate) fn on_routes_seen(&mut self, id: NodeId, revision: RouteRevision) {
        if let Some(peer) = self.all.get_mut(&id) {
            peer.routes = peer.routes.max(revision);
        }
    }

    pub(crate) fn has_heard_any(&self) -> bool {
        self.all.values().any(|peer| peer.heard_at.is_some())
    }

    /// The `addresses` that belong to no reachable peer. Empty if there are peers and all are
    /// reachable.
    pub(crate) fn unreached<'a>(&self, now: Millis, addresses: &'a [String]) -> Vec<&'a String> {
        if !self.all.is_empty() && self.ids().all(|id| self.is_reachable(now, id)) {
            return Vec::new();
        }
        let has = |id, address: &str| {
            self.live_status(now, id)
                .is_some_and(|it| it.info.address == address)
        };
        addresses
            .iter()
            .filter(|address| !self.ids().any(|id| has(id, address)))
            .collect()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.all.keys().copied()
    }

    /// Sends a packet to a node's member of a group.
    pub(crate) fn send_to_group(
        &self,
        out: &mut Outbox,
        (group, to): (GroupId, NodeId),
        body: Body,
    ) {
        if let Some(peer) = self.all.get(&to) {
            out.send_to_group(group, (to, Arc::clone(&peer.address)), body, &[]);
        }
    }

    /// Sends a packet, unless the node's address is unknown.
    pub(crate) fn send(&self, out: &mut Outbox, to: NodeId, body: Body) {
        self.send_records(out, to, body, &[]);
    }

    /// Like [`Self::send`], with records after the envelope.
    pub(crate) fn send_records(&self, out: &mut Outbox, to: NodeId, body: Body, records: &[Bytes]) {
        if let Some(peer) = self.all.get(&to) {
            out.send((to, Arc::clone(&peer.address)), body, records);
        }
    }
}
