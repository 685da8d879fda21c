//! Virtual host endpoints, at the paths of RabbitMQ's management API.

use std::collections::BTreeMap;

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::{
    topology::Listing,
    vhost::{PutVhost, Vhost, VhostState},
};
use tanda_model::{
    QueueKind, VhostId, VhostMetadata,
    admin::admin_call,
    manage::{
        monitor::Depths,
        policy::{ListVhostMetadata, SetVhostMetadata},
    },
};

use crate::definitions::metadata::{self, MetadataChange};
use crate::http::access::permissions;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::cluster;
use crate::http::condition::Condition;
use crate::http::protocol::job_limit::{self, JobLimit};
use crate::http::protocol::{
    Answer, EmptyAnswer, Json, LIST_OPTIONS, Pages, Problem, Query, bad, no_vhost, object,
    put_status, refused,
};
use crate::http::queries::vhosts::find;
use crate::http::route_table::{Route, Routes};
use crate::http::state::{Api, ApiState};
use crate::http::views::queue_rows;

pub(super) fn routes(routes: &mut Routes) {
    routes.group(Route::error_object, |routes| {
        routes
            .get("/api/vhosts", "List virtual hosts", list)
            .query(LIST_OPTIONS);
        routes.get("/api/vhosts/{name}", "Show a virtual host", one);
        routes
            .put("/api/vhosts/{name}", "Create or update a virtual host", put)
            .conditional()
            .body::<PutVhost>();
        routes
            .delete("/api/vhosts/{name}", "Delete a virtual host", remove)
            .query(&[job_limit::JOBS]);
    });
}

async fn list(state: Api, auth: AuthContext, query: RawQuery) -> Answer<Listing<Vhost>> {
    auth.require_management("ListVhosts")?;
    let pages = Pages::read(query.0.as_deref())?;
    let all = describe(&state, &auth, None).await?;
    Ok(Json(pages.of(all, |it| &it.name)?))
}

async fn one(state: Api, auth: AuthContext, Path(name): Path<String>) -> Answer<Vhost> {
    auth.check(auth.principal.can_see_vhost(&name), "GetVhost", &name)?;
    let found = describe(&state, &auth, Some(&name)).await?.pop();
    found.map(Json).ok_or_else(|| no_vhost(&name))
}

/// The virtual hosts that the client may see, or only the one that is named.
async fn describe(
    state: &ApiState,
    auth: &AuthContext,
    name: Option<&str>,
) -> Result<Vec<Vhost>, Problem> {
    let mut all = state.client.ask(ListVhostMetadata {}).await?;
    all.retain(|(it, _)| {
        name.is_none_or(|name| name == it.name) && auth.principal.can_see_vhost(&it.name)
    });
    let vhosts = all.iter().map(|(it, _)| it.clone()).collect();
    let nodes = node_states(state);
    let default_kind = state.config.queue_default_type;
    queue_rows::with_queues(state, &auth.principal, vhosts, move |rows| {
        let mut sums = BTreeMap::<VhostId, (Depths, u64)>::new();
        for row in rows {
            let (sum, unavailable) = sums.entry(row.sample.vhost).or_default();
            *sum = *sum + row.sample.depths;
            *unavailable += u64::from(row.is_unavailable);
        }
        let all = all.into_iter();
        all.map(|(it, metadata)| {
            let (depths, unavailable) = sums.remove(&it.id).unwrap_or_default();
            let kind = metadata.default_queue_type.unwrap_or(default_kind);
            vhost_json(
                it.name,
                &metadata,
                kind,
                &depths,
                unavailable,
                nodes.clone(),
            )
        })
        .collect()
    })
    .await
}

/// A node serves either all virtual hosts or none.
fn node_states(state: &ApiState) -> BTreeMap<String, VhostState> {
    let view = cluster::view(state).unwrap_or_default();
    let others = view.nodes.iter().filter(|it| Some(it.id) != view.own_id);
    let others = others.map(|it| match (it.is_reachable, it.is_caught_up) {
        (true, true) => (Some(it.id), VhostState::Running),
        (true, false) => (Some(it.id), VhostState::Stopped),
        (false, _) => (Some(it.id), VhostState::Nodedown),
    });
    let all = others.chain([(view.own_id, VhostState::Running)]);
    all.map(|(id, it)| (cluster::name(id), it)).collect()
}

fn vhost_json(
    name: String,
    metadata: &VhostMetadata,
    kind: QueueKind,
    depths: &Depths,
    unavailable: u64,
    cluster_state: BTreeMap<String, VhostState>,
) -> Vhost {
    Vhost {
        name,
        description: metadata.description.clone(),
        tags: metadata.tags.clone(),
        default_queue_type: metadata::kind_name(kind).to_owned(),
        metadata: metadata::to_json(metadata),
        tracing: false,
        cluster_state,
        messages: depths.messages,
        messages_ready: depths.ready,
        messages_unacknowledged: depths.unacked,
        unavailable_queues: Some(unavailable).filter(|it| *it > 0),
    }
}

async fn metadata_of(state: &ApiState, name: &str) -> Result<Option<VhostMetadata>, Problem> {
    let mut all = state.client.ask(ListVhostMetadata {}).await?.into_iter();
    Ok(all.find(|(it, _)| it.name == name).map(|(_, it)| it))
}

async fn put(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    condition: Condition,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("CreateVhost")?;
    let change = MetadataChange::from_body(object(&body)?).map_err(bad)?;
    let exists = async { Ok(metadata_of(&state, &name).await?.is_some()) };
    let _guard = condition
        .check(format!("the virtual host {name:?}"), exists)
        .await?;
    let before = metadata_of(&state, &name).await?;
    let is_new = before.is_none();
    let request = admin_call::CreateVhost { name: name.clone() };
    let result = state.client.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("CreateVhost", &name);
    if is_new && let Some(creator) = &auth.login {
        permissions::grant_all(&state, &auth, creator, &name).await?;
    }
    let before = before.unwrap_or_default();
    let metadata = change.apply(before.clone());
    if metadata != before {
        let vhost = find(&state, &name).await?.id;
        let result = state
            .client
            .ask(SetVhostMetadata { vhost, metadata })
            .await?;
        result.map_err(|error| refused(error, || no_vhost(&name)))?;
        auth.audit_success("SetVhostMetadata", &name);
    }
    Ok(put_status(is_new))
}

async fn remove(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    auth.require_superadmin("DeleteVhost")?;
    find(&state, &name).await?;
    // The engine has its own error for `/`.
    if name == state.config.fila_vhost && state.gate.fila_vhost().await != VhostId::DEFAULT {
        let text =
            format!("Fila serves virtual host {name:?}: start with another fila.vhost first");
        return Err(bad(text));
    }
    if let Some(limit) = JobLimit::read(&Query::read(query.as_deref())?, job_limit::JOBS)? {
        let found = describe(&state, &auth, Some(&name)).await?.pop();
        limit.check(&name, found.ok_or_else(|| no_vhost(&name))?.messages)?;
    }
    let request = admin_call::DeleteVhost { name: name.clone() };
    let result = state.client.ask(request).await?;
    result.map_err(|error| refused(error, || no_vhost(&name)))?;
    auth.audit_success("DeleteVhost", &name);
    Ok(StatusCode::NO_CONTENT.into_response())
}
