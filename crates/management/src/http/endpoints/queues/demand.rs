//! The number of jobs that could run now, for autoscalers.

use axum::{extract::Path, http::StatusCode};
use tanda_api::queue::Demand;
use tanda_model::Permission;

use crate::http::auth::{AuthContext, scope::QueuePath};
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::queries::{vhosts, work};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    for path in [
        "/api/tanda/queues/{name}/demand",
        "/api/tanda/vhosts/{vhost}/queues/{name}/demand",
    ] {
        routes.get(path, "Count the jobs that could run now", show);
    }
}

/// An unknown demand is an error, because 0 would stop the workers.
async fn show(state: Api, auth: AuthContext, Path(path): Path<QueuePath>) -> Answer<Demand> {
    let ((vhost, name), principal) = (path.resolve(&auth), &auth.principal);
    let may = principal.can_monitor_vhost(&vhost)
        || principal.has_permission(Permission::Consume, &vhost, &name);
    auth.check(may, "ShowDemand", &name)?;
    let vhost = vhosts::id_of(&state, &vhost).await?;
    let report = work::report(&state, vhost, &name, None).await?;
    let demand = report.stats.demand.ok_or_else(|| {
        Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "demand_unknown",
            format!("the queue {name:?} is being moved, so its demand is unknown"),
            "try again in a moment",
        )
    })?;
    Ok(Json(work::describe_demand(demand)))
}
