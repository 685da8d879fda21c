//! Why a node cannot serve requests, and the alerts about its cluster.

use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::health::Alert;
use tanda_model::{ClusterView, NodeView, OwnState};

use super::quorum;
use crate::http::protocol::Problem;

pub(crate) const GROUP_ADVICE: &str =
    "start any missing node; `tanda cluster status --queues` lists the queues of each group";

/// Why a node cannot serve requests. Anyone may see the texts, so they name members only by ID.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) code: &'static str,
    pub(crate) cause: String,
    pub(crate) advice: &'static str,
}

impl Outage {
    pub(crate) fn of(view: &ClusterView) -> Option<Self> {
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
            advice,
        })
    }
}

impl IntoResponse for Outage {
    fn into_response(self) -> Response {
        let status = StatusCode::SERVICE_UNAVAILABLE;
        Problem::new(status, self.code, self.cause, self.advice).into_response()
    }
}

/// An alert if the node cannot serve requests, or a group or another node has failed.
pub(crate) fn alert(view: &ClusterView) -> Option<Alert> {
    let (resource, cause, advice) = match Outage::of(view) {
        Some(outage) => ("cluster", outage.cause, outage.advice),
        None if let Some(cause) = quorum::stalled_groups(view) => ("group", cause, GROUP_ADVICE),
        None if let Some(nodes) = names(
            view.nodes
                .iter()
                .filter(|it| it.is_reachable && it.is_damaged),
        ) =>
        {
            (
                "peer",
                format!("the data of {nodes} is damaged"),
                "check the disk, and start any missing node so that the rebuild can begin",
            )
        }
        None if let Some(id) = view.own_id.filter(|_| view.is_disk_stalled) => (
            "peer",
            format!("the disk of node {id} does not keep up with its writes"),
            "check the disk; the node leads only if no other can",
        ),
        None if let Some((to, relay)) = view.relays.first()
            && missing(view.nodes.iter()).is_none() =>
        {
            (
                "peer",
                format!("this node reaches node {to} only through node {relay}"),
                "repair the network between the two nodes",
            )
        }
        None => (
            "peer",
            format!("this node does not reach {}", missing(view.nodes.iter())?),
            "start a missing node, or remove one that is gone with `tanda cluster remove`",
        ),
    };
    Some(Alert {
        resource: resource.to_owned(),
        cause: sentence(&cause),
        advice: sentence(advice),
        ..Alert::default()
    })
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

fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}
