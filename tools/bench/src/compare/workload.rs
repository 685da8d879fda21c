//! What a workload measures, and on which brokers.

use super::broker::Broker::{self, Nats, NatsFsync, RabbitClassic, RabbitQuorum, Redis, Tanda};
use super::client::Topology;
use super::method::Method;
use super::servers::Deployment;
use super::trial::Scenario;

/// A table of the page.
#[derive(Debug)]
pub(super) struct Section {
    /// The first part of its workloads' names.
    pub(super) name: &'static str,
    pub(super) workloads: &'static [Workload],
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    /// One title for each value of a measurement.
    pub(super) rows: &'static [&'static str],
    pub(super) method: Method,
    pub(super) brokers: &'static [Broker],
    pub(super) deployment: Deployment,
}

/// What the values of a row are.
#[derive(Clone, Copy, Debug)]
pub(super) enum Quantity {
    /// More is better.
    Rate,
    /// A time or a size, where less is better.
    Cost,
    /// A percentage or a reference value, where neither is better.
    Share,
}

impl Workload {
    pub(super) const fn new(
        name: &'static str,
        rows: &'static [&'static str],
        method: Method,
    ) -> Self {
        let brokers: &[Broker] = match method {
            Method::Queues(_, Scenario::WorkerTime(it)) if it.policy.is_some() => &[Tanda],
            Method::Queues(_, Scenario::WorkerTime(_)) => &[Tanda, RabbitQuorum],
            Method::Queues(Topology::Transient, _) => &[Tanda, RabbitClassic, Nats],
            Method::Queues(Topology::Topic(_), Scenario::Confirm { .. }) => {
                &[Tanda, RabbitQuorum, Nats]
            }
            Method::Queues(_, Scenario::Confirm { connections: 1, .. }) => {
                &[Tanda, RabbitQuorum, RabbitClassic, Nats, NatsFsync, Redis]
            }
            Method::Queues(..) => &[Tanda, RabbitQuorum, Nats, Redis],
            Method::ExclusiveQueues => &[Tanda, RabbitClassic],
            Method::Keys { .. } => &[Tanda, Redis],
            Method::PerfTest(_) => &[Tanda, RabbitQuorum],
        };
        Self {
            name,
            rows,
            method,
            brokers,
            deployment: Deployment::Single,
        }
    }

    pub(super) const fn with_tls(self) -> Self {
        Self {
            deployment: Deployment::Tls,
            ..self
        }
    }

    pub(super) const fn clustered(self) -> Self {
        Self {
            deployment: Deployment::Cluster,
            brokers: &[Tanda, RabbitQuorum, Nats],
            ..self
        }
    }

    pub(super) const fn clustered_with_tls(self) -> Self {
        Self {
            deployment: Deployment::TlsCluster,
            ..self.clustered()
        }
    }

    pub(super) const fn in_cloud(self) -> Self {
        Self {
            deployment: Deployment::Cloud,
            brokers: &[Tanda, RabbitQuorum],
            ..self
        }
    }

    pub(super) const fn quantity(&self, row: usize) -> Quantity {
        use Scenario::{Backlog, Deletion, Exchange, Failover, Large, Latency, Saas, Tenants};
        let Method::Queues(_, scenario) = self.method else {
            return Quantity::Rate;
        };
        match (scenario, row) {
            (Latency | Deletion | Tenants | Backlog | Failover, _) | (Saas(_), 2..) => {
                Quantity::Cost
            }
            (Scenario::WorkerTime(_), 0) | (Large, 1..) | (Exchange { .. }, 2) => Quantity::Share,
            _ => Quantity::Rate,
        }
    }
}

impl Section {
    /// Its workloads with their full names.
    pub(super) fn named(&self) -> impl Iterator<Item = (String, &'static Workload)> {
        self.workloads
            .iter()
            .map(|it| (format!("{}/{}", self.name, it.name), it))
    }
}
