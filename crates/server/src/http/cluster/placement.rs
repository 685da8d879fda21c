//! Shows the group of each queue, and moves a queue to another leader.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use tanda_api::cluster::{PlacedQueue, Placement};
use tanda_engine::{
    AdminCall, AdminReply, AdminRequest, ClusterChangeError, GroupReply, GroupRequest,
    admin_call::InspectQueue,
};

use super::{PATH, changes};
use crate::{
    http::{
        ApiState, auth::AuthContext, body::Json, census::sees_all_queues, problem::Problem,
        routes::Routes,
    },
    listing,
};

type Api = State<Arc<ApiState>>;

pub(super) fn routes(routes: &mut Routes) {
    let path = format!("{PATH}/queues");
    routes.get(&path, "Show the group of each queue", show);
    let path = format!("{path}/{{vhost}}/{{name}}/leader/{{id}}");
    routes.put(&path, "Move a queue to a node", move_queue);
}

/// Only the meta group answers, so the list includes the queues that have no leader.
async fn show(State(state): Api, auth: AuthContext) -> Result<Json<Placement>, Problem> {
    auth.require_monitoring("GetClusterStatus")?;
    let GroupReply::Census(census) = state.admin.ask(GroupRequest::Census).await? else {
        return Err(Problem::stopped());
    };
    let (mut queues, principal) = (Vec::new(), &auth.principal);
    for vhost in listing::vhosts(&state.admin).await? {
        let GroupReply::Homes(homes) = state.admin.ask(GroupRequest::ListHomes(vhost.id)).await?
        else {
            return Err(Problem::stopped());
        };
        for (name, group) in homes {
            if sees_all_queues(principal) || principal.has_any_permission(&vhost.name, &name) {
                let moving = census
                    .moves
                    .iter()
                    .find(|it| *it.vhost == vhost.name && it.queue == name);
                queues.push(PlacedQueue {
                    vhost: vhost.name.clone(),
                    name: name.to_string(),
                    group: group.0,
                    moving_to: moving.map(|it| it.to.0),
                });
            }
        }
    }
    Ok(Json(Placement { queues }))
}

async fn move_queue(
    State(state): Api,
    auth: AuthContext,
    Path((vhost_name, name, id)): Path<(String, String, String)>,
) -> Result<StatusCode, Problem> {
    auth.require_superadmin("MoveQueueLeader")?;
    let to = changes::node_id(&id)?;
    let vhosts = listing::vhosts(&state.admin).await?;
    let vhost = vhosts.iter().find(|it| it.name == vhost_name);
    let vhost = vhost.ok_or_else(|| Problem::queue_not_found(&name))?.id;
    let found = state
        .admin
        .ask(InspectQueue {
            vhost,
            name: name.clone(),
        })
        .await?;
    found.map_err(|_not_found| Problem::queue_not_found(&name))?;
    let result = match super::view(&state) {
        Some(_) => {
            state
                .admin
                .ask(MoveQueue(GroupRequest::Move {
                    vhost,
                    name: name.clone(),
                    to,
                }))
                .await?
        }
        None => Err(ClusterChangeError::NodeNotFound),
    };
    result.map_err(|error| changes::problem(&state, error, &id))?;
    auth.audit_success("MoveQueueLeader", &name);
    Ok(StatusCode::NO_CONTENT)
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
