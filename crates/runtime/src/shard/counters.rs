//! A node's counters for the life of its process. Engines, logs and replicas count from zero, and
//! end with a change of leader or a move.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tanda_cluster::Member;
use tanda_model::{GroupId, Ledger, manage::monitor::BrokerReadings};
use tanda_node::{Node, ReadCounts, Store};

use crate::storage::disk::RealDisk;

/// The counters of every group that has run on this node.
#[derive(Debug, Default)]
pub(crate) struct NodeCounters(Mutex<BTreeMap<GroupId, GroupCounters>>);

/// The sums of the counters of this node's groups.
#[derive(Debug, Default)]
pub struct CounterTotals {
    /// Only the totals are meaningful, not the rates.
    pub messages: BrokerReadings,
    /// The departures, refusals and duplicates of all queues.
    pub ledger: Ledger,
    pub(crate) reads: ReadCounts,
    pub(crate) read_errors: u64,
    pub(crate) snapshot_failures: u64,
    /// Snapshots that other nodes have sent.
    pub snapshots_received: u64,
}

/// Each group has its own lock, because its thread takes it in every round.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupCounters(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    ended_engines: BrokerReadings,
    engine: Option<BrokerReadings>,
    ended_ledgers: Ledger,
    ledger: Ledger,
    background_reads: Monotonic,
    blocking_reads: Monotonic,
    read_errors: Monotonic,
    snapshot_failures: Monotonic,
    snapshots_received: Monotonic,
}

/// The total of a counter that sometimes restarts at zero.
#[derive(Debug, Default)]
pub struct Monotonic {
    /// The sum over all restarts.
    pub total: u64,
    last: u64,
}

impl NodeCounters {
    pub(super) fn of(&self, group: GroupId) -> GroupCounters {
        self.0.lock().entry(group).or_default().clone()
    }

    pub(crate) fn totals(&self) -> CounterTotals {
        let mut sum = CounterTotals::default();
        for (group, counters) in self.0.lock().iter() {
            let it = counters.0.lock();
            for readings in it.engine.iter().chain([&it.ended_engines]) {
                sum.messages.add_group(*group, readings);
            }
            sum.ledger += &it.ended_ledgers;
            sum.ledger += &it.ledger;
            sum.reads.background += it.background_reads.total;
            sum.reads.blocking += it.blocking_reads.total;
            sum.read_errors += it.read_errors.total;
            sum.snapshot_failures += it.snapshot_failures.total;
            sum.snapshots_received += it.snapshots_received.total;
        }
        sum
    }
}

impl GroupCounters {
    /// Call it in every round. Two engines always have a round without one between them.
    pub(super) fn follow(&self, group: GroupId, member: &Member<RealDisk>) {
        let (mut it, node) = (self.0.lock(), member.node());
        if let Some(node) = node {
            it.engine = Some(node.engine().status().readings());
            it.ledger.clone_from(node.engine().status().ledger_totals());
        } else if let Some(last) = it.engine.take() {
            it.ended_engines.add_group(group, &last);
            let ledger = std::mem::take(&mut it.ledger);
            it.ended_ledgers += &ledger;
        }
        let reads = member.store().map(Store::read_counts).unwrap_or_default();
        it.background_reads.follow(reads.background);
        it.blocking_reads.follow(reads.blocking);
        it.read_errors.follow(node.map_or(0, Node::read_errors));
        let failures = member.store().map_or(0, |it| it.snapshot_failures().0);
        it.snapshot_failures.follow(failures);
        it.snapshots_received
            .follow(member.view().snapshots_received);
    }
}

impl Monotonic {
    /// A lower value than the last means that the counter has restarted.
    pub fn follow(&mut self, value: u64) {
        let added = value.checked_sub(self.last).unwrap_or(value);
        (self.total, self.last) = (self.total.saturating_add(added), value);
    }
}
