//! Counts the messages that the broker would delete if some connections closed.

use axum::extract::{Query, rejection::QueryRejection};
use serde::Deserialize;
use tanda_api::connection::ConnectionLosses;
use tanda_model::ConnId;

use super::find::find;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, bad_query};
use crate::http::queries::scan::QueueScan;
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::{clients::Clients, connection_selection::Owner};

pub(super) fn routes(routes: &mut Routes) {
    let summary = "Count the messages that closing connections would delete";
    let route = routes.get("/api/tanda/connection-losses", summary, count);
    route.query(&[
        ("connection", "The name of one connection"),
        ("user", "All connections of this user"),
        ("key_id", "All connections of this API key"),
    ]);
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    connection: Option<String>,
    user: Option<String>,
    key_id: Option<String>,
}

async fn count(
    state: Api,
    auth: AuthContext,
    query: Result<Query<Options>, QueryRejection>,
) -> Answer<ConnectionLosses> {
    let Query(options) = query.map_err(|error| bad_query(error.body_text()))?;
    if options.connection.is_none() {
        auth.require_superadmin("CountConnectionLosses")?;
    }
    let (conn, owner) = match (options.connection, options.user, options.key_id) {
        (Some(name), None, None) => (find(&state, &auth, &name).await?.selection.conn, None),
        (None, Some(name), None) => (None, Some(Owner::user(name))),
        (None, None, Some(id)) => (None, Some(Owner::key(id))),
        _ => {
            return Err(bad_query(
                "give exactly one of connection, user and key_id".to_owned(),
            ));
        }
    };
    let _permit = state.connection_lists.acquire(&auth.principal).await;
    let mut scan = QueueScan::begin(&state.client).await;
    let mut queues = scan.temporary().await?;
    let (clients, missing) = match owner {
        Some(_) => {
            let conns = queues.iter().flat_map(|it| &it.conns).copied().collect();
            Clients::find(&state, conns).await?
        }
        None => Default::default(),
    };
    let would_close = |id: &ConnId| {
        conn == Some(*id)
            || clients
                .0
                .get(id)
                .is_some_and(|it| Some(&it.owner) == owner.as_ref())
    };
    queues.retain(|it| it.conns.iter().all(would_close));
    Ok(Json(ConnectionLosses {
        queues: queues.len() as u64,
        messages: queues.iter().map(|it| it.messages).sum(),
        is_complete: scan.is_complete() && missing.is_empty(),
    }))
}
