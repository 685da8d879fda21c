//! Lists consumers: the engine describes them, and the nodes name their connections.

use std::{iter::once, time::Duration};

use axum::extract::{Path, RawQuery};
use tanda_api::{
    connection::{Consumer, QueueConsumers},
    topology::Listing,
};
use tanda_model::{
    GroupId, Outcome, VhostId,
    manage::{
        consumers::{CONSUMERS_MAX, ConsumerInfo, Cursor, ListConsumers},
        monitor::GROUP_SHIFT,
    },
};
use tanda_runtime::client::ClientError;
use tokio::time::timeout;

use super::{
    find_vhost,
    list::{Listed, merge},
};
use crate::blocking;
use crate::http::auth::AuthContext;
use crate::http::cluster::{self, quorum};
use crate::http::peers::Missing;
use crate::http::protocol::{Json, LIST_OPTIONS, Pages, Part, Problem, Query, Spread, bad_query};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::{
    connection_selection::Access,
    consumers::{of_queue, with_clients},
};

/// Consumers of a queue that are returned by default.
const LIMIT_DEFAULT: usize = 100;
/// Longer than the election after a leader has failed.
const GROUP_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/consumers", "/api/consumers/{vhost}"] {
        let route = routes.get(path, "List consumers", list);
        route.query(LIST_OPTIONS).returns::<Listing<Consumer>>();
    }
    let path = "/api/tanda/vhosts/{vhost}/queues/{name}/consumers";
    let route = routes.get(path, "List a queue's consumers", list_of_queue);
    route.query(&[
        ("limit", "Consumers to return, at most 1024; 100 by default"),
        (
            "tag",
            "Only the consumers with this tag, among the first 1024",
        ),
    ]);
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Listed {
    auth.require_management("consumers")?;
    let vhost = match vhost {
        Some(Path(name)) => Some(find_vhost(&state, &auth, &name).await?),
        None => None,
    };
    let view = quorum::settled_view(&state.client)
        .await
        .unwrap_or_default();
    let mut consumers = of_group(&state, GroupId::META, vhost).await?;
    let mut has_all_groups = true;
    for group in view.groups.iter().map(|it| it.id) {
        match of_group(&state, group, vhost).await {
            Err(ClientError::Unavailable(_)) => has_all_groups = false,
            more => consumers.extend(more?),
        }
    }
    let _permit = state.connection_lists.acquire(&auth.principal).await;
    let (mut rows, missing) = with_clients(&state, consumers).await?;
    // Only a missing node marks the answer as partial.
    if !has_all_groups && missing.is_empty() {
        return Err(Problem::unavailable(Outcome::NotExecuted));
    }
    blocking::run(move || {
        let access = Access::to_see(&auth.principal);
        rows.retain(|it| match &it.client {
            Some(client) => access.includes(&client.owner, &it.vhost),
            None => auth.principal.can_monitor_vhost(&it.vhost),
        });
        let pages = || Pages::read(query.0.as_deref());
        let part = Part::of(pages()?, &rows, |_| 0, Spread::OneNode)?;
        merge(pages()?, once(part), missing)
    })
    .await?
}

/// The consumers of one group's queues. Fails at once if the group has no leader.
async fn of_group(
    state: &ApiState,
    group: GroupId,
    vhost: Option<VhostId>,
) -> Result<Vec<ConsumerInfo>, ClientError> {
    let view = cluster::view(state).unwrap_or_default();
    if !group.is_meta() && view.leader_of(group).is_none() {
        return Err(ClientError::Unavailable(Outcome::NotExecuted));
    }
    let (number, mut first) = (u32::from(group.0), Cursor::default());
    first.queue = number << GROUP_SHIFT;
    let (mut consumers, mut next) = (Vec::new(), Some(first));
    while let Some(from) = next.filter(|it| it.queue >> GROUP_SHIFT == number) {
        let asked = state.client.ask(ListConsumers { vhost, from });
        let silent = Err(ClientError::Unavailable(Outcome::NotExecuted));
        let slice = match group.is_meta() {
            true => asked.await?,
            false => timeout(GROUP_TIMEOUT, asked).await.unwrap_or(silent)?,
        };
        consumers.extend(slice.consumers);
        next = slice.next;
    }
    Ok(consumers)
}

async fn list_of_queue(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    query: RawQuery,
) -> Result<(Missing, Json<QueueConsumers>), Problem> {
    let may = auth.principal.has_any_permission(&vhost, &name);
    auth.check(may, "consumers", &name)?;
    let query = Query::read(query.0.as_deref())?;
    let (limit, tag) = (query.number("limit")?, query.text("tag"));
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if limit > CONSUMERS_MAX {
        let text = format!("limit is {limit}, but the maximum is {CONSUMERS_MAX}");
        return Err(bad_query(text));
    }
    let vhost = find_vhost(&state, &auth, &vhost).await?;
    let max = tag.map_or(limit, |_| CONSUMERS_MAX);
    let (missing, mut found) = of_queue(&state, vhost, &name, max).await?;
    found
        .consumers
        .retain(|it| tag.is_none_or(|tag| tag == it.consumer_tag));
    found.consumers.truncate(limit);
    Ok((missing, Json(found)))
}
