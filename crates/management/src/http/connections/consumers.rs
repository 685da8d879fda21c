//! Lists consumers: the engine describes them, and the nodes name their connections.

use std::{collections::BTreeMap, iter::once, sync::Arc, time::Duration};

use axum::extract::{Path, RawQuery};
use tanda_api::{
    connection::{
        ActivityStatus, ChannelDetails, ConsumedQueue, Consumer, ConsumerState,
        OldestUnacknowledged, QueueConsumers,
    },
    topology::Listing,
};
use tanda_model::{
    GroupId, LeaseMode, Millis, Outcome, QueueNotFound, VhostId,
    manage::{
        consumers::{
            CONSUMERS_MAX, ConsumerInfo, ConsumerStatus, ConsumersOfQueue, Cursor, ListConsumers,
        },
        monitor::GROUP_SHIFT,
    },
};
use tanda_runtime::client::ClientError;
use tokio::time::timeout;

use super::{
    channels::channel_name,
    clients::{Client, Clients},
    find_vhost,
    list::{Listed, in_background, merge},
    selection::Access,
};
use crate::http::{
    Api, ApiState,
    auth::AuthContext,
    body::Json,
    cluster::{self, quorum},
    pagination::{LIST_OPTIONS, Pages, Part, Query, Row, SortKey, Spread, bad_query},
    peers::Missing,
    problem::Problem,
    routes::Routes,
};
use crate::listing;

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

/// A queue's first `max` consumers. The caller checks that the principal may see the queue.
pub(in crate::http) async fn of_queue(
    state: &ApiState,
    vhost: VhostId,
    name: &str,
    max: usize,
) -> Result<(Missing, QueueConsumers), Problem> {
    let queue = name.to_owned();
    let found = state
        .client
        .ask(ConsumersOfQueue { vhost, queue, max })
        .await?;
    let found = found.map_err(|QueueNotFound| Problem::queue_not_found(name))?;
    let (rows, missing) = with_clients(state, found.consumers).await?;
    let consumers = QueueConsumers {
        consumers: rows.iter().map(Row::json).collect(),
        total: found.total,
        missing_nodes: missing.nodes(),
    };
    Ok((missing, consumers))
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
    in_background(move || {
        let access = Access::to_see(&auth.principal);
        rows.retain(|it| match &it.client {
            Some(client) => access.includes(&client.owner, &it.vhost),
            None => auth.principal.can_monitor_vhost(&it.vhost),
        });
        let pages = || Pages::read(query.0.as_deref());
        let part = Part::of(pages()?, &rows, |_| 0, Spread::OneNode)?;
        merge(pages()?, once(part), missing)
    })
    .await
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

/// If all nodes answer, a connection that none has is closing, and its consumers are omitted.
async fn with_clients(
    state: &ApiState,
    consumers: Vec<ConsumerInfo>,
) -> Result<(Vec<ConsumerRow>, Missing), Problem> {
    let (clients, missing) = Clients::of(state, &consumers).await?;
    let vhosts = match missing.is_empty() {
        true => Vec::new(),
        false => listing::vhosts(&state.client).await?,
    };
    let vhosts: BTreeMap<_, _> = vhosts.into_iter().map(|it| (it.id, it.name)).collect();
    let now = state.clock.wall_now();
    let rows = consumers.into_iter().filter_map(|info| {
        Some(match clients.0.get(&info.conn) {
            Some(client) => ConsumerRow::new(client, info, now),
            None => ConsumerRow {
                client: None,
                vhost: vhosts.get(&info.vhost)?.clone(),
                now,
                info,
            },
        })
    });
    Ok((rows.collect(), missing))
}

pub(super) struct ConsumerRow {
    /// `None` if the consumer's node did not answer.
    client: Option<Arc<Client>>,
    vhost: String,
    now: Millis,
    info: ConsumerInfo,
}

impl ConsumerRow {
    pub(super) fn new(client: &Arc<Client>, info: ConsumerInfo, now: Millis) -> Self {
        Self {
            client: Some(Arc::clone(client)),
            vhost: client.vhost.clone(),
            now,
            info,
        }
    }

    fn channel_details(&self) -> ChannelDetails {
        let number = self.info.channel;
        let Some(client) = &self.client else {
            return ChannelDetails {
                number,
                ..ChannelDetails::default()
            };
        };
        ChannelDetails {
            name: channel_name(&client.name, number),
            number,
            connection_name: client.name.clone(),
            client_name: client.given_name.clone(),
            node: client.node.clone(),
            peer_host: client.peer.ip().to_string(),
            peer_port: client.peer.port(),
            user: client.owner.name.clone(),
        }
    }
}

impl Row for ConsumerRow {
    type Json = Consumer;

    /// The `name` filter selects consumers by their queue.
    fn name(&self) -> &str {
        &self.info.queue
    }

    fn json(&self) -> Consumer {
        let info = &self.info;
        let protocol = self.client.as_ref().map(|it| it.protocol.as_str());
        let is_standby = info.status == ConsumerStatus::Standby;
        let priority = (info.priority != 0).then(|| ("x-priority".into(), info.priority.into()));
        Consumer {
            consumer_tag: info.tag.to_string(),
            queue: ConsumedQueue {
                name: info.queue.to_string(),
                vhost: self.vhost.clone(),
            },
            channel_details: self.channel_details(),
            protocol: protocol.unwrap_or_default().to_owned(),
            ack_required: info.lease != LeaseMode::NoAck,
            exclusive: info.exclusive,
            active: !is_standby,
            activity_status: match (is_standby, info.is_single_active) {
                (true, _) => ActivityStatus::Waiting,
                (false, true) => ActivityStatus::SingleActive,
                (false, false) => ActivityStatus::Up,
            },
            state: match info.status {
                ConsumerStatus::Ready => ConsumerState::Ready,
                ConsumerStatus::Standby => ConsumerState::Standby,
                ConsumerStatus::AtPrefetch => ConsumerState::AtPrefetch,
                ConsumerStatus::AtSharedPrefetch => ConsumerState::AtSharedPrefetch,
                ConsumerStatus::NotReading => ConsumerState::NotReading,
                ConsumerStatus::AtUnackedShare => ConsumerState::AtMemoryShare,
                ConsumerStatus::WaitsForMemory => ConsumerState::WaitingForMemory,
                ConsumerStatus::Cancelled | ConsumerStatus::Fetching => ConsumerState::Cancelled,
            },
            prefetch_count: info.prefetch.unwrap_or(0),
            consumer_timeout: info.ack_timeout_ms.unwrap_or(0),
            arguments: priority.into_iter().collect(),
            messages_unacknowledged: info.unacked,
            oldest_unacknowledged: info.oldest_unacked.map(|it| OldestUnacknowledged {
                id: it.id.to_string(),
                age_ms: it.since.until(self.now),
            }),
            unacknowledged_is_partial: info.is_partial,
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let info = &self.info;
        Some(match path {
            "consumer_tag" => (&*info.tag).into(),
            "queue.name" => (&*info.queue).into(),
            "queue.vhost" => self.vhost.as_str().into(),
            "messages_unacknowledged" => u64::from(info.unacked).into(),
            _ => return None,
        })
    }
}
