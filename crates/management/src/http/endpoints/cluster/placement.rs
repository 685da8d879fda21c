//! Shows the group of each queue, and moves a queue to another leader.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{extract::Path, http::StatusCode};
use tanda_api::cluster::{MoveProgress, PlacedQueue, Placement};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ClusterChangeError, GroupReply, GroupRequest, NodeId,
    QueueKey, VhostId, VhostInfo, admin::admin_call::InspectQueue, cluster::copy,
    manage::work::SampleLargeQueues,
};
use tokio::time::{sleep, timeout};

use super::changes;
use crate::http::auth::AuthContext;
use crate::http::cluster::{self, quorum};
use crate::http::principal::sees_all_queues;
use crate::http::protocol::{Answer, EmptyAnswer, Json, Problem, paths::CLUSTER};
use crate::http::queries::scan::QueueScan;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::{collections::CollectTree, listing};

/// The list matters most when a data group does not answer.
const SIZES_TIMEOUT: Duration = Duration::from_secs(1);
const MOVE_POLL: Duration = Duration::from_millis(200);
/// The number of polls after which the outcome of a move stays unknown.
const MOVE_POLLS_MAX: usize = 1_500;

pub(super) fn routes(routes: &mut Routes) {
    let path = format!("{CLUSTER}/queues");
    routes.get(&path, "Show the group of each queue", show);
    let path = format!("{path}/{{vhost}}/{{name}}/leader/{{id}}");
    routes.put(&path, "Move a queue to a node", move_queue);
}

/// The meta group has the list, so it includes the queues that have no leader.
async fn show(state: Api, auth: AuthContext) -> Answer<Placement> {
    auth.require_monitoring("GetClusterStatus")?;
    let GroupReply::QueuesByGroup(scan) = state.client.ask(GroupRequest::QueuesByGroup).await?
    else {
        return Err(Problem::stopped());
    };
    let copies = copies(&state).await?;
    let large = timeout(SIZES_TIMEOUT, large_queues(&state)).await;
    let large = large.ok().flatten().unwrap_or_default();
    let (mut queues, principal) = (Vec::new(), &auth.principal);
    let vhosts = listing::vhosts(&state.client).await?;
    let mut homes = listing::homes_by_vhost(&state.client, &vhosts).await?;
    for vhost in vhosts {
        for (name, group) in homes.remove(&vhost.id).unwrap_or_default() {
            if sees_all_queues(principal) || principal.has_any_permission(&vhost.name, &name) {
                let moving = scan
                    .moves
                    .iter()
                    .find(|it| *it.vhost == vhost.name && it.queue == name);
                let copy = copies
                    .iter()
                    .find(|it| *it.vhost == vhost.name && it.queue == name);
                queues.push(PlacedQueue {
                    vhost: vhost.name.clone(),
                    name: name.to_string(),
                    group: group.0,
                    too_large_to_move: large.contains(&(vhost.id, Arc::clone(&name))),
                    moving_to: moving.map(|it| it.to.0),
                    move_progress: moving.and(copy).map(|it| MoveProgress {
                        messages: it.progress.messages,
                        messages_copied: it.progress.copied,
                        paused: it.is_paused,
                    }),
                });
            }
        }
    }
    Ok(Json(Placement { queues }))
}

async fn large_queues(state: &ApiState) -> Option<BTreeSet<(VhostId, Arc<str>)>> {
    cluster::view(state)?;
    let mut scan = QueueScan::begin(&state.client).await;
    let found = scan.list(|from| SampleLargeQueues { from });
    Some(found.await.ok()?.into_iter().collect_tree())
}

async fn copies(state: &ApiState) -> Result<Vec<copy::MoveProgress>, Problem> {
    let GroupReply::MoveProgress(all) = state.client.ask(GroupRequest::MoveProgress).await? else {
        return Err(Problem::stopped());
    };
    Ok(all)
}

async fn move_queue(
    state: Api,
    auth: AuthContext,
    Path((vhost_name, name, id)): Path<(String, String, String)>,
) -> EmptyAnswer {
    auth.require_superadmin("MoveQueueLeader")?;
    let to = changes::node_id(&id)?;
    let vhosts = listing::vhosts(&state.client).await?;
    let vhost = vhosts.iter().find(|it| it.name == vhost_name);
    let info = vhost.ok_or_else(|| Problem::queue_not_found(&name))?;
    let vhost = info.id;
    let found = state
        .client
        .ask(InspectQueue {
            vhost,
            name: name.clone(),
        })
        .await?;
    found.map_err(|_not_found| Problem::queue_not_found(&name))?;
    let result = match cluster::view(&state) {
        Some(_) => {
            let request = GroupRequest::Move {
                vhost,
                name: name.clone(),
                to,
            };
            match state.client.ask_without_timeout(MoveQueue(request)).await {
                Ok(Ok(())) => Ok(()),
                // A new meta leader refuses the repeated request while it completes the move.
                _ if leader_after_move(&state, info, &name).await == Some(to) => Ok(()),
                failure => failure?,
            }
        }
        None => Err(ClusterChangeError::NodeNotFound),
    };
    result.map_err(|error| changes::problem(&state, error, &id))?;
    auth.audit_success("MoveQueueLeader", &name);
    Ok(StatusCode::NO_CONTENT)
}

/// Waits until a queue is not moving, and returns the node that leads it.
async fn leader_after_move(state: &ApiState, vhost: &VhostInfo, name: &str) -> Option<NodeId> {
    for _ in 0..MOVE_POLLS_MAX {
        let GroupReply::QueuesByGroup(scan) =
            state.client.ask(GroupRequest::QueuesByGroup).await.ok()?
        else {
            return None;
        };
        if !scan
            .moves
            .iter()
            .any(|it| *it.vhost == vhost.name && *it.queue == *name)
        {
            break;
        }
        sleep(MOVE_POLL).await;
    }
    let request = GroupRequest::Locate(vec![(QueueKey::Name(vhost.id, name.into()), None)]);
    let GroupReply::Located(mut located) = state.client.ask(request).await.ok()? else {
        return None;
    };
    let group = located.places.pop()??.group;
    quorum::settled_view(&state.client).await?.leader_of(group)
}

struct MoveQueue(GroupRequest);

impl AdminCall for MoveQueue {
    type Reply = Result<(), ClusterChangeError>;

    fn into_request(self) -> AdminRequest {
        self.0.into()
    }

    fn from_reply(reply: AdminReply) -> Option<Self::Reply> {
        let AdminReply::ClusterChanged(result) = reply else {
            return None;
        };
        Some(result)
    }
}
