//! Reports each limit of a quota with the current use.

use axum::extract::Path;
use tanda_api::quota::Quota;
use tanda_model::manage::quotas::ListQuotas;

use crate::http::access::quotas::{describe, find_subject, visible};
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/quotas", "List quotas with their use", list);
    let path = "/api/tanda/quotas/{kind}/{name}";
    routes.get(path, "Show a quota with its use", show);
}

async fn list(state: Api, auth: AuthContext) -> Answer<Vec<Quota>> {
    auth.require_management("ListQuotas")?;
    visible(&state, &auth).await.map(Json)
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path((kind, name)): Path<(String, String)>,
) -> Answer<Quota> {
    let kind = serde_json::from_value(kind.into()).unwrap_or_default();
    let subject = Some(find_subject(&state, &auth, &kind, &name).await?);
    let found = state.client.ask(ListQuotas { subject }).await?.pop();
    Ok(Json(describe(&state, &found.ok_or_else(Problem::stopped)?)))
}
