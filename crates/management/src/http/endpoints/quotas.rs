//! Reports each limit of a quota with the current use, and changes several at once.

use axum::extract::Path;
use tanda_api::quota::{PatchQuota, Quota};
use tanda_model::manage::quotas::ListQuotas;

use crate::definitions::limits;
use crate::http::access::quotas::{change, describe, find_subject, visible};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes.get("/api/tanda/quotas", "List quotas with their use", list);
    let path = "/api/tanda/quotas/{kind}/{name}";
    routes.get(path, "Show a quota with its use", show);
    routes
        .patch(path, "Change several limits at once", update)
        .body::<PatchQuota>();
}

async fn list(state: Api, auth: AuthContext) -> Answer<Vec<Quota>> {
    auth.require_management("ListQuotas")?;
    visible(&state, &auth).await.map(Json)
}

async fn update(
    state: Api,
    auth: AuthContext,
    path: Path<(String, String)>,
    body: BufferedBody,
) -> Answer<Quota> {
    auth.require_superadmin("ChangeLimits")?;
    let (kind, name) = &path.0;
    let kind = serde_json::from_value(kind.as_str().into()).unwrap_or_default();
    let subject = find_subject(&state, &auth, &kind, name).await?;
    let changes = limits::read_patch(object(&body)?).map_err(bad)?;
    change(&state, &auth, subject, changes).await?;
    show(state, auth, path).await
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
