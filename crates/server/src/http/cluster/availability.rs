//! Why a node cannot serve requests, and which requests it answers nevertheless.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tanda_api::health::Alert;
use tanda_engine::{ClusterView, GroupView, Membership, NodeId, NodeView, OwnState};
use tokio::time::timeout;

use crate::http::{ApiState, auth, login, problem::Problem};

/// How long a request waits for its node to become current; longer than an election.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(3);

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

/// An alert if the node cannot serve requests, or serves them with a missing or damaged node.
pub(in crate::http) fn alert(view: &ClusterView) -> Option<Alert> {
    let (resource, cause, advice) = match Outage::of(view) {
        Some(outage) => ("cluster", outage.cause, outage.advice),
        None if let Some(group) = view.groups.iter().find(|it| has_lost_quorum(view, it)) => (
            "group",
            format!(
                "group {} has lost its quorum, so its queues stand still; \
                 this node does not reach {}",
                group.id,
                missing(view.nodes.iter()).unwrap_or_default()
            ),
            "start the missing nodes; `tanda cluster status --queues` lists the group's queues",
        ),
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

fn has_lost_quorum(view: &ClusterView, group: &GroupView) -> bool {
    group.leader.is_none() && !has_majority(view, group, None)
}

/// Whether this node reaches a majority of a group's voters, not counting `without`.
fn has_majority(view: &ClusterView, group: &GroupView, without: Option<NodeId>) -> bool {
    let voters = group
        .replicas
        .iter()
        .filter(|it| it.membership == Membership::Voter);
    let mut voters: Vec<_> = voters.map(|it| it.node).collect();
    // No leader has reported since this node started.
    if voters.is_empty() {
        voters.clone_from(&group.planned);
    }
    let is_reached =
        |id: &&NodeId| Some(**id) != without && view.node(**id).is_some_and(|it| it.is_reachable);
    // A replica that is still recovering cannot stand in for this node's.
    let is_down = |id: &NodeId| group.replicas.iter().any(|it| it.node == *id && !it.is_up);
    let counts = |id: &&NodeId| is_reached(id) && !(without.is_some() && is_down(id));
    2 * voters.iter().filter(counts).count() > voters.len()
}

/// Whether any group would lose its quorum without this node.
pub(in crate::http) fn is_quorum_critical(view: &ClusterView) -> bool {
    let is_other = |node: &&NodeView| Some(node.id) != view.own_id;
    let voters = view.voters().count();
    let others = view.voters().filter(is_other);
    let is_voter = view.voters().any(|node| !is_other(&node));
    let is_needed =
        |it: &GroupView| has_majority(view, it, None) && !has_majority(view, it, view.own_id);
    is_voter && 2 * others.filter(|node| node.is_reachable).count() <= voters
        || view.groups.iter().any(is_needed)
}

/// Refuses requests while the node's users and keys may be outdated or it reaches no quorum. It
/// runs before authentication, so that permissions are checked against current tables.
pub(in crate::http) async fn require(
    State(state): State<Arc<ApiState>>,
    request: Request,
    next: Next,
) -> Response {
    let is_read = request.method() == Method::GET;
    let cluster = state.shard.cluster();
    let Some(mut cluster) = cluster.filter(|_| !is_local(request.uri().path(), is_read)) else {
        return next.run(request).await;
    };
    let is_settled =
        |view: &Arc<ClusterView>| view.own_state != OwnState::Stale || !view.has_quorum();
    drop(timeout(CURRENT_TIMEOUT, cluster.wait_for(is_settled)).await);
    let outage = || Outage::of(&cluster.borrow());
    if let Some(outage) = outage() {
        return outage.into_response();
    }
    let response = next.run(request).await;
    // The quorum may have been lost meanwhile. A write keeps its error, which states its outcome.
    let has_failed = is_read && response.status() == StatusCode::SERVICE_UNAVAILABLE;
    let outage = has_failed.then(outage).flatten();
    outage.map_or(response, Outage::into_response)
}

/// Whether the node answers from what it knows itself, and with the last known credentials.
pub(super) fn is_local(path: &str, is_read: bool) -> bool {
    let is_check = path.starts_with("/api/health") && !path.ends_with("/virtual-hosts");
    let is_status = [super::PATH, auth::OPEN_PATH, "/api/tanda/node", "/metrics"].contains(&path);
    path == login::PATH || is_read && (is_check || is_status || path.starts_with("/api/nodes"))
}

/// The other nodes that are short of disk space, as in [`names`].
pub(in crate::http) fn short_of_disk(view: &ClusterView) -> Option<String> {
    let others = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
    names(others.filter(|it| it.is_reachable && it.is_disk_short))
}

fn missing<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    names(nodes.filter(|it| !it.is_reachable))
}

/// `node 2` or `nodes 2, 3`; `None` if there are none.
fn names<'a>(nodes: impl Iterator<Item = &'a NodeView>) -> Option<String> {
    let ids: Vec<_> = nodes.map(|it| it.id.to_string()).collect();
    let plural = if ids.len() == 1 { "" } else { "s" };
    (!ids.is_empty()).then(|| format!("node{plural} {}", ids.join(", ")))
}

fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}
