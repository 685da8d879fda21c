//! Sends packets through a third node while the link between two nodes is down or impaired.
//!
//! Each node regularly tells every other node whose reports reach it directly. [`Reachability`]
//! chooses relays from these reports, and the caller passes all packets through [`RelayRoutes`].

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_consensus::TICK_MS;
use tanda_model::{ClusterView, FaultyLink, LinkFault, Millis, NodeId};

use crate::membership::configuration::NODES_MAX;
use crate::network::link_faults::is_impaired;
use crate::network::packet::{Body, Outbox};
use crate::network::peers::Peers;
use crate::{Packet, TrafficClass};

/// The first byte of a relayed packet. A member's packets start with a lower group number.
const TAG: u8 = 253;
const REPORT_MS: u64 = 2 * TICK_MS;
/// A link without a report for this long is down.
const SILENT_TICKS: u64 = 800 / TICK_MS;
/// The delay before a failed route is replaced; `WORKING_TICKS` is that for a working one. A switch
/// may fail the requests in flight, but must happen before the node's lease ends.
const FAILED_TICKS: u64 = 600 / TICK_MS;
const WORKING_TICKS: u64 = 3_000 / TICK_MS;

/// The state of this node's direct links. Only the meta group's member tracks it.
#[derive(Debug, Default)]
pub(crate) struct Reachability {
    /// Each peer's last report of the nodes that reach it directly, and its age in ticks.
    reports: BTreeMap<NodeId, (Vec<NodeId>, u64)>,
    routes: BTreeMap<NodeId, PeerRoute>,
    report_at: Millis,
}

#[derive(Debug, Default)]
struct PeerRoute {
    relay: Option<NodeId>,
    /// For how long another route has been better.
    worse_ticks: u64,
}

impl Reachability {
    pub(crate) fn on_report(&mut self, from: NodeId, heard: Vec<NodeId>) {
        if self.routes.contains_key(&from) && heard.len() <= 2 * NODES_MAX {
            self.reports.insert(from, (heard, 0));
        }
    }

    pub(crate) fn on_tick(
        &mut self,
        now: Millis,
        faults: &[FaultyLink],
        peers: &Peers,
        out: &mut Outbox,
    ) {
        self.routes.retain(|id, _| peers.get(*id).is_some());
        self.reports.retain(|_, it| {
            it.1 += 1;
            it.1 <= SILENT_TICKS
        });
        for id in peers.ids() {
            self.choose_route(out.from, id, faults);
        }
        if self.report_at <= now {
            self.report_at = Millis((now.0 + 1).next_multiple_of(REPORT_MS));
            for id in peers.ids() {
                peers.send(out, id, Body::Heard(self.reports.keys().copied().collect()));
            }
        }
    }

    /// Whether a peer's reports reach this node directly.
    pub(crate) fn is_heard(&self, id: NodeId) -> bool {
        self.reports.contains_key(&id)
    }

    /// Whether a peer reports that the reports of `other` reach it directly.
    pub(crate) fn hears(&self, id: NodeId, other: NodeId) -> bool {
        self.reports
            .get(&id)
            .is_some_and(|it| it.0.contains(&other))
    }

    fn choose_route(&mut self, own_id: NodeId, to: NodeId, faults: &[FaultyLink]) {
        let current = self.routes.get(&to).and_then(|it| it.relay);
        let fault = LinkFault::Blocked;
        let is_blocked = |from| faults.contains(&FaultyLink { from, to, fault });
        let works = |relay: Option<NodeId>, faults: &[FaultyLink]| {
            let first = relay.unwrap_or(to);
            // Without a report from `to`, only the relay can tell that its link works one way.
            let reaches = |id| {
                self.hears(to, id) || !self.is_heard(to) && self.hears(id, to) && !is_blocked(id)
            };
            self.hears(first, own_id)
                && !is_impaired(faults, own_id, first)
                && relay.is_none_or(|id| reaches(id) && !is_impaired(faults, id, to))
        };
        let routes = || {
            [None, current]
                .into_iter()
                .chain(self.reports.keys().map(|id| Some(*id)))
        };
        // An impaired route is better than none, and a lossy one still carries large packets.
        let mut worst = faults.to_vec();
        worst.retain(|it| it.fault == LinkFault::LargePackets);
        let best = [faults, &worst, &[]]
            .into_iter()
            .find_map(|faults| routes().find(|it| works(*it, faults)))
            .flatten();
        let is_working = current.is_some() && works(current, faults);
        let route = self.routes.entry(to).or_default();
        route.worse_ticks = if best == route.relay {
            0
        } else {
            route.worse_ticks + 1
        };
        let needed = if is_working {
            WORKING_TICKS
        } else {
            FAILED_TICKS
        };
        if route.worse_ticks >= needed {
            (route.relay, route.worse_ticks) = (best, 0);
        }
    }

    /// See [`ClusterView::relays`].
    pub(crate) fn relays(&self) -> Vec<(NodeId, NodeId)> {
        self.routes
            .iter()
            .filter_map(|(id, it)| Some((*id, it.relay?)))
            .collect()
    }
}

/// The routes in a node's view of the meta group, which apply to all its packets.
#[derive(Clone, Copy, Debug)]
pub struct RelayRoutes<'a>(pub &'a ClusterView);

impl RelayRoutes<'_> {
    /// Addresses an outgoing packet to its relay, if it needs one.
    #[must_use]
    pub fn apply(self, packet: Packet) -> Packet {
        self.wrap(&packet).unwrap_or(packet)
    }

    fn wrap(self, packet: &Packet) -> Option<Packet> {
        let (to, relay) = self
            .0
            .relays
            .iter()
            .find(|it| self.address(it.0) == Some(&packet.to))?;
        let class = packet.class;
        if Packet::tests_link(class, &packet.bytes) {
            return None;
        }
        let bytes = [&[TAG, class as u8][..], &to.0.to_be_bytes(), &packet.bytes].concat();
        let to = self.address(*relay)?.into();
        (bytes.len() <= class.packet_bytes_max()).then(|| Packet {
            to,
            class,
            bytes: bytes.into(),
        })
    }

    /// Unwraps an incoming packet that this node must relay; `None` for any other packet.
    #[must_use]
    pub fn relay(self, bytes: &Bytes) -> Option<Packet> {
        let (class, rest) = bytes.strip_prefix(&[TAG])?.split_first()?;
        let (to, rest) = rest.split_first_chunk()?;
        let class = *TrafficClass::ALL.get(usize::from(*class))?;
        let to = self.address(NodeId(u64::from_be_bytes(*to)))?.into();
        let is_valid = *rest.first()? != TAG && rest.len() <= class.packet_bytes_max();
        is_valid.then(|| Packet {
            to,
            class,
            bytes: bytes.slice_ref(rest),
        })
    }

    fn address(&self, id: NodeId) -> Option<&str> {
        Some(&self.0.node(id)?.info.address)
    }
}
