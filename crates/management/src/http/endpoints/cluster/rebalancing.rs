//! Shows and sets the rebalancing mode.

use axum::http::StatusCode;
use tanda_api::{
    cluster as api,
    cluster::{RebalancingMode, SetRebalancing},
};
use tanda_model::{AdminCall, AdminReply, AdminRequest, ClusterStatus, Rebalancing};

use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, EmptyAnswer, Json, bad, object, paths::CLUSTER};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    let path = format!("{CLUSTER}/rebalancing");
    routes.get(&path, "Show the rebalancing mode", show);
    let route = routes.put(&path, "Set the rebalancing mode", set);
    route.body::<SetRebalancing>();
}

async fn show(state: Api, auth: AuthContext) -> Answer<api::Rebalancing> {
    auth.require_monitoring("GetClusterStatus")?;
    let status = state.client.ask(GetStatus).await?;
    let (mode, pause_ends_at_ms) = match status.rebalancing {
        Rebalancing::Enabled => (RebalancingMode::Enabled, None),
        Rebalancing::Paused { .. } => (RebalancingMode::Paused, Some(status.pause_ends_at.0)),
        Rebalancing::Disabled => (RebalancingMode::Disabled, None),
    };
    Ok(Json(api::Rebalancing {
        mode,
        pause_ends_at_ms,
    }))
}

async fn set(state: Api, auth: AuthContext, body: BufferedBody) -> EmptyAnswer {
    auth.require_superadmin("SetRebalancing")?;
    let body: SetRebalancing = object(&body)?;
    let mode = match (&body.mode, body.pause_ms) {
        (RebalancingMode::Enabled, None) => Rebalancing::Enabled,
        (RebalancingMode::Disabled, None) => Rebalancing::Disabled,
        (RebalancingMode::Paused, Some(pause_ms)) => Rebalancing::Paused { pause_ms },
        _ => {
            return Err(bad(
                "mode must be enabled, disabled, or paused with pause_ms",
            ));
        }
    };
    state.client.ask(SetMode(mode)).await?;
    auth.audit_success("SetRebalancing", &body.mode.to_string());
    Ok(StatusCode::NO_CONTENT)
}

struct SetMode(Rebalancing);

impl AdminCall for SetMode {
    type Reply = ();

    fn into_request(self) -> AdminRequest {
        AdminRequest::SetRebalancing(self.0)
    }

    fn from_reply(reply: AdminReply) -> Option<()> {
        (reply == AdminReply::RebalancingSet).then_some(())
    }
}

struct GetStatus;

impl AdminCall for GetStatus {
    type Reply = ClusterStatus;

    fn into_request(self) -> AdminRequest {
        AdminRequest::ClusterStatus
    }

    fn from_reply(reply: AdminReply) -> Option<ClusterStatus> {
        let AdminReply::ClusterStatus(status) = reply else {
            return None;
        };
        Some(status)
    }
}
