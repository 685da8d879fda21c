//! Why a node cannot serve requests, and the alerts about its cluster.

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::health::Alert;
use tanda_model::{ClusterView, NodeView, OwnState};

use super::{diagnosis::Diagnosis, quorum, zones};
use crate::http::protocol::Problem;

const GROUP_ADVICE: &str =
    "start any missing node; `tanda cluster status --queues` lists the queues of each group";
const LOG_ADVICE: &str =
    "read the nodes' logs; `tanda cluster status --queues` lists the queues of each group";

/// Why a node cannot serve requests. Anyone may see the texts, so they name members only by ID.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) code: &'static str,
    pub(crate) cause: String,
    pub(crate) advice: String,
}

impl Outage {
    /// This node's outage, with the faults of the network that may have caused it.
    pub(crate) fn of(view: &ClusterView) -> Option<Self> {
        let outage = Self::unexplained(view)?;
        let is_local = view.is_disk_stalled || matches!(view.own_state, OwnState::Stopped(_));
        Some(if is_local {
            outage
        } else {
            outage.explain(view)
        })
    }

    /// Like [`Self::of`], for the groups that stand still.
    pub(crate) fn of_groups(view: &ClusterView) -> Option<Self> {
        let advice = if view.nodes.iter().all(|it| it.is_reachable) {
            LOG_ADVICE
        } else {
            GROUP_ADVICE
        };
        let outage = Self {
            code: "no_leader",
            cause: quorum::stalled_groups(view)?,
            advice: advice.to_owned(),
        };
        Some(outage.explain(view))
    }

    fn explain(mut self, view: &ClusterView) -> Self {
        if let Some(finding) = Diagnosis::of(view).explanation() {
            self.cause = format!("{}; {}", self.cause, finding.cause);
            self.advice = finding.advice;
        }
        self
    }

    /// This node's outage, for an answer that lists the faults separately.
    pub(crate) fn unexplained(view: &ClusterView) -> Option<Self> {
        let elsewhere = "use another node; `tanda cluster status` lists them";
        let (code, cause, advice) = match &view.own_state {
            OwnState::Current if view.leader.is_some() || view.has_quorum() => return None,
            OwnState::Joining(text) => {
                let cause = format!("this node has not joined a cluster yet: {text}");
                ("starting", cause, "this node's log has the details")
            }
            OwnState::Stopped(text) => {
                let cause = format!("this node has left the cluster: {text}");
                ("stopped", cause, elsewhere)
            }
            OwnState::CatchingUp => {
                let cause = "this node has no complete copy of the cluster's state yet";
                ("catching_up", cause.to_owned(), elsewhere)
            }
            OwnState::Stale if view.is_disk_stalled => {
                let cause = "this node's disk has stalled, so its state is not current";
                (
                    "catching_up",
                    cause.to_owned(),
                    "use another node, and check this node's disk",
                )
            }
            OwnState::Stale if view.has_quorum() => {
                let cause = "no leader has confirmed that this node's state is current";
                ("no_leader", cause.to_owned(), elsewhere)
            }
            OwnState::Stale | OwnState::Current => {
                let (voters, missing) = (view.voters().count(), missing(view.voters()));
                let cause = format!(
                    "the quorum is lost: this node needs {} of the {voters} voters, and does not \
                     reach {}",
                    voters / 2 + 1,
                    missing.unwrap_or_default(),
                );
                let advice = "start the missing nodes or repair the network; `tanda cluster \
                              status` shows their addresses";
                ("no_quorum", cause, advice)
            }
        };
        Some(Self {
            code,
            cause,
            advice: advice.to_owned(),
        })
    }
}

impl IntoResponse for Outage {
    fn into_response(self) -> Response {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Problem::new(status, self.code, self.cause, self.advice).into_response()
    }
}

/// One alert for an outage of this node or of a group, or else the alerts about nodes and links.
pub(crate) fn alerts(view: &ClusterView) -> Vec<Alert> {
    if let Some(it) = Outage::of(view) {
        return vec![alert("cluster", &it.cause, &it.advice)];
    }
    if let Some(it) = Outage::of_groups(view) {
        return vec![alert("group", &it.cause, &it.advice)];
    }
    let diagnosis = Diagnosis::of(view);
    let findings = diagnosis.findings().into_iter().chain(zones::finding(view));
    let findings = findings.map(|it| alert("peer", &it.cause, &it.advice));
    findings.chain(peer_alert(view, &diagnosis)).collect()
}

/// The worst problem of a node that `diagnosis` does not explain.
fn peer_alert(view: &ClusterView, diagnosis: &Diagnosis<'_>) -> Option<Alert> {
    let damaged = (view.nodes.iter()).filter(|it| it.is_reachable && it.is_damaged);
    let (cause, advice) = if let Some(nodes) = names(damaged) {
        (
            format!("the data of {nodes} is damaged"),
            "check the disk, and start any missing node so that the rebuild can begin",
        )
    } else if let Some(id) = view.own_id.filter(|_| view.is_disk_stalled) {
        (
            format!("the disk of node {id} does not keep up with its writes"),
            "check the disk; the node leads only if no other can",
        )
    } else if let Some(nodes) = diagnosis.unexplained_nodes() {
        (
            format!("this node does not reach {nodes}"),
            "start a missing node, or remove one that is gone with `tanda cluster remove`",
        )
    } else {
        let (to, relay) = (view.relays.iter()).find(|it| !diagnosis.explains_relay(it.0))?;
        (
            format!("this node reaches node {to} only through node {relay}"),
            "repair the network between the two nodes",
        )
    };
    Some(alert("peer", &cause, advice))
}

fn alert(resource: &str, cause: &str, advice: &str) -> Alert {
    Alert {
        resource: resource.to_owned(),
        cause: sentence(cause),
        advice: sentence(advice),
        ..Alert::default()
    }
}

/// An alert for each node whose disk is slow.
pub(crate) fn slow_disks(view: &ClusterView) -> impl Iterator<Item = Alert> {
    view.slow_disks().map(|node| Alert {
        resource: "peer".to_owned(),
        cause: format!(
            "The disk of node {} counts as slow; a sync now takes {} ms.",
            node.id,
            view.timings_of(node.id).sync_ms.unwrap_or(0)
        ),
        advice: "Check the disk; the node hands over its groups until its syncs have been fast \
                 for at least 30 seconds."
            .to_owned(),
        ..Alert::default()
    })
}

/// Each alarm of another node, with its resource.
pub(crate) fn peer_alarms(view: &ClusterView) -> impl Iterator<Item = (&NodeView, &str)> {
    let others = view
        .nodes
        .iter()
        .filter(|it| Some(it.id) != view.own_id && it.is_reachable);
    others.flat_map(|node| {
        let all = [
            (node.is_memory_short, "memory"),
            (node.is_disk_short, "disk"),
        ];
        all.into_iter()
            .filter_map(move |(is_short, resource)| is_short.then_some((node, resource)))
    })
}

fn missing<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    names(nodes.filter(|it| !it.is_reachable))
}

/// `node 2` or `nodes 2, 3`; `None` if there are none.
pub(crate) fn names<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    let ids: Vec<_> = nodes.map(|it| it.id.to_string()).collect();
    let plural = if ids.len() == 1 { "" } else { "s" };
    (!ids.is_empty()).then(|| format!("node{plural} {}", ids.join(", ")))
}

pub(crate) fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}
