//! Queue lists, at the paths of RabbitMQ's management API. Documented in
//! `docs/reference/management-api.md`.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, RawQuery},
    response::{IntoResponse, Response},
};
use tanda_api::{rabbit_queue::ListedQueue, topology::Listing};

use super::samples::{SAMPLE_OPTIONS, SampleRequest};
use crate::http::auth::{AuthContext, permission_filter::PermissionFilter};
use crate::http::protocol::{LIST_OPTIONS, Pages, Parameter, Problem, Query, no_vhost};
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::queue_rows::{self, QueueRow};
use crate::{collections::CollectTree, listing};

const FOLD: Parameter = (
    "fold_dead_letters",
    "If true, a queue has the count of its `NAME.dlq`, which is omitted while it is unused",
);

pub(crate) fn routes(routes: &mut Routes) {
    for path in ["/api/queues", "/api/queues/{vhost}"] {
        let route = routes
            .get(path, "List queues", list)
            .query(LIST_OPTIONS)
            .query(SAMPLE_OPTIONS)
            .query(&[FOLD, PermissionFilter::PARAMETER]);
        route.returns::<Listing<ListedQueue>>().error_object();
    }
    let route = routes.get("/api/queues/detailed", "List queues", detailed);
    route
        .query(LIST_OPTIONS)
        .query(SAMPLE_OPTIONS)
        .query(&[FOLD, PermissionFilter::PARAMETER])
        .returns::<Listing<ListedQueue>>();
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let pages = Pages::read(query.0.as_deref())?;
    let query = Query::read(query.0.as_deref())?;
    let permitted = PermissionFilter::read(&query)?;
    let is_folded = query.is(FOLD.0)?;
    let samples = SampleRequest::read(&query, &state.clock)?;
    let monitor = Arc::clone(&state.monitor);
    let mut vhosts = listing::vhosts(&state.client).await?;
    if let Some(Path(name)) = vhost {
        vhosts.retain(|it| it.name == name);
        // A caller without access gets an empty list whether or not the virtual host exists.
        if vhosts.is_empty() && auth.principal.can_see_vhost(&name) {
            return Err(no_vhost(&name));
        }
    }
    vhosts.retain(|it| auth.principal.can_see_vhost(&it.name));
    queue_rows::with_queues(&state, &auth.principal, vhosts, move |mut rows| {
        rows.retain(|it| permitted.includes(it.viewer, it.vhost, &it.sample.name));
        if is_folded {
            fold_dead_letters(&mut rows);
        }
        let listing = match samples {
            Some(it) => it.list(&monitor.queue_history, &pages, &rows)?,
            None => pages.rows(&rows)?,
        };
        // `body::Json` would first build a tree of the whole list.
        Ok(axum::Json(listing).into_response())
    })
    .await?
}

/// Links each queue to its `NAME.dlq`, and removes that one if it has no messages or consumers.
fn fold_dead_letters(rows: &mut Vec<QueueRow<'_>>) {
    let available = rows
        .iter()
        .filter(|it| !it.is_unavailable)
        .map(|it| it.sample);
    let mut unlinked: BTreeMap<_, _> = available
        .filter_map(|it| Some(((it.vhost, it.name.strip_suffix(".dlq")?), it)))
        .collect_tree();
    for row in rows.iter_mut().filter(|it| !it.is_unavailable) {
        let sample = row.sample;
        row.dead_letter_queue = unlinked.remove(&(sample.vhost, &*sample.name));
    }
    rows.retain(|row| {
        let (it, parent) = (row.sample, row.sample.name.strip_suffix(".dlq"));
        row.is_unavailable
            || it.depths.messages + it.depths.consumers > 0
            || parent.is_none_or(|name| unlinked.contains_key(&(it.vhost, name)))
    });
}

/// Every list has all fields. A virtual host named `detailed` keeps its path.
async fn detailed(state: Api, auth: AuthContext, query: RawQuery) -> Result<Response, Problem> {
    let names = listing::vhosts(&state.client)
        .await?
        .into_iter()
        .map(|it| it.name);
    let mut visible = names.filter(|it| auth.principal.can_see_vhost(it));
    let vhost = visible.find(|it| it == "detailed").map(Path);
    list(state, auth, vhost, query).await
}
