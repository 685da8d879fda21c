//! Queue lists, at the paths of RabbitMQ's management API. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use tanda_api::{rabbit_queue::Queue, topology::Listing};

use super::{
    ApiState,
    auth::AuthContext,
    body::Json,
    pagination::{LIST_OPTIONS, Pages},
    problem::Problem,
    routes::Routes,
    users::no_vhost,
};
use crate::listing;

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/queues", "/api/queues/{vhost}"] {
        let route = routes.get(path, "List queues", list);
        route.query(LIST_OPTIONS).error_object();
    }
}

async fn list(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Result<Json<Listing<Queue>>, Problem> {
    let pages = Pages::read(query.0.as_deref())?;
    let mut vhosts = listing::vhosts(&state.admin).await?;
    if let Some(Path(name)) = vhost {
        vhosts.retain(|it| it.name == name);
        vhosts.first().ok_or_else(|| no_vhost(&name))?;
    }
    let mut visible = Vec::new();
    for vhost in vhosts {
        let all = listing::queues(&state.admin, vhost.id).await?;
        let permitted = all
            .iter()
            .filter(|it| auth.principal.has_any_permission(&vhost.name, &it.name));
        visible.extend(permitted.map(|it| listing::queue_json(&vhost.name, it)));
    }
    Ok(Json(pages.of(visible, |it| &it.name)?))
}
