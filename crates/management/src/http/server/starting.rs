//! Answers requests while a node of a cluster cannot serve clients yet.

use std::time::Duration;

use axum::http::{Request, StatusCode, header};
use tanda_api::identity;
use tanda_model::OwnState;
use tokio::time::timeout;

use crate::http::endpoints::health::probe;
use crate::http::protocol::{Problem, paths};
use crate::http::state::ApiState;

/// How long a request waits for startup. A node that has state needs less, even without a quorum.
const HOLD: Duration = Duration::from_secs(5);

/// Waits for startup to complete, unless the request is a health check.
///
/// # Errors
/// Says what the node waits for.
pub(super) async fn hold<B>(state: &ApiState, request: &mut Request<B>) -> Result<(), Problem> {
    if state.gate.is_open() {
        return Ok(());
    }
    if [probe::PATH, probe::STOP_PATH, identity::PATH, paths::HEALTH]
        .contains(&request.uri().path())
    {
        // The node may not have the users and keys yet, and these paths need none.
        request.headers_mut().remove(header::AUTHORIZATION);
        return Ok(());
    }
    if timeout(HOLD, state.gate.fila_vhost()).await.is_ok() {
        return Ok(());
    }
    let own_state = state
        .client
        .cluster()
        .map(|it| it.borrow().own_state.clone());
    let reason = match own_state {
        Some(OwnState::Joining(text) | OwnState::Stopped(text)) => text,
        Some(OwnState::CatchingUp) => "it is receiving the cluster's state".to_owned(),
        Some(OwnState::Stale) => "it waits for a leader".to_owned(),
        Some(OwnState::Current) | None => "it is creating users and definitions".to_owned(),
    };
    Err(Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "starting",
        format!("this node does not serve clients yet: {reason}"),
        "use another node, or try again later; this node's log has the details",
    ))
}
