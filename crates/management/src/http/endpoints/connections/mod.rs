//! Lists and closes the connections of all nodes, at the paths of RabbitMQ's management API.
//! Documented in `docs/reference/management-api.md`.
//!
//! A principal with monitoring access sees all connections, with their channels and consumers.
//! Others see those that logged in with the same user or API key.

mod channels;
mod close;
mod consumers;
mod find;
mod list;
mod losses;
mod row;

use axum::{
    extract::{Path, RawQuery},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use tanda_api::{connection::Connection, topology::Listing};
use tanda_model::VhostId;

pub(crate) use self::{
    channels::ShowChannel, close::CloseConnections, find::FindConnection, list::ListRows,
};
use self::{
    find::find,
    list::{ListKind, Listed},
};
use crate::http::auth::AuthContext;
use crate::http::peers::Nodes;
use crate::http::protocol::{Columns, Json, LIST_OPTIONS, Parameter, Problem, Query, no_vhost};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::connection_selection::{Access, Selection};

const COLUMNS: &[Parameter] = &[("columns", "The fields to return, separated by commas")];
const REASON: &[Parameter] = &[(
    "reason",
    "The text for the client; or use the X-Reason header",
)];

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/connections", "/api/vhosts/{name}/connections"] {
        let route = routes.get(path, "List connections", list);
        route.query(LIST_OPTIONS).returns::<Listing<Connection>>();
    }
    let path = "/api/connections/{name}";
    let route = routes.get(path, "Show a connection", show);
    route.query(COLUMNS).returns::<Connection>();
    let route = routes.delete(path, "Close a connection", close::one);
    route.query(REASON);
    let path = "/api/connections/username/{user}";
    let route = routes.get(path, "List a user's connections", list_of_user);
    route.query(LIST_OPTIONS).returns::<Listing<Connection>>();
    let route = routes.delete(path, "Close a user's connections", close::of_user);
    route.query(REASON);
    channels::routes(routes);
    consumers::routes(routes);
    losses::routes(routes);
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Listed {
    let selection = visible_in(&state, &auth, vhost).await?;
    let list = ListRows::new(ListKind::Connections, selection, query);
    list.respond(&state, &auth.principal, Nodes::All).await
}

async fn list_of_user(
    state: Api,
    auth: AuthContext,
    Path(user): Path<String>,
    query: RawQuery,
) -> Listed {
    let mut selection = visible(&auth)?;
    selection.user = Some(user);
    let list = ListRows::new(ListKind::Connections, selection, query);
    list.respond(&state, &auth.principal, Nodes::All).await
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    respond_with_item(&query, &find(&state, &auth, &name).await?.connection)
}

/// The connections that the principal may see.
fn visible(auth: &AuthContext) -> Result<Selection, Problem> {
    auth.require_management("connections")?;
    Ok(Selection::all(Access::to_see(&auth.principal)))
}

/// Like [`visible`], in the virtual host that the path names, if any.
async fn visible_in(
    state: &ApiState,
    auth: &AuthContext,
    vhost: Option<Path<String>>,
) -> Result<Selection, Problem> {
    let mut selection = visible(auth)?;
    if let Some(Path(vhost)) = vhost {
        find_vhost(state, auth, &vhost).await?;
        selection.vhost = Some(vhost);
    }
    Ok(selection)
}

/// A virtual host that the principal may not see is not found.
async fn find_vhost(state: &ApiState, auth: &AuthContext, name: &str) -> Result<VhostId, Problem> {
    let found = vhosts::find(state, name).await?;
    let is_visible = auth.principal.can_see_vhost(name);
    is_visible.then_some(found.id).ok_or_else(|| no_vhost(name))
}

fn respond_with_item(query: &RawQuery, item: &impl Serialize) -> Result<Response, Problem> {
    Ok(match Columns::read(&Query::read(query.0.as_deref())?) {
        Some(columns) => Json(columns.of(item)).into_response(),
        None => Json(item).into_response(),
    })
}
