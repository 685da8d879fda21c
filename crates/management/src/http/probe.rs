//! Probes for supervisors, load balancers and the CLI. They need no credentials, so they reveal no
//! details.

use axum::{Json, http::StatusCode};
use tanda_api::identity::Identity;

use super::{
    Api, ApiState,
    cluster::{self, availability::Outage, quorum},
};

pub(super) const PATH: &str = "/healthz";
pub(super) const STOP_PATH: &str = "/stopz";

type ProbeResponse = (StatusCode, &'static str);

/// Neither alarms nor a lost quorum fail this probe: a restart would not help, and consumers must
/// be able to drain the broker.
pub(super) async fn probe(state: Api) -> ProbeResponse {
    verdict(is_alive(&state).await)
}

/// Whether clients should be sent to this node, and a rolling restart may continue.
pub(super) async fn readiness(state: Api) -> ProbeResponse {
    let serves =
        cluster::view(&state).is_none_or(|it| it.has_caught_up && Outage::of(&it).is_none());
    verdict(serves && is_alive(&state).await)
}

/// Whether this node may be stopped now.
pub(super) async fn stoppable(state: Api) -> ProbeResponse {
    verdict(cluster::view(&state).is_none_or(|it| quorum::may_stop(&it, state.clock.wall_now())))
}

pub(super) async fn identity(state: Api) -> Json<Identity> {
    Json(state.node.identity())
}

async fn is_alive(state: &ApiState) -> bool {
    let status = state.node.status().await;
    status.is_some_and(|status| status.failed.is_none()) && !*state.stop.borrow()
}

const fn verdict(is_ok: bool) -> ProbeResponse {
    if is_ok {
        (
            StatusCode::OK,
            "ok
",
        )
    } else {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable
",
        )
    }
}
