//! Lists and closes connections, at the paths of RabbitMQ's management API. Documented in
//! `docs/http-api.md`.
//!
//! A principal with monitoring access sees all connections, with their channels and consumers.
//! Others see those that logged in with the same user or API key.

mod channels;
pub(super) mod consumers;
mod row;

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use tanda_api::{connection::Connection, topology::Listing};
use tanda_engine::VhostId;

use self::row::ConnectionRow;
use super::{
    ApiState,
    auth::AuthContext,
    body::Json,
    pagination::{Columns, LIST_OPTIONS, Pages, Query, Row},
    problem::Problem,
    routes::{Parameter, Routes},
    users::no_vhost,
};
use crate::listing;

/// RabbitMQ's text, which the test suites of its clients expect.
const REASON_DEFAULT: &str = "Closed via management plugin";
/// An AMQP reply text holds no more.
const REASON_BYTES_MAX: usize = 255;

const CLOSE: &str = "close connection";
const COLUMNS: &[Parameter] = &[("columns", "The fields to return, separated by commas")];
const REASON: &[Parameter] = &[(
    "reason",
    "The text for the client; or use the X-Reason header",
)];

type Api = State<Arc<ApiState>>;

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/connections", "/api/vhosts/{name}/connections"] {
        let route = routes.get(path, "List connections", list);
        route.query(LIST_OPTIONS).returns::<Listing<Connection>>();
    }
    let path = "/api/connections/{name}";
    let route = routes.get(path, "Show a connection", show);
    route.query(COLUMNS).returns::<Connection>();
    let route = routes.delete(path, "Close a connection", close);
    route.query(REASON);
    let path = "/api/connections/username/{user}";
    let route = routes.get(path, "List a user's connections", list_of_user);
    route.query(LIST_OPTIONS).returns::<Listing<Connection>>();
    let route = routes.delete(path, "Close a user's connections", close_of_user);
    route.query(REASON);
    channels::routes(routes);
    consumers::routes(routes);
}

async fn list(
    State(state): Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let rows = visible_in(&state, &auth, vhost).await?;
    respond_with_list(&query, move || rows).await
}

async fn list_of_user(
    State(state): Api,
    auth: AuthContext,
    Path(user): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let mut rows = visible(&state, &auth)?;
    rows.retain(|it| it.status.session.user == user);
    respond_with_list(&query, move || rows).await
}

async fn show(
    State(state): Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    respond_with_item(&query, &find(&state, &auth, &name)?.json())
}

async fn close(
    State(state): Api,
    auth: AuthContext,
    Path(name): Path<String>,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<StatusCode, Problem> {
    let reason = reason(&headers, &query)?;
    let row = find(&state, &auth, &name)?;
    let may = auth.principal.is_superadmin() || row.belongs_to(&auth.principal);
    auth.check(may, CLOSE, &name)?;
    state.registry.force_close(&row.entry, &reason);
    auth.audit_success(CLOSE, &name);
    Ok(StatusCode::NO_CONTENT)
}

async fn close_of_user(
    State(state): Api,
    auth: AuthContext,
    Path(user): Path<String>,
    headers: HeaderMap,
    query: RawQuery,
) -> Result<StatusCode, Problem> {
    const ACTION: &str = "close connections of user";
    let reason = reason(&headers, &query)?;
    let is_superadmin = auth.principal.is_superadmin();
    let is_own = auth.principal.name_and_tags().0 == user;
    auth.check(is_superadmin || is_own, ACTION, &user)?;
    for row in visible(&state, &auth)? {
        if row.status.session.user == user && (is_superadmin || row.belongs_to(&auth.principal)) {
            state.registry.force_close(&row.entry, &reason);
        }
    }
    auth.audit_success(ACTION, &user);
    Ok(StatusCode::NO_CONTENT)
}

fn reason(headers: &HeaderMap, query: &RawQuery) -> Result<String, Problem> {
    let query = Query::read(query.0.as_deref())?;
    let header = headers.get("x-reason");
    let header = header.map(|it| String::from_utf8_lossy(it.as_bytes()));
    let given = header.as_deref().or_else(|| query.text("reason"));
    let reason = given.filter(|it| !it.is_empty()).unwrap_or(REASON_DEFAULT);
    let (kept, _) = reason.split_at(reason.floor_char_boundary(REASON_BYTES_MAX));
    Ok(kept.to_owned())
}

/// The connections that the principal may see, the oldest first.
fn visible(state: &ApiState, auth: &AuthContext) -> Result<Vec<ConnectionRow>, Problem> {
    auth.check(auth.principal.can_manage(), "connections", "")?;
    let clock = state.clock.clone();
    let entries = state.registry.entries().into_iter();
    let node = Arc::from(super::cluster::own_name(state));
    let rows = entries.map(move |entry| ConnectionRow::new(entry, &node, &clock));
    Ok(rows
        .filter(|it| it.is_visible_to(&auth.principal))
        .collect())
}

/// Like [`visible`], in the virtual host that the path names, if any.
async fn visible_in(
    state: &ApiState,
    auth: &AuthContext,
    vhost: Option<Path<String>>,
) -> Result<Vec<ConnectionRow>, Problem> {
    let mut rows = visible(state, auth)?;
    if let Some(Path(vhost)) = vhost {
        find_vhost(state, auth, &vhost).await?;
        rows.retain(|it| it.status.session.vhost == vhost);
    }
    Ok(rows)
}

/// A connection that the principal may not see is not found.
fn find(state: &ApiState, auth: &AuthContext, name: &str) -> Result<ConnectionRow, Problem> {
    // An address can be reused before the task of its earlier connection has noticed the close.
    let mut newest_first = visible(state, auth)?.into_iter().rev();
    let found = newest_first.find(|it| it.entry.name == name);
    found.ok_or_else(|| Problem::not_found(format!("there is no connection named {name:?}")))
}

/// A virtual host that the principal may not see is not found.
async fn find_vhost(state: &ApiState, auth: &AuthContext, name: &str) -> Result<VhostId, Problem> {
    let all = listing::vhosts(&state.admin).await?;
    let found = all.into_iter().find(|it| it.name == name);
    let visible = found.filter(|_| auth.principal.can_see_vhost(name));
    Ok(visible.ok_or_else(|| no_vhost(name))?.id)
}

/// Builds, sorts and encodes a list on another thread, where it delays no connection's task.
async fn respond_with_list<R: Row>(
    query: &RawQuery,
    rows: impl FnOnce() -> Vec<R> + Send + 'static,
) -> Result<Response, Problem> {
    let pages = Pages::read(query.0.as_deref())?;
    let respond = move || Ok(Json(pages.rows(&rows())?).into_response());
    let response = tokio::task::spawn_blocking(respond).await;
    response.unwrap_or_else(|_| Err(Problem::stopped()))
}

fn respond_with_item(query: &RawQuery, item: &impl Serialize) -> Result<Response, Problem> {
    Ok(match Columns::read(&Query::read(query.0.as_deref())?) {
        Some(columns) => Json(columns.of(item)).into_response(),
        None => Json(item).into_response(),
    })
}
