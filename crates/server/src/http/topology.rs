//! Exchange and binding lists, at the paths of RabbitMQ's management API. Documented in
//! `docs/http-api.md`.

use std::sync::Arc;

use axum::extract::{Path, RawQuery, State};
use tanda_api::topology::{Binding, Exchange, Listing};
use tanda_engine::{BindingInfo, Destination, VhostInfo};

use super::{
    ApiState, auth::AuthContext, body::Json, pagination::Pages, principal::Principal,
    problem::Problem, routes::Routes, users::no_vhost,
};
use crate::listing;

/// The default exchange's name in permissions.
const DEFAULT_EXCHANGE: &str = "amq.default";

type Answer<T> = Result<Json<T>, Problem>;
type VhostPath = Option<Path<String>>;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/exchanges", "List exchanges", exchanges)
        .error_object();
    routes
        .get("/api/exchanges/{vhost}", "List exchanges", exchanges)
        .error_object();
    routes
        .get("/api/bindings", "List bindings", bindings)
        .error_object();
    routes
        .get("/api/bindings/{vhost}", "List bindings", bindings)
        .error_object();
}

async fn exchanges(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: VhostPath,
    query: RawQuery,
) -> Answer<Listing<Exchange>> {
    let pages = Pages::read(query.0.as_deref())?;
    let mut visible = Vec::new();
    for VhostInfo { id, name } in vhosts(&state, vhost).await? {
        let all = listing::exchanges(&state.admin, id).await?;
        let permitted = all.iter().filter(|it| {
            auth.principal
                .has_any_permission(&name, permission_name(&it.name))
        });
        visible.extend(permitted.map(|it| Exchange {
            // Definitions omit this field, because watches belong to connections.
            watches: Some(it.watches),
            ..listing::exchange_json(Some(&name), it)
        }));
    }
    Ok(Json(pages.of(visible, |it| &it.name)?))
}

async fn bindings(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    vhost: VhostPath,
) -> Answer<Vec<Binding>> {
    let mut visible = Vec::new();
    for VhostInfo { id, name } in vhosts(&state, vhost).await? {
        let all = listing::bindings(&state.admin, id).await?;
        let permitted = all.iter().filter(|it| may_see(&auth.principal, &name, it));
        visible.extend(permitted.map(|it| listing::binding_json(Some(&name), it)));
    }
    Ok(Json(visible))
}

/// The virtual host that the path names, or all of them.
async fn vhosts(state: &ApiState, path: VhostPath) -> Result<Vec<VhostInfo>, Problem> {
    let all = listing::vhosts(&state.admin).await?;
    let Some(Path(name)) = path else {
        return Ok(all);
    };
    let found = all.into_iter().find(|it| it.name == name);
    Ok(vec![found.ok_or_else(|| no_vhost(&name))?])
}

/// A binding is visible only to callers with access to both its ends.
fn may_see(principal: &Principal, vhost: &str, binding: &BindingInfo) -> bool {
    let (Destination::Queue(to) | Destination::Exchange(to)) = &binding.destination;
    let ends = [binding.source.as_str(), to];
    ends.iter()
        .all(|end| principal.has_any_permission(vhost, permission_name(end)))
}

const fn permission_name(name: &str) -> &str {
    if name.is_empty() {
        DEFAULT_EXCHANGE
    } else {
        name
    }
}
