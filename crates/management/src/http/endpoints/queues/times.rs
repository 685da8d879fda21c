//! How long the jobs of a queue wait and run, in all and by type.

use axum::extract::Path;
use tanda_api::times::{JobType, QueueTimes};
use tanda_model::{
    Permission, QueueNotFound,
    manage::{times::Periods, work::ShowTimes},
};

use crate::http::auth::{AuthContext, scope::QueuePath};
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::times;

pub(super) fn routes(routes: &mut Routes) {
    for path in [
        "/api/tanda/queues/{name}/times",
        "/api/tanda/vhosts/{vhost}/queues/{name}/times",
    ] {
        routes.get(path, "Show how long jobs wait and run, by type", show);
    }
}

async fn show(state: Api, auth: AuthContext, Path(path): Path<QueuePath>) -> Answer<QueueTimes> {
    let ((vhost, name), principal) = (path.resolve(&auth), &auth.principal);
    let may = principal.can_inspect(&vhost, &name)
        || principal.has_permission(Permission::Consume, &vhost, &name);
    auth.check(may, "ShowTimes", &name)?;
    let request = ShowTimes {
        vhost: vhosts::id_of(&state, &vhost).await?,
        name: name.clone(),
    };
    let report = state.client.ask(request).await?;
    let report = *report.map_err(|QueueNotFound| Problem::queue_not_found(&name))?;
    let recent = |it: &Periods| times::percentiles(&it.last_hour, &it.last_day);
    let types = report.types.into_iter().map(|it| JobType {
        name: it.name,
        delivered: it.counts.delivered,
        completed: it.counts.completed,
        failed: it.counts.failed,
        dead_lettered: it.counts.dead_lettered,
        wait: recent(&it.wait),
        run: recent(&it.run),
    });
    Ok(Json(QueueTimes {
        since_ms: (report.age_ms).map(|it| state.clock.wall_now().0.saturating_sub(it)),
        quiet_wait: recent(&report.quiet_wait),
        backlogged_wait: recent(&report.backlogged_wait),
        run: recent(&report.run),
        type_header: report.type_header.as_deref().map(str::to_owned),
        types: types.collect(),
    }))
}
