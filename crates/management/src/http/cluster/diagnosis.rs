//! Turns faulty links and unfit nodes into findings, each with its nodes, cause and advice.
//!
//! Anyone may see the texts, so they name members only by ID. Disks have alerts of their own.

#[cfg(test)]
mod tests;

use tanda_api::cluster::Fault;
use tanda_model::{ClusterView, FaultyLink, LinkFault, NodeFault, NodeId};

use super::outage::names;

/// The faults of the network, the most specific first.
const CAUSES: [Fault; 6] = [
    Fault::WrongPeer,
    Fault::Dns,
    Fault::Blocked,
    Fault::LargePackets,
    Fault::Loss,
    Fault::Flapping,
];
/// These faults also follow from a node that is down, so they explain no outage.
const SYMPTOMS: [Fault; 2] = [Fault::CannotCommit, Fault::NoPolicyLease];

/// The faults in one view.
pub(crate) struct Diagnosis<'a> {
    view: &'a ClusterView,
    faults: Vec<Evidence<'a>>,
}

/// The texts are clauses, without a capital letter or a full stop.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) cause: String,
    pub(crate) advice: String,
}

/// The links and nodes that have one fault.
struct Evidence<'a> {
    view: &'a ClusterView,
    fault: Fault,
    links: Vec<FaultyLink>,
    unfit: Vec<NodeId>,
}

impl<'a> Diagnosis<'a> {
    pub(crate) fn of(view: &'a ClusterView) -> Self {
        let all = CAUSES.into_iter().chain(SYMPTOMS);
        Self {
            view,
            faults: all.filter_map(|it| Evidence::of(view, it)).collect(),
        }
    }

    /// One finding for each fault, or for several faults whose links all share a node.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut groups: Vec<Vec<&Evidence<'_>>> = Vec::new();
        for next in &self.faults {
            let shared = select(self.view, |id| next.is_shared(id));
            let fits = |group: &[&Evidence<'_>]| {
                (shared.iter()).any(|id| group.iter().all(|it| it.is_shared(*id)))
            };
            match groups.iter_mut().find(|it| fits(it)) {
                Some(group) => group.push(next),
                None => groups.push(vec![next]),
            }
        }
        groups.iter().map(|it| self.describe(it)).collect()
    }

    /// All faults of the network as one finding, to explain an outage; `None` if there are none.
    pub(crate) fn explanation(&self) -> Option<Finding> {
        let causes: Vec<_> = self.faults.iter().filter(|it| it.is_cause()).collect();
        let mut finding = (!causes.is_empty()).then(|| self.describe(&causes))?;
        if let Some(nodes) = self.unexplained_nodes() {
            finding.advice += &format!("; also check the state of {nodes}");
        }
        Some(finding)
    }

    /// The unreachable nodes that no fault of the network involves.
    pub(crate) fn unexplained_nodes(&self) -> Option<String> {
        let is_explained = |id| (self.faults.iter()).any(|it| it.is_cause() && it.involves(id));
        names((self.view.nodes.iter()).filter(|it| !it.is_reachable && !is_explained(it.id)))
    }

    /// Whether a finding names the relay of this node's packets for `to`.
    pub(crate) fn explains_relay(&self, to: NodeId) -> bool {
        self.faults.iter().any(|it| it.has_own_link(to))
    }

    /// The faults for which an operator should examine this node.
    pub(crate) fn faults_of(&self, id: NodeId) -> Vec<Fault> {
        let own = self.faults.iter().filter(|it| it.suspects().contains(&id));
        own.map(|it| it.fault.clone()).collect()
    }

    fn describe(&self, group: &[&Evidence<'_>]) -> Finding {
        let has_cause = group.iter().any(|it| it.is_cause());
        let mut causes = Vec::new();
        let mut advice = Vec::new();
        for it in group {
            causes.push(it.cause());
            advice.extend((it.is_cause() || !has_cause).then(|| it.advice()));
        }
        for (to, relay) in &self.view.relays {
            if group.iter().any(|it| it.has_own_link(*to)) {
                causes.push(format!(
                    "this node reaches node {to} only through node {relay}"
                ));
            }
        }
        let is_unfit = |id| group.iter().any(|it| it.unfit.contains(&id));
        if let Some(nodes) = names(self.view.nodes.iter().filter(|it| is_unfit(it.id))) {
            causes.push(format!("{nodes} will lead only if no better node can"));
        }
        Finding {
            cause: causes.join("; "),
            advice: advice.join("; "),
        }
    }
}

impl<'a> Evidence<'a> {
    fn of(view: &'a ClusterView, fault: Fault) -> Option<Self> {
        let links = view.faulty_links.iter().copied();
        let links: Vec<_> = links
            .filter(|it| link_fault(it.fault) == fault)
            .filter(|it| view.node(it.from).is_some() && view.node(it.to).is_some())
            .collect();
        let unfit = select(view, |id| {
            (view.unfit.get(&id))
                .is_some_and(|it| !it.is_recovering && node_fault(it.fault) == fault)
        });
        (!links.is_empty() || !unfit.is_empty()).then_some(Self {
            view,
            fault,
            links,
            unfit,
        })
    }

    fn is_cause(&self) -> bool {
        CAUSES.contains(&self.fault)
    }

    fn involves(&self, id: NodeId) -> bool {
        self.unfit.contains(&id) || self.links.iter().any(|it| [it.from, it.to].contains(&id))
    }

    /// Whether the node is an end of every link, and no other node is unfit.
    fn is_shared(&self, id: NodeId) -> bool {
        self.unfit.iter().all(|it| *it == id)
            && self.links.iter().all(|it| [it.from, it.to].contains(&id))
    }

    fn has_own_link(&self, to: NodeId) -> bool {
        (self.links.iter()).any(|it| Some(it.from) == self.view.own_id && it.to == to)
    }

    fn senders(&self) -> Vec<NodeId> {
        select(self.view, |id| self.links.iter().any(|it| it.from == id))
    }

    fn recipients(&self) -> Vec<NodeId> {
        select(self.view, |id| self.links.iter().any(|it| it.to == id))
    }

    /// The nodes at which the fault most likely is.
    fn suspects(&self) -> Vec<NodeId> {
        let shared = select(self.view, |id| self.is_shared(id));
        if shared.len() == 1 {
            shared
        } else if matches!(self.fault, Fault::WrongPeer | Fault::Dns | Fault::Blocked) {
            self.recipients()
        } else {
            select(self.view, |id| self.involves(id))
        }
    }

    fn cause(&self) -> String {
        let [from, to, nodes] =
            [self.senders(), self.recipients(), self.suspects()].map(|it| self.name(&it));
        let route = if self.links.is_empty() || self.suspects().len() == 1 && from == to {
            format!("to and from {nodes}")
        } else if from == to {
            format!("between {from}")
        } else {
            format!("from {from} to {to}")
        };
        match &self.fault {
            Fault::WrongPeer => format!("the wrong node answers at the address of {to}"),
            Fault::Dns => format!("DNS look-ups for {to} fail on {from}"),
            Fault::Blocked => format!("the cluster port is blocked one way, {route}"),
            Fault::LargePackets => {
                format!("large packets {route} are lost, while small ones arrive")
            }
            Fault::Loss => format!("there is packet loss {route}"),
            Fault::Flapping => format!("the connection of {nodes} to the cluster is flapping"),
            Fault::CannotCommit => format!("{nodes} could not commit as a leader"),
            Fault::NoPolicyLease => format!("{nodes} got no policy lease as a leader"),
            Fault::SlowDisk | Fault::StalledDisk | Fault::Other(_) => {
                format!("{nodes}: {}", self.fault)
            }
        }
    }

    fn advice(&self) -> String {
        let [to, nodes] = [self.recipients(), self.suspects()].map(|it| self.name(&it));
        let is_missing = |it: &FaultyLink| self.view.node(it.to).is_some_and(|it| !it.is_reachable);
        match &self.fault {
            Fault::WrongPeer => format!("correct the DNS record or `cluster.advertise` of {to}"),
            Fault::Dns if self.links.iter().any(is_missing) => format!(
                "check the DNS server and its records for {to} (a container that is not running \
                 may have none)"
            ),
            Fault::Dns => format!("check the DNS server and its records for {to}"),
            Fault::Blocked => {
                format!("open the cluster port of {to} in the firewall or network policy")
            }
            Fault::LargePackets => {
                format!("check the MTU of {nodes} and of the network between the nodes")
            }
            Fault::Loss => format!("check the network of {nodes} for errors and congestion"),
            Fault::Flapping => {
                format!("check the network of {nodes}, and look for long pauses of the process")
            }
            Fault::CannotCommit
            | Fault::NoPolicyLease
            | Fault::SlowDisk
            | Fault::StalledDisk
            | Fault::Other(_) => {
                format!("check the log, the disk and the network of {nodes}")
            }
        }
    }

    fn name(&self, ids: &[NodeId]) -> String {
        names(ids.iter().filter_map(|id| self.view.node(*id))).unwrap_or_default()
    }
}

fn select(view: &ClusterView, holds: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let ids = view.nodes.iter().map(|it| it.id);
    ids.filter(|id| holds(*id)).collect()
}

pub(crate) const fn link_fault(fault: LinkFault) -> Fault {
    match fault {
        LinkFault::WrongPeer => Fault::WrongPeer,
        LinkFault::Dns => Fault::Dns,
        LinkFault::Blocked => Fault::Blocked,
        LinkFault::LargePackets => Fault::LargePackets,
        LinkFault::Loss => Fault::Loss,
    }
}

pub(crate) const fn node_fault(fault: NodeFault) -> Fault {
    match fault {
        NodeFault::StalledDisk => Fault::StalledDisk,
        NodeFault::SlowDisk => Fault::SlowDisk,
        NodeFault::LargePackets => Fault::LargePackets,
        NodeFault::Loss => Fault::Loss,
        NodeFault::Flapping => Fault::Flapping,
        NodeFault::CannotCommit => Fault::CannotCommit,
        NodeFault::NoPolicyLease => Fault::NoPolicyLease,
    }
}
