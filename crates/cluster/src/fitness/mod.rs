//! Whether a node is fit to lead (ADR 37).
//!
//! ```text
//!  each member: DiskHealth, CommitWatch ─┐
//!  SlowDiskDetector                      ├─► FaultHistory ─► Grade ─► every node
//!  LinkMonitor ─► Connectivity ──────────┘
//! ```
//!
//! The meta group's member grades its node. Each leader's [`Succession`] compares the grades.

mod commit_watch;
mod connectivity;
mod disk_health;
mod grade;
mod history;
mod reports;
mod slow_disk;
mod succession;

use std::collections::BTreeMap;

use tanda_consensus::TICK_MS;
use tanda_model::{FaultyLink, LinkFault, Millis, NodeFault, NodeId, NodeTimings, Unfitness};
use tanda_wal::Disk;

pub(crate) use self::commit_watch::CommitWatch;
use self::connectivity::{Connectivity, Reach};
pub(crate) use self::disk_health::DiskHealth;
pub(crate) use self::grade::{Grade, Grades};
use self::history::FaultHistory;
pub(crate) use self::reports::FitnessReport;
use self::reports::PeerReports;
use self::slow_disk::SlowDiskDetector;
pub(crate) use self::slow_disk::SyncSample;
pub(crate) use self::succession::Succession;
use crate::groups::HandoffBody;
use crate::membership::Cx;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::link_faults::LinkMonitor;
use crate::network::packet::Outbox;
use crate::network::peers::Peers;
use crate::network::relay::Reachability;
use crate::network::timings::Timings;

/// How long a reported suspension may last while a majority gets the policies.
const SUSPENDED_TICKS: u64 = 4_000 / TICK_MS;

/// What a node knows about its own fitness, that of its peers, and the links between them.
#[derive(Debug, Default)]
pub(crate) struct Fitness {
    pub(crate) slow_disk: SlowDiskDetector,
    pub(crate) reachability: Reachability,
    pub(crate) timings: Timings,
    pub(crate) links: LinkMonitor,
    pub(crate) reports: PeerReports,
    /// The faults that this node and its peers have found.
    link_faults: Vec<FaultyLink>,
    connectivity: Connectivity,
    history: FaultHistory,
    suspended_ticks: u64,
}

/// What any member can learn about the disk and the links that it shares with the node's others.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Observation {
    Fault(NodeFault),
    Sync(SyncSample),
    /// `from` is the sender's ID in the meta group.
    SnapshotPart {
        from: NodeId,
        bytes: usize,
    },
    /// A packet of a forwarding session from this node was lost.
    Gap {
        from: NodeId,
    },
}

impl Fitness {
    /// A data group's member passes the observation to the meta group's.
    pub(crate) fn observe(&mut self, now: Millis, observation: Observation, out: &mut Outbox) {
        match observation {
            _ if !out.group.is_meta() => out.hand_to_meta(HandoffBody::Observed(observation)),
            Observation::Fault(fault) => self.on_fault(now, fault, out),
            Observation::Sync(sample) => self.slow_disk.on_sample(now, sample),
            Observation::SnapshotPart { from, bytes } => self.links.on_snapshot_part(from, bytes),
            Observation::Gap { from } => self.links.on_gap(from),
        }
    }

    fn on_fault(&mut self, now: Millis, fault: NodeFault, out: &mut Outbox) {
        if self.history.on_fault(now, fault) {
            out.note(format!(
                "{}; this node leads only if no other can",
                describe(fault)
            ));
        }
    }

    /// Call it only in the meta group.
    pub(crate) fn on_tick<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        configuration: &ClusterConfiguration,
        peers: &Peers,
    ) {
        let Cx { now, published, .. } = *cx;
        let out = &mut *cx.out;
        if self.slow_disk.is_slow() {
            self.on_fault(now, NodeFault::SlowDisk, out);
        }

        self.timings.on_tick(now, self.own_timings(now), peers, out);
        self.slow_disk.majority_ms = self.timings.majority_sync_ms(peers);

        self.reachability
            .on_tick(now, &self.link_faults, peers, out);
        self.reports.on_tick(peers);
        let sends_probes = |id| self.reports.get(id).is_some();
        let links = (self.links).on_tick(now, out.from, peers, &self.reachability, sends_probes);
        let reported = self.reports.current().flat_map(|it| &it.1.links);
        self.link_faults = reported.chain(&links).copied().collect();
        let is_suspended = published.hosting.suspended().next().is_some();
        self.judge(now, configuration, is_suspended, out);
        let report = FitnessReport {
            grade: self.history.grade(now).max(self.connectivity.grade(now)),
            unfitness: self.history.worst(now),
            has_good_links: self.connectivity.reach == Reach::Good,
            gets_policies: published.has_meta_session && !is_suspended,
            links,
        };
        let connected_ms = self.connectivity.connected_ms(now);
        self.reports.send(now, report, connected_ms, peers, out);
        self.links.send_probes(now, &self.link_faults, peers, out);
    }

    /// Finds the faults that show only in a comparison with the other nodes.
    fn judge(
        &mut self,
        now: Millis,
        configuration: &ClusterConfiguration,
        is_suspended: bool,
        out: &mut Outbox,
    ) {
        let reach = Reach::of(
            out.from,
            configuration,
            &self.reachability,
            &self.link_faults,
        );
        let faults = self.connectivity.on_tick(now, reach, &self.reports);
        // Loss shows only on a link that carries traffic, so the others may only seem to be good.
        let is_own = |near, far| {
            near == out.from && self.reports.get(far).is_some_and(|it| it.has_good_links)
        };
        let mut lossy = (self.link_faults.iter()).filter(|it| it.fault == LinkFault::Loss);
        let is_still_lossy = self.history.is_recent(now, NodeFault::Loss)
            && lossy.any(|it| is_own(it.from, it.to) || is_own(it.to, it.from));
        let faults = faults.into_iter().flatten();
        for fault in faults.chain(is_still_lossy.then_some(NodeFault::Loss)) {
            self.on_fault(now, fault, out);
        }
        let gets_policies = |id| self.reports.get(id).is_some_and(|it| it.gets_policies);
        let is_alone = is_suspended && configuration.has_majority(gets_policies);
        self.suspended_ticks = u64::from(is_alone) * (self.suspended_ticks + 1);
        if self.suspended_ticks >= SUSPENDED_TICKS {
            self.on_fault(now, NodeFault::NoPolicyLease, out);
        }
    }

    pub(crate) fn grades(&self, now: Millis, own_id: NodeId) -> Grades {
        let of_links = self.connectivity.confirmed_grade();
        let mut all: BTreeMap<_, _> = self.reports.grades().collect();
        all.insert(own_id, self.history.grade(now).max(of_links));
        all.retain(|_, it| *it != Grade::Fit);
        Grades(all)
    }

    /// Whether the disk is full or has stalled.
    pub(crate) fn is_disk_impaired(&self, now: Millis) -> bool {
        self.history.is_present(now, NodeFault::StalledDisk)
    }

    /// Whether the node's links cannot carry its clients' requests, while other nodes can serve.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.connectivity.is_cut_off()
    }

    /// See [`tanda_model::ClusterView::unfit`].
    pub(crate) fn unfit(&self, now: Millis, own_id: NodeId) -> BTreeMap<NodeId, Unfitness> {
        let others = self.reports.current().map(|(id, it)| (id, it.unfitness));
        let all = others.chain([(own_id, self.history.worst(now))]);
        all.filter_map(|(id, it)| Some((id, it?))).collect()
    }

    /// See [`tanda_model::ClusterView::faulty_links`].
    pub(crate) fn faulty_links(&self) -> Vec<FaultyLink> {
        let mut links = self.link_faults.clone();
        // Each of the other faults can block a link.
        links.sort_by_key(|it| (it.from, it.to, it.fault == LinkFault::Blocked, it.fault));
        links.dedup_by_key(|it| (it.from, it.to));
        links
    }

    /// See [`tanda_model::ClusterView::timings`].
    pub(crate) fn describe_timings(
        &self,
        now: Millis,
        own_id: NodeId,
    ) -> BTreeMap<NodeId, NodeTimings> {
        let own = (own_id, self.own_timings(now));
        self.timings.describe().chain([own]).collect()
    }

    fn own_timings(&self, now: Millis) -> NodeTimings {
        NodeTimings {
            round_trip_ms: None,
            sync_ms: self.slow_disk.sync_ms(),
            is_disk_slow: self.history.is_recent(now, NodeFault::SlowDisk),
        }
    }
}

const fn describe(fault: NodeFault) -> &'static str {
    match fault {
        NodeFault::StalledDisk => "the disk is full or has stalled",
        NodeFault::SlowDisk => "the disk is much slower than those of the other nodes",
        NodeFault::LargePackets => "the links to the other nodes lose large packets",
        NodeFault::Loss => "the links to the other nodes lose packets",
        NodeFault::Flapping => "the links to the other nodes fail repeatedly",
        NodeFault::CannotCommit => "a group could not commit under this leader",
        NodeFault::NoPolicyLease => "a group got no policy lease under this leader",
    }
}
