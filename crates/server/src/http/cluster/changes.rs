//! Drains and removes nodes, moves the leadership, and finalizes an upgrade.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use tanda_engine::{ClusterChange, ClusterChangeError, NodeId, admin_call::ChangeCluster};

use super::PATH;
use crate::http::{ApiState, auth::AuthContext, body::bad, problem::Problem, routes::Routes};

type Api = State<Arc<ApiState>>;
type Done = Result<StatusCode, Problem>;

pub(super) fn routes(routes: &mut Routes) {
    let node = format!("{PATH}/nodes/{{id}}");
    routes.delete(&node, "Remove a node for good", remove);
    let path = format!("{node}/drain");
    routes.put(&path, "Keep the leadership off a node", drain);
    routes.delete(&path, "Cancel a drain", cancel_drain);
    let path = format!("{PATH}/leader/{{id}}");
    routes.put(
        &path,
        "Move the meta group's leadership to a node",
        move_leader,
    );
    let path = format!("{PATH}/version");
    routes.put(&path, "Finalize an upgrade", finalize);
}

async fn remove(state: Api, auth: AuthContext, Path(id): Path<String>) -> Done {
    change(&state, &auth, "RemoveNode", &id, ClusterChange::Remove).await
}

async fn drain(state: Api, auth: AuthContext, Path(id): Path<String>) -> Done {
    change(&state, &auth, "DrainNode", &id, ClusterChange::Drain).await
}

async fn cancel_drain(state: Api, auth: AuthContext, Path(id): Path<String>) -> Done {
    change(
        &state,
        &auth,
        "CancelDrain",
        &id,
        ClusterChange::CancelDrain,
    )
    .await
}

async fn move_leader(state: Api, auth: AuthContext, Path(id): Path<String>) -> Done {
    change(&state, &auth, "MoveLeader", &id, ClusterChange::MoveLeader).await
}

async fn change(
    state: &ApiState,
    auth: &AuthContext,
    action: &str,
    id: &str,
    change: fn(NodeId) -> ClusterChange,
) -> Done {
    auth.require_superadmin(action)?;
    submit(state, change(node_id(id)?), id).await?;
    auth.audit_success(action, id);
    Ok(StatusCode::NO_CONTENT)
}

async fn finalize(State(state): Api, auth: AuthContext) -> Done {
    auth.require_superadmin("FinalizeUpgrade")?;
    submit(&state, ClusterChange::Finalize, "").await?;
    auth.audit_success("FinalizeUpgrade", "");
    Ok(StatusCode::NO_CONTENT)
}

/// `id` is the node that the change names, if any.
async fn submit(state: &ApiState, change: ClusterChange, id: &str) -> Result<(), Problem> {
    let result = state.admin.ask(ChangeCluster { change }).await?;
    result.map_err(|error| problem(state, error, id))
}

pub(super) fn node_id(id: &str) -> Result<NodeId, Problem> {
    id.parse()
        .map(NodeId)
        .map_err(|_not_a_number| bad(format!("{id:?} is not a node's ID, such as 2")))
}

pub(super) fn problem(state: &ApiState, error: ClusterChangeError, id: &str) -> Problem {
    let (status, code, message) = match error {
        ClusterChangeError::NodeNotFound => {
            let message = match super::view(state) {
                Some(_) => format!("the cluster has no node {id}"),
                None => "this broker is a single node, not a cluster".to_owned(),
            };
            (StatusCode::NOT_FOUND, "node_not_found", message)
        }
        ClusterChangeError::Refused(text) if text == tanda_cluster::RETIRING => {
            (StatusCode::CONFLICT, "retiring", text)
        }
        ClusterChangeError::Refused(text) => (StatusCode::CONFLICT, "change_refused", text),
    };
    let hint = "`tanda cluster status` lists the nodes";
    Problem::new(status, code, message, hint)
}
