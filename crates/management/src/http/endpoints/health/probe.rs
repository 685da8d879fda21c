//! Probes for supervisors, load balancers and the CLI. They need no credentials, so they reveal no
//! details.

use axum::{Json, http::StatusCode};
use tanda_api::identity::Identity;

use crate::http::cluster::{self, outage::Outage, quorum};
use crate::http::state::{Api, ApiState};

pub(crate) const PATH: &str = "/healthz";
pub(crate) const STOP_PATH: &str = "/stopz";

type ProbeResponse = (StatusCode, &'static str);

/// Neither alarms nor a lost quorum fail this probe: a restart would not help, and consumers must
/// be able to drain the broker.
pub(crate) async fn probe(state: Api) -> ProbeResponse {
    verdict(is_alive(&state).await)
}

/// Whether clients should be sent to this node, and a rolling restart may continue.
pub(crate) async fn readiness(state: Api) -> ProbeResponse {
    verdict(is_ready(&state).await)
}

pub(super) async fn is_ready(state: &ApiState) -> bool {
    let serves =
        cluster::view(state).is_none_or(|it| it.has_caught_up && Outage::of(&it).is_none());
    serves && is_alive(state).await
}

/// Whether this node may be stopped now.
pub(crate) async fn stoppable(state: Api) -> ProbeResponse {
    verdict(cluster::view(&state).is_none_or(|it| quorum::may_stop(&it, state.clock.wall_now())))
}

pub(crate) async fn identity(state: Api) -> Json<Identity> {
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
