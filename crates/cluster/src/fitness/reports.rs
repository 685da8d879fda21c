//! What the nodes tell each other about their fitness.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use tanda_consensus::TICK_MS;
use tanda_model::{FaultyLink, Millis, NodeId, Unfitness};

use super::Grade;
use crate::membership::configuration::NODES_MAX;
use crate::network::packet::{Body, Outbox};
use crate::network::peers::Peers;

/// An unchanged report is repeated at this interval.
const REPEAT_MS: u64 = 1_000;
/// A node without a report for this long is failing.
const OUTDATED_TICKS: u64 = 3_000 / TICK_MS;
const LINKS_MAX: usize = 10 * NODES_MAX;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FitnessReport {
    pub(super) grade: Grade,
    pub(super) unfitness: Option<Unfitness>,
    /// The node has faultless links to a majority.
    pub(super) has_good_links: bool,
    /// The node has a session with the meta leader, and its groups have their policy leases.
    pub(super) gets_policies: bool,
    /// The faults that the node has found in its own links.
    pub(super) links: Vec<FaultyLink>,
}

#[derive(Debug, Default)]
pub(crate) struct PeerReports {
    received: BTreeMap<NodeId, Received>,
    sent: Option<FitnessReport>,
    repeat_at: Millis,
}

#[derive(Debug)]
struct Received {
    report: FitnessReport,
    /// The peer reached a majority during this time.
    connected: Range<Millis>,
    age_ticks: u64,
}

impl PeerReports {
    pub(crate) fn on_report(
        &mut self,
        now: Millis,
        from: NodeId,
        mut report: FitnessReport,
        connected_ms: u64,
    ) {
        report.links.truncate(LINKS_MAX);
        let received = Received {
            report,
            connected: Millis(now.0.saturating_sub(connected_ms))..now,
            age_ticks: 0,
        };
        self.received.insert(from, received);
    }

    /// A peer has a new process, to which the last report does not apply.
    pub(crate) fn on_restart(&mut self, id: NodeId) {
        self.received.remove(&id);
        self.sent = None;
    }

    pub(super) fn on_tick(&mut self, peers: &Peers) {
        self.received.retain(|id, it| {
            it.age_ticks += 1;
            peers.get(*id).is_some()
        });
    }

    /// Sends the report if it is new or due.
    pub(super) fn send(
        &mut self,
        now: Millis,
        report: FitnessReport,
        connected_ms: u64,
        peers: &Peers,
        out: &mut Outbox,
    ) {
        if now < self.repeat_at && self.sent.as_ref() == Some(&report) {
            return;
        }
        self.repeat_at = Millis((now.0 + 1).next_multiple_of(REPEAT_MS));
        for id in peers.ids() {
            peers.send(out, id, Body::Fitness(report.clone(), connected_ms));
        }
        self.sent = Some(report);
    }

    /// A peer's report, unless it is outdated.
    pub(super) fn get(&self, id: NodeId) -> Option<&FitnessReport> {
        let received = self.received.get(&id)?;
        (received.age_ticks < OUTDATED_TICKS).then_some(&received.report)
    }

    pub(super) fn current(&self) -> impl Iterator<Item = (NodeId, &FitnessReport)> {
        (self.received.keys()).filter_map(|id| Some((*id, self.get(*id)?)))
    }

    pub(super) fn grades(&self) -> impl Iterator<Item = (NodeId, Grade)> {
        (self.received.keys()).map(|id| (*id, self.get(*id).map_or(Grade::Failing, |it| it.grade)))
    }

    /// Ignores a peer that has missed a report, because its failure may be what impairs this node.
    pub(super) fn any_has_good_links(&self) -> bool {
        let mut all = self.received.values();
        all.any(|it| it.report.has_good_links && it.age_ticks <= 2 * REPEAT_MS / TICK_MS)
    }

    /// Whether some peer reached a majority throughout this time.
    pub(super) fn any_was_connected(&self, time: Range<Millis>) -> bool {
        let mut all = self.received.values().map(|it| &it.connected);
        all.any(|it| it.start < time.start && time.end <= it.end)
    }
}
