//! Refuses requests during an outage, except those that the node can answer alone.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::Request,
    http::{Method, StatusCode},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tanda_model::{ClusterView, OwnState};
use tokio::time::timeout;

use crate::http::cluster::outage::Outage;
use crate::http::endpoints::cluster::changes;
use crate::http::protocol::{Problem, paths};
use crate::http::state::Api;

/// How long a request waits for its node to become current; longer than an election.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(3);

/// Refuses requests while the node's users and keys may be outdated or it reaches no quorum. It
/// runs before authentication, so that permissions are checked against current tables.
pub(crate) async fn require(state: Api, request: Request, next: Next) -> Response {
    let is_read = request.method() == Method::GET;
    let cluster = state.client.cluster();
    let Some(mut cluster) = cluster.filter(|_| !is_local(request.uri().path(), is_read)) else {
        return next.run(request).await;
    };
    let is_settled =
        |view: &Arc<ClusterView>| view.own_state != OwnState::Stale || !view.has_quorum();
    drop(timeout(CURRENT_TIMEOUT, cluster.wait_for(is_settled)).await);
    let outage = || Outage::of(&cluster.borrow());
    let is_done = changes::is_completed_removal(&cluster.borrow(), &request);
    if let Some(outage) = outage().filter(|_| !is_done) {
        return outage.into_response();
    }
    let response = next.run(request).await;
    // The quorum may have been lost meanwhile. A write keeps its error, which states its outcome.
    let has_failed = is_read && response.status() == StatusCode::SERVICE_UNAVAILABLE;
    let of_group = || {
        let problem = response.extensions().get::<Problem>();
        problem.filter(|it| it.is_unavailable())?;
        Outage::of_groups(&cluster.borrow())
    };
    let outage = has_failed.then(|| outage().or_else(of_group)).flatten();
    outage.map_or(response, Outage::into_response)
}

/// Whether the node answers from what it knows itself, and with the last known credentials.
fn is_local(path: &str, is_read: bool) -> bool {
    let is_check = path.starts_with("/api/health") && !path.ends_with("/virtual-hosts");
    let is_status = [paths::CLUSTER, paths::HEALTH, "/api/tanda/node"].contains(&path)
        || path.starts_with("/metrics");
    path == paths::SESSION || is_read && (is_check || is_status || path.starts_with("/api/nodes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_credentials_only_read_the_state_of_the_node() {
        for path in [
            paths::CLUSTER,
            "/metrics",
            "/metrics/detailed",
            "/api/nodes",
            "/api/health/checks/alarms",
        ] {
            assert!(is_local(path, true) && !is_local(path, false), "{path}");
        }
        for path in ["/api/users", "/api/tanda/backup", "/api/connections"] {
            assert!(!is_local(path, true), "{path}");
        }
    }
}
