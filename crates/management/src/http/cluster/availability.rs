//! Why a node cannot serve requests, and which requests it answers nevertheless.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::Request,
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tanda_api::health::Alert;
use tanda_model::{ClusterView, NodeView, OwnState};
use tokio::time::timeout;

use super::{changes, quorum};
use crate::http::{Api, auth, login, problem::Problem};

/// How long a request waits for its node to become current; longer than an election.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(3);

const GROUP_ADVICE: &str =
    "start any missing node; `tanda cluster status --queues` lists the queues of each group";

/// Why a node cannot serve requests. Anyone may see the texts, so they name members only by ID.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::http) struct Outage {
    pub(super) code: &'static str,
    pub(in crate::http) cause: String,
    advice: &'static str,
}

impl Outage {
    pub(in crate::http) fn of(view: &ClusterView) -> Option<Self> {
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
pub(in crate::http) fn alert(view: &ClusterView) -> Option<Alert> {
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

/// Refuses requests while the node's users and keys may be outdated or it reaches no quorum. It
/// runs before authentication, so that permissions are checked against current tables.
pub(in crate::http) async fn require(state: Api, request: Request, next: Next) -> Response {
    let is_read = request.method() == Method::GET;
    let cluster = state.client.cluster();
    let Some(mut cluster) = cluster.filter(|_| !is_local(request.uri().path(), is_read)) else {
        return next.run(request).await;
    };
    let is_settled =
        |view: &Arc<ClusterView>| view.own_state != OwnState::Stale || !view.has_quorum();
    drop(timeout(CURRENT_TIMEOUT, cluster.wait_for(is_settled)).await);
    let outage = || Outage::of(&cluster.borrow());
    let is_done = changes::is_completed_removal(&cluster.borrow(), &request);
    if let Some(outage) = outage().filter(|_| !is_done) {
        return outage.into_response();
    }
    let response = next.run(request).await;
    // The quorum may have been lost meanwhile. A write keeps its error, which states its outcome.
    let has_failed = is_read && response.status() == StatusCode::SERVICE_UNAVAILABLE;
    let of_group = || {
        let problem = response.extensions().get::<Problem>();
        problem.filter(|it| it.is_unavailable())?;
        let cause = quorum::stalled_groups(&cluster.borrow())?;
        Some(Outage {
            code: "no_leader",
            cause,
            advice: GROUP_ADVICE,
        })
    };
    let outage = has_failed.then(|| outage().or_else(of_group)).flatten();
    outage.map_or(response, Outage::into_response)
}

/// Whether the node answers from what it knows itself, and with the last known credentials.
pub(super) fn is_local(path: &str, is_read: bool) -> bool {
    let is_check = path.starts_with("/api/health") && !path.ends_with("/virtual-hosts");
    let is_status = [super::PATH, auth::OPEN_PATH, "/api/tanda/node"].contains(&path)
        || path.starts_with("/metrics");
    path == login::PATH || is_read && (is_check || is_status || path.starts_with("/api/nodes"))
}

/// Each alarm of another node, with its resource.
pub(in crate::http) fn peer_alarms(view: &ClusterView) -> impl Iterator<Item = (&NodeView, &str)> {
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
            .filter(|it| it.0)
            .map(move |it| (node, it.1))
    })
}

fn missing<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    names(nodes.filter(|it| !it.is_reachable))
}

/// `node 2` or `nodes 2, 3`; `None` if there are none.
pub(in crate::http) fn names<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    let ids: Vec<_> = nodes.map(|it| it.id.to_string()).collect();
    let plural = if ids.len() == 1 { "" } else { "s" };
    (!ids.is_empty()).then(|| format!("node{plural} {}", ids.join(", ")))
}

fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}
