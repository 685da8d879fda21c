//! Decides whether the faults of a node's links are its own.
//!
//! A faulty link has two ends. A node takes the blame if it has no good links to a majority while
//! another node has.

use std::collections::VecDeque;

use tanda_consensus::TICK_MS;
use tanda_model::{FaultyLink, LinkFault, Millis, NodeFault, NodeId};

use super::Grade;
use super::reports::PeerReports;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::relay::Reachability;

/// A shorter isolation is no outage. It follows a start or a pause of the process.
const OUTAGE_TICKS: u64 = 700 / TICK_MS;
/// A node flaps if it has two outages within this time.
const FLAP_MS: u64 = 600_000;
/// An outage was shared unless a peer reports otherwise within this time of its end.
const BLAME_MS: u64 = 5_000;
/// The time in which the other nodes notice a fault that they share.
const CONFIRM_TICKS: u64 = 2_000 / TICK_MS;
/// A node that has taken the blame for lost large packets for this long dismisses its clients.
const CUT_OFF_TICKS: u64 = 5_000 / TICK_MS;

/// The quality of a node's routes to a majority of the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Reach {
    Good,
    Impaired(NodeFault),
    #[default]
    Isolated,
}

#[derive(Debug, Default)]
pub(super) struct Connectivity {
    pub(super) reach: Reach,
    isolated_ticks: u64,
    /// The grades of the last `CONFIRM_TICKS`.
    grades: VecDeque<Grade>,
    /// For how long the reach has been impaired while another node's was good.
    blamed_ticks: u64,
    /// The end of the last isolation.
    connected_at: Option<Millis>,
    /// The start of an outage that may be this node's own.
    outage_at: Option<Millis>,
    /// The end of the last outage that was.
    own_outage_at: Option<Millis>,
}

impl Reach {
    pub(super) fn of(
        own_id: NodeId,
        configuration: &ClusterConfiguration,
        reachability: &Reachability,
        faults: &[FaultyLink],
    ) -> Self {
        let has_majority_without = |kinds: &[LinkFault]| {
            let is_good = |near, far| {
                let ends = [(near, far), (far, near)];
                let mut faults = faults.iter().filter(|it| ends.contains(&(it.from, it.to)));
                reachability.hears(far, near) && !faults.any(|it| kinds.contains(&it.fault))
            };
            let relays = || {
                configuration
                    .nodes
                    .keys()
                    .filter(|it| is_good(own_id, **it))
            };
            let has_relay = |id| relays().any(|it| is_good(*it, id) && is_good(id, *it));
            configuration.has_majority(|id| id == own_id || is_good(own_id, id) || has_relay(id))
        };
        if has_majority_without(&[LinkFault::LargePackets, LinkFault::Loss]) {
            Self::Good
        } else if has_majority_without(&[LinkFault::LargePackets]) {
            Self::Impaired(NodeFault::Loss)
        } else if has_majority_without(&[]) {
            Self::Impaired(NodeFault::LargePackets)
        } else {
            Self::Isolated
        }
    }
}

impl Connectivity {
    /// Returns the faults for which this node takes the blame.
    pub(super) fn on_tick(
        &mut self,
        now: Millis,
        reach: Reach,
        peers: &PeerReports,
    ) -> [Option<NodeFault>; 2] {
        let previous = core::mem::replace(&mut self.reach, reach);
        self.isolated_ticks = u64::from(reach == Reach::Isolated) * (self.isolated_ticks + 1);
        if self.grades.len() as u64 == CONFIRM_TICKS {
            self.grades.pop_front();
        }
        self.grades.push_back(self.grade(now));
        let fault = match reach {
            Reach::Isolated => {
                if self.isolated_ticks == OUTAGE_TICKS && self.connected_at.is_some() {
                    self.outage_at = Some(now);
                }
                return [None; 2];
            }
            Reach::Impaired(fault) => peers.any_has_good_links().then_some(fault),
            Reach::Good => None,
        };
        if previous == Reach::Isolated {
            self.connected_at = Some(now);
        }
        self.blamed_ticks = u64::from(fault.is_some()) * (self.blamed_ticks + 1);
        [
            fault.filter(|_| self.blamed_ticks >= CONFIRM_TICKS),
            self.take_flap(now, peers).then_some(NodeFault::Flapping),
        ]
    }

    fn take_flap(&mut self, now: Millis, peers: &PeerReports) -> bool {
        let end = self.connected_at.unwrap_or(now);
        self.own_outage_at.take_if(|at| at.until(now) >= FLAP_MS);
        self.outage_at.take_if(|_| end.until(now) >= BLAME_MS);
        let outage = (self.outage_at).take_if(|start| peers.any_was_connected(*start..end));
        outage.is_some() && self.own_outage_at.replace(now).is_some()
    }

    /// For how long the node has reached a majority.
    pub(super) fn connected_ms(&self, now: Millis) -> u64 {
        let since = self.connected_at.filter(|_| self.reach != Reach::Isolated);
        since.map_or(0, |at| at.until(now))
    }

    /// The grade of the links, whichever node is to blame.
    pub(super) fn grade(&self, now: Millis) -> Grade {
        // The blame for an outage needs a peer's next report.
        let may_flap = self.outage_at.is_some()
            && self.own_outage_at.is_some()
            && self.connected_ms(now) < CONFIRM_TICKS * TICK_MS * 3 / 4;
        match self.reach {
            Reach::Impaired(fault) => Grade::of(fault),
            Reach::Isolated if self.isolated_ticks >= OUTAGE_TICKS => Grade::Failing,
            Reach::Good | Reach::Isolated if may_flap => Grade::Flapping,
            Reach::Good | Reach::Isolated => Grade::Fit,
        }
    }

    /// The grade that the other nodes would have reported by now if they shared it.
    pub(super) fn confirmed_grade(&self) -> Grade {
        self.grades.iter().copied().min().unwrap_or_default()
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.reach == Reach::Impaired(NodeFault::LargePackets) && self.blamed_ticks >= CUT_OFF_TICKS
    }
}
