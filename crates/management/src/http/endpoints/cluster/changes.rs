//! Drains and removes nodes, moves the leadership, and finalizes an upgrade.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Path, Request},
    http::{Method, StatusCode},
};
use tanda_model::{
    ClusterChange, ClusterChangeError, ClusterView, NodeId, admin::admin_call::ChangeCluster,
};
use tanda_runtime::client::ClientError;
use tokio::time::timeout;

use crate::http::auth::AuthContext;
use crate::http::cluster;
use crate::http::protocol::{EmptyAnswer, Problem, bad, paths::CLUSTER};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

/// How long a response waits for this node's view to show the change.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);
const REPETITIONS_MAX: usize = 5;

pub(super) fn routes(routes: &mut Routes) {
    let node = format!("{CLUSTER}/nodes/{{id}}");
    routes.delete(&node, "Remove a node for good", remove);
    let path = format!("{node}/drain");
    routes.put(&path, "Keep the leadership off a node", drain);
    routes.delete(&path, "Cancel a drain", cancel_drain);
    let path = format!("{CLUSTER}/leader/{{id}}");
    routes.put(
        &path,
        "Move the meta group's leadership to a node",
        move_leader,
    );
    let path = format!("{CLUSTER}/version");
    routes.put(&path, "Finalize an upgrade", finalize);
}

async fn remove(state: Api, auth: AuthContext, Path(id): Path<String>) -> EmptyAnswer {
    change(&state, &auth, "RemoveNode", &id, ClusterChange::Remove).await
}

async fn drain(state: Api, auth: AuthContext, Path(id): Path<String>) -> EmptyAnswer {
    change(&state, &auth, "DrainNode", &id, ClusterChange::Drain).await
}

async fn cancel_drain(state: Api, auth: AuthContext, Path(id): Path<String>) -> EmptyAnswer {
    change(
        &state,
        &auth,
        "CancelDrain",
        &id,
        ClusterChange::CancelDrain,
    )
    .await
}

async fn move_leader(state: Api, auth: AuthContext, Path(id): Path<String>) -> EmptyAnswer {
    change(&state, &auth, "MoveLeader", &id, ClusterChange::MoveLeader).await
}

async fn change(
    state: &ApiState,
    auth: &AuthContext,
    action: &str,
    id: &str,
    change: fn(NodeId) -> ClusterChange,
) -> EmptyAnswer {
    auth.require_superadmin(action)?;
    submit(state, change(node_id(id)?), id).await?;
    auth.audit_success(action, id);
    Ok(StatusCode::NO_CONTENT)
}

async fn finalize(state: Api, auth: AuthContext) -> EmptyAnswer {
    auth.require_superadmin("FinalizeUpgrade")?;
    submit(&state, ClusterChange::Finalize, "").await?;
    auth.audit_success("FinalizeUpgrade", "");
    Ok(StatusCode::NO_CONTENT)
}

/// `id` is the node that the change names, if any.
async fn submit(state: &ApiState, change: ClusterChange, id: &str) -> Result<(), Problem> {
    let asked = ask(state, change);
    let Some(mut views) = state.client.cluster() else {
        return asked.await?.map_err(|error| problem(state, error, id));
    };
    // The leader does not answer a node that it has removed.
    let has_left = async {
        let has_left = |it: &Arc<ClusterView>| {
            it.is_removed && it.own_id.map(ClusterChange::Remove) == Some(change)
        };
        views.wait_for(has_left).await.is_ok()
    };
    let result = tokio::select! {
        biased;
        true = has_left => return Ok(()),
        result = asked => result?,
    };
    result.map_err(|error| problem(state, error, id))?;
    // The operator's next command reads this node's view.
    drop(timeout(VIEW_TIMEOUT, views.wait_for(|it| shows(it, change))).await);
    Ok(())
}

/// Repeats a request that has failed although the change is logged. The leader waits only a few
/// seconds, and the handovers of a drain may take longer.
async fn ask(
    state: &ApiState,
    change: ClusterChange,
) -> Result<Result<(), ClusterChangeError>, ClientError> {
    for _ in 0..REPETITIONS_MAX {
        let result = state.client.ask(ChangeCluster { change }).await;
        let is_logged =
            cluster::view(state).is_some_and(|it| it.has_quorum() && shows(&it, change));
        if matches!(result, Ok(Ok(()) | Err(ClusterChangeError::NodeNotFound))) || !is_logged {
            return result;
        }
    }
    state.client.ask(ChangeCluster { change }).await
}

fn shows(view: &ClusterView, change: ClusterChange) -> bool {
    let is_draining = |id| view.node(id).is_some_and(|it| it.is_draining);
    match change {
        ClusterChange::Drain(id) => is_draining(id),
        ClusterChange::CancelDrain(id) => !is_draining(id),
        ClusterChange::MoveLeader(id) => view.leader == Some(id),
        ClusterChange::MoveGroup(group, id) => view.leader_of(group) == Some(id),
        ClusterChange::Remove(id) => view.node(id).is_none(),
        ClusterChange::Finalize => view.nodes.iter().all(|it| it.info.version <= view.version),
    }
}

/// Whether a request asks a removed node for its own removal. A client repeats that request while
/// the replicas move, and the removal may happen between two attempts.
pub(crate) fn is_completed_removal(view: &ClusterView, request: &Request) -> bool {
    let is_named = |id| request.uri().path() == format!("{CLUSTER}/nodes/{id}");
    view.is_removed && request.method() == Method::DELETE && view.own_id.is_some_and(is_named)
}

pub(super) fn node_id(id: &str) -> Result<NodeId, Problem> {
    id.parse()
        .map(NodeId)
        .map_err(|_not_a_number| bad(format!("{id:?} is not a node's ID, such as 2")))
}

pub(super) fn problem(state: &ApiState, error: ClusterChangeError, id: &str) -> Problem {
    let (status, code, message) = match error {
        ClusterChangeError::NodeNotFound => {
            let message = match cluster::view(state) {
                Some(_) => format!("the cluster has no node {id}"),
                None => "this broker is a single node, not a cluster".to_owned(),
            };
            (StatusCode::NOT_FOUND, "node_not_found", message)
        }
        ClusterChangeError::Retiring => (
            StatusCode::CONFLICT,
            "retiring",
            tanda_model::RETIRING.to_owned(),
        ),
        ClusterChangeError::Refused(text) => (StatusCode::CONFLICT, "change_refused", text),
    };
    let hint = "`tanda cluster status` lists the nodes";
    Problem::new(status, code, message, hint)
}
