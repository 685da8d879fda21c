//! The counts of a run.

use crate::cluster::ClusterCounts;
use crate::coverage::Coverage;
use crate::history::Counts;
use crate::history::amaquet::AmaquetCounts;
use crate::history::amqp::AmqpCounts;

/// The result of a successful run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// SHA-256 of every event in order, in hexadecimal: the same for the same seed.
    pub digest: String,
    /// The number of events.
    pub events: u64,
    /// Times the broker was started.
    pub starts: u64,
    /// Backups that were taken, restored and drained.
    pub backups: u64,
    /// Pages written: of lanes, and mixed ones of ready, delayed and ordered messages.
    pub pages: [u64; 4],
    /// Times that a memory restriction blocked a connection.
    pub blocks: u64,
    /// Counters of the Fila clients.
    pub counts: Counts,
    /// Counters of the AMQP and FireMQ clients.
    pub amqp: AmqpCounts,
    /// Counters of the Amaquet clients.
    pub amaquet: AmaquetCounts,
    /// Counters of the cluster, if the run had one.
    pub cluster: ClusterCounts,
    /// The performed and the skipped checks.
    pub coverage: Coverage,
}

impl Report {
    /// The counters that show whether a set of runs has exercised a cluster, with their names.
    #[must_use]
    pub const fn cluster_totals(&self) -> [(&'static str, u64); 25] {
        let cluster = &self.cluster;
        [
            ("Fila messages confirmed", self.counts.confirmed),
            ("Fila messages acknowledged", self.counts.acked),
            (
                "Fila sends with an unknown outcome",
                self.counts.unknown_sends,
            ),
            (
                "Fila deliveries after a postponement",
                self.counts.repeated_attempts,
            ),
            ("AMQP and FireMQ messages confirmed", self.amqp.confirmed),
            ("AMQP and FireMQ messages acknowledged", self.amqp.acked),
            ("FireMQ messages confirmed", self.amqp.confirmed_by_fire),
            ("Amaquet commands answered", self.amaquet.answered),
            ("backups", self.backups),
            ("leader changes during faults", cluster.leader_changes),
            ("snapshot transfers", cluster.snapshots),
            ("interrupted transfers", cluster.interrupted_transfers),
            ("steps with a slow disk", cluster.slow_disk_steps),
            ("wiped disks", cluster.wipes),
            ("removals", cluster.removals),
            ("rebuilds after damage", cluster.rebuilds),
            ("changes of the number of voters", cluster.resizes),
            ("conversions", cluster.conversions),
            ("redirects", cluster.redirects),
            ("expired connections", cluster.expired_connections),
            ("comparisons of replicas", cluster.comparisons),
            ("moves of queues", cluster.moves),
            ("removals during copies", cluster.copied_removals),
            ("discarded replicas", cluster.discards),
            ("relayed packets", cluster.relayed_packets),
        ]
    }
}
