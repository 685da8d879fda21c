//! Measures the round trip to each node, and exchanges the nodes' sync times. Only the meta group's
//! member does so.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use tanda_model::{Millis, NodeId, NodeTimings};

use crate::network::packet::{Body, Outbox};
use crate::network::peers::Peers;

const REPORT_MS: u64 = 1_000;
/// A node's timings are forgotten after this long without a report.
const FORGET_MS: u64 = 5_000;
/// The round trip is the shortest of this many, because a busy thread only adds time.
const ROUND_TRIPS: usize = 5;

/// What a node regularly sends to each other node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct TimingReport {
    sent_at: Millis,
    /// The `sent_at` of the recipient's last report, plus the time since that report arrived.
    echo: Option<Millis>,
    sync_ms: Option<u32>,
    is_disk_slow: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Timings {
    peers: BTreeMap<NodeId, PeerTimings>,
    /// When this process sent its first report.
    began_at: Option<Millis>,
    report_at: Millis,
}

#[derive(Debug)]
struct PeerTimings {
    report: TimingReport,
    received_at: Millis,
    round_trips_ms: VecDeque<u32>,
}

impl Timings {
    pub(crate) fn on_report(&mut self, now: Millis, from: NodeId, report: TimingReport) {
        let peer = self.peers.entry(from).or_insert_with(|| PeerTimings {
            report,
            received_at: now,
            round_trips_ms: VecDeque::new(),
        });
        if report.sent_at < peer.report.sent_at {
            return;
        }
        (peer.report, peer.received_at) = (report, now);
        // An echo of an earlier process's report refers to another clock.
        let is_own = |echo: &Millis| {
            self.began_at
                .is_some_and(|at| at.after_ms(REPORT_MS) < *echo)
        };
        if let Some(echo) = report.echo.filter(is_own) {
            let round_trip_ms = u32::try_from(echo.until(now)).unwrap_or(u32::MAX);
            peer.round_trips_ms.truncate(ROUND_TRIPS - 1);
            peer.round_trips_ms.push_front(round_trip_ms);
        }
    }

    pub(crate) fn on_tick(
        &mut self,
        now: Millis,
        own: NodeTimings,
        peers: &Peers,
        out: &mut Outbox,
    ) {
        self.peers
            .retain(|id, it| peers.get(*id).is_some() && now < it.received_at.after_ms(FORGET_MS));
        if now < self.report_at {
            return;
        }
        self.began_at.get_or_insert(now);
        self.report_at = Millis((now.0 + 1).next_multiple_of(REPORT_MS));
        let echo = |it: &PeerTimings| it.report.sent_at.after_ms(it.received_at.until(now));
        for id in peers.ids() {
            let report = TimingReport {
                sent_at: now,
                echo: self.peers.get(&id).map(echo),
                sync_ms: own.sync_ms,
                is_disk_slow: own.is_disk_slow,
            };
            peers.send(out, id, Body::Timings(report));
        }
    }

    /// The sync time that a majority of the nodes achieves without this one, if it is known.
    pub(crate) fn majority_sync_ms(&self, peers: &Peers) -> Option<u32> {
        let others = self.peers.values().filter_map(|it| it.report.sync_ms);
        let mut others: Vec<_> = others.collect();
        others.sort_unstable();
        others.get(peers.ids().count().div_ceil(2)).copied()
    }

    /// The timings of the peers.
    pub(crate) fn describe(&self) -> impl Iterator<Item = (NodeId, NodeTimings)> {
        let of_peer = |it: &PeerTimings| NodeTimings {
            round_trip_ms: it.round_trips_ms.iter().min().copied(),
            sync_ms: it.report.sync_ms,
            is_disk_slow: it.report.is_disk_slow,
        };
        self.peers.iter().map(move |(id, it)| (*id, of_peer(it)))
    }
}
