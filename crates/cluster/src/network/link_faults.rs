//! Finds the faults of this node's links. Only the meta group's member does so.
//!
//! Times are counted in ticks, so that a pause of the whole process does not look like a fault.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use tanda_consensus::TICK_MS;
use tanda_model::{FaultyLink, LinkFault, LinkReport, Millis, NodeId};

use super::packet::{Body, Outbox};
use super::peers::Peers;
use super::relay::Reachability;

const PROBE_MS: u64 = 1_000;
/// A probe fills an Ethernet frame, and one in `JUMBO_EVERY` fills a jumbo frame.
const PADDING: &[u8] = &[0; 1_500];
const JUMBO_PADDING: &[u8] = &[0; 9_216];
const JUMBO_EVERY: u64 = 8;
/// A link loses large packets if only small ones have arrived for this long.
const PROBELESS_TICKS: u64 = 5_000 / TICK_MS;
const BLOCKED_TICKS: u64 = 3_000 / TICK_MS;
/// A report of the links counts for this long.
const REPORT_TICKS: u64 = 5_000 / TICK_MS;
/// Loss is measured over this many reports.
const LOSS_REPORTS: usize = 16;
/// A link is also lossy after this many outages, of which each has followed the last within
/// `OUTAGES_TICKS`. The gaps within `OUTAGE_TICKS` are one outage.
const OUTAGES_MIN: u64 = 3;
const OUTAGES_TICKS: u64 = 16_000 / TICK_MS;
const OUTAGE_TICKS: u64 = 1_000 / TICK_MS;

#[derive(Debug, Default)]
pub(crate) struct LinkMonitor {
    links: BTreeMap<NodeId, Link>,
    probe_at: Millis,
}

#[derive(Debug, Default)]
struct Link {
    /// For how long the peer has been heard since its last probe.
    probeless_ticks: u64,
    /// For how long the peer has been reporting that it does not hear this node.
    blocked_ticks: u64,
    /// Small packets arrive in both directions.
    is_up: bool,
    report: LinkReport,
    report_ticks: u64,
    loss: LossMeter,
    /// The recent outages that have ended forwarding sessions, and the time since the last.
    outages: u64,
    outage_ticks: u64,
}

#[derive(Debug, Default)]
struct LossMeter {
    reports: VecDeque<LinkReport>,
    is_lossy: bool,
}

impl LinkMonitor {
    pub(crate) fn on_probe(&mut self, from: NodeId) {
        self.links
            .entry(from)
            .and_modify(|it| it.probeless_ticks = 0);
    }

    /// A large part of a snapshot counts as a probe, because the probes wait behind it. The parts
    /// of a faulty link may have come through a relay.
    pub(crate) fn on_snapshot_part(&mut self, from: NodeId, bytes: usize) {
        let is_direct = |it: &Link| it.probeless_ticks < PROBELESS_TICKS;
        if bytes >= JUMBO_PADDING.len() && self.links.get(&from).is_some_and(is_direct) {
            self.on_probe(from);
        }
    }

    /// TCP cannot report what a reset connection has lost, and a short outage causes no relay.
    pub(crate) fn on_gap(&mut self, from: NodeId) {
        // Unless a probe has arrived since the last gap, the link may lose only large packets.
        let is_new = |it: &&mut Link| {
            it.outages == 0 || it.outage_ticks >= OUTAGE_TICKS.max(it.probeless_ticks + 1)
        };
        if let Some(link) = self.links.get_mut(&from).filter(is_new) {
            link.outages += 1;
            link.outage_ticks = 0;
        }
    }

    pub(crate) fn on_report(&mut self, peers: &Peers, address: &str, report: LinkReport) {
        let links = self.links.iter_mut();
        for (_, link) in links.filter(|it| peers.has_address(*it.0, address)) {
            link.report = report;
            link.report_ticks = 0;
            // TCP also repeats its segments to a node that is down.
            if link.is_up {
                link.loss.on_report(report);
            }
        }
    }

    /// Returns the faults. A peer `sends_probes` once it has sent a report.
    pub(crate) fn on_tick(
        &mut self,
        now: Millis,
        own_id: NodeId,
        peers: &Peers,
        reachability: &Reachability,
        sends_probes: impl Fn(NodeId) -> bool,
    ) -> Vec<FaultyLink> {
        self.links.retain(|id, _| peers.get(*id).is_some());
        let mut faults = Vec::new();
        for id in peers.ids() {
            let link = self.links.entry(id).or_default();
            let is_heard = reachability.is_heard(id);
            link.is_up = reachability.hears(id, own_id);
            link.probeless_ticks += u64::from(is_heard && sends_probes(id));
            link.blocked_ticks = u64::from(is_heard && !link.is_up) * (link.blocked_ticks + 1);
            link.report_ticks += 1;
            link.outage_ticks += 1;
            link.outages *= u64::from(link.outage_ticks < OUTAGES_TICKS);
            // The peer's other packets may be lost at a relay that it uses because of this link.
            let is_reachable = is_heard || peers.is_reachable(now, id);
            faults.extend(link.faults(own_id, id, is_reachable));
        }
        faults
    }

    /// Probes use the connection of snapshots, because a lost one blocks all packets behind it.
    pub(crate) fn send_probes(
        &mut self,
        now: Millis,
        faults: &[FaultyLink],
        peers: &Peers,
        out: &mut Outbox,
    ) {
        if now < self.probe_at {
            return;
        }
        self.probe_at = Millis((now.0 + 1).next_multiple_of(PROBE_MS));
        for id in peers.ids() {
            // Only a jumbo frame proves that the fault has ended.
            let is_jumbo = (now.0 / PROBE_MS).is_multiple_of(JUMBO_EVERY)
                || faults.contains(&FaultyLink {
                    from: out.from,
                    to: id,
                    fault: LinkFault::LargePackets,
                });
            let padding = Bytes::from_static(if is_jumbo { JUMBO_PADDING } else { PADDING });
            peers.send_records(out, id, Body::LinkProbe, &[padding]);
        }
    }
}

impl Link {
    fn faults(&self, own: NodeId, peer: NodeId, is_reachable: bool) -> Vec<FaultyLink> {
        use LinkFault::{Blocked, Dns, LargePackets, Loss, WrongPeer};

        let has_report = self.report_ticks < REPORT_TICKS;
        let lacks_probes = self.probeless_ticks >= PROBELESS_TICKS;
        let all = [
            (
                own,
                peer,
                WrongPeer,
                has_report && self.report.is_wrong_peer,
            ),
            (own, peer, Dns, has_report && self.report.is_name_unresolved),
            (own, peer, Blocked, self.blocked_ticks >= BLOCKED_TICKS),
            (own, peer, Loss, is_reachable && self.loss.is_lossy),
            (peer, own, Loss, is_reachable && self.outages >= OUTAGES_MIN),
            (peer, own, LargePackets, is_reachable && lacks_probes),
        ];
        let present = all.into_iter().filter(|it| it.3);
        (present.map(|(from, to, fault, _)| FaultyLink { from, to, fault })).collect()
    }
}

impl LossMeter {
    /// A short outage loses many segments at once, so the loss must also recur.
    fn on_report(&mut self, report: LinkReport) {
        self.reports.truncate(LOSS_REPORTS - 1);
        self.reports.push_front(report);
        let reports = || self.reports.iter();
        let sent: u64 = reports().map(|it| u64::from(it.segments_sent)).sum();
        let lost: u64 = reports().map(|it| u64::from(it.segments_lost)).sum();
        let (percent_min, reports_min) = if self.is_lossy { (1, 3) } else { (3, 5) };
        self.is_lossy = 100 * lost >= percent_min * sent
            && reports().filter(|it| it.segments_lost > 0).count() >= reports_min;
    }
}

/// Whether a link that is up carries requests badly in this direction.
pub(crate) fn is_impaired(faults: &[FaultyLink], from: NodeId, to: NodeId) -> bool {
    [LinkFault::LargePackets, LinkFault::Loss]
        .into_iter()
        .any(|fault| faults.contains(&FaultyLink { from, to, fault }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_counts_only_if_it_recurs_and_ends_only_well_below_its_threshold() {
        let mut meter = LossMeter::default();
        for (lost_percent, is_lossy) in [
            (&[2][..], false),
            (&[0], false),
            (&[90, 90, 0, 0, 0, 0, 0, 0, 0, 0], false),
            (&[8, 0], true),
            (&[2], true),
            (&[1, 0], false),
        ] {
            for &segments_lost in lost_percent.iter().cycle().take(2 * LOSS_REPORTS) {
                meter.on_report(LinkReport {
                    segments_sent: 100,
                    segments_lost,
                    ..LinkReport::default()
                });
            }
            assert_eq!(meter.is_lossy, is_lossy, "{lost_percent:?}");
        }
    }
}
