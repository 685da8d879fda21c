//! `GET /healthz`: a probe for supervisors. It needs no credentials, so it reveals no details.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};

use super::ApiState;

pub(super) const PATH: &str = "/healthz";

/// Alarms do not fail the probe: consumers must be able to drain the broker, and a restart would
/// not help.
pub(super) async fn probe(State(state): State<Arc<ApiState>>) -> (StatusCode, &'static str) {
    let status = state.shard.snapshot().await;
    let is_log_working = status.is_some_and(|status| status.failed.is_none());
    if is_log_working && !*state.stop.borrow() {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "unavailable\n")
    }
}
