//! Lists consumers: the engine describes them, and the registry names their connections.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use tanda_api::{
    connection::{
        ActivityStatus, ChannelDetails, ConsumedQueue, Consumer, ConsumerState,
        OldestUnacknowledged, QueueConsumers,
    },
    topology::Listing,
};
use tanda_engine::{
    LeaseMode, Millis, QueueNotFound, VhostId,
    manage::consumers::{
        CONSUMERS_MAX, ConsumerInfo, ConsumerStatus, ConsumersOfQueue, Cursor, ListConsumers,
    },
};

use super::{Api, find_vhost, respond_with_list, row::ConnectionRow};
use crate::http::{
    ApiState,
    auth::AuthContext,
    body::Json,
    cluster,
    pagination::{LIST_OPTIONS, Query, Row, SortKey, bad_query},
    problem::Problem,
    routes::Routes,
};
use crate::listing;

/// Consumers of a queue that are returned by default.
const LIMIT_DEFAULT: usize = 100;

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/consumers", "/api/consumers/{vhost}"] {
        let route = routes.get(path, "List consumers", list);
        route.query(LIST_OPTIONS).returns::<Listing<Consumer>>();
    }
    let path = "/api/tanda/vhosts/{vhost}/queues/{name}/consumers";
    let route = routes.get(path, "List a queue's consumers", list_of_queue);
    route.query(&[("limit", "Consumers to return, at most 1024; 100 by default")]);
}

/// A queue's first `max` consumers. The caller checks that the principal may see the queue.
pub(in crate::http) async fn of_queue(
    state: &ApiState,
    vhost: VhostId,
    name: &str,
    max: usize,
) -> Result<QueueConsumers, Problem> {
    let queue = name.to_owned();
    let found = state
        .admin
        .ask(ConsumersOfQueue { vhost, queue, max })
        .await?;
    let found = found.map_err(|QueueNotFound| Problem::queue_not_found(name))?;
    let rows = with_connections(state, found.consumers).await?;
    Ok(QueueConsumers {
        consumers: rows.iter().map(Row::json).collect(),
        total: found.total,
    })
}

async fn list(
    State(state): Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Result<Response, Problem> {
    auth.check(auth.principal.can_manage(), "consumers", "")?;
    let vhost = match vhost {
        Some(Path(name)) => Some(find_vhost(&state, &auth, &name).await?),
        None => None,
    };
    let mut consumers = Vec::new();
    let mut next = Some(Cursor::default());
    while let Some(from) = next {
        let slice = state.admin.ask(ListConsumers { vhost, from }).await?;
        consumers.extend(slice.consumers);
        next = slice.next;
    }
    let mut rows = with_connections(&state, consumers).await?;
    rows.retain(|it| match &it.connection {
        Some(connection) => connection.is_visible_to(&auth.principal),
        None => auth.principal.can_monitor_vhost(&it.vhost),
    });
    respond_with_list(&query, move || rows).await
}

async fn list_of_queue(
    State(state): Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    query: RawQuery,
) -> Result<Json<QueueConsumers>, Problem> {
    let may = auth.principal.has_any_permission(&vhost, &name);
    auth.check(may, "consumers", &name)?;
    let limit = Query::read(query.0.as_deref())?.number("limit")?;
    let limit = limit.unwrap_or(LIMIT_DEFAULT);
    if limit > CONSUMERS_MAX {
        let text = format!("limit is {limit}, but the maximum is {CONSUMERS_MAX}");
        return Err(bad_query(text));
    }
    let vhost = find_vhost(&state, &auth, &vhost).await?;
    Ok(Json(of_queue(&state, vhost, &name, limit).await?))
}

/// A single node omits the consumers whose connections are closing. In a cluster, a connection that
/// is not registered here belongs to another node.
async fn with_connections(
    state: &ApiState,
    consumers: Vec<ConsumerInfo>,
) -> Result<Vec<ConsumerRow>, Problem> {
    let vhosts = match state.shard.cluster() {
        Some(_) => listing::vhosts(&state.admin).await?,
        None => Vec::new(),
    };
    let vhosts: BTreeMap<_, _> = vhosts.into_iter().map(|it| (it.id, it.name)).collect();
    let (node, now) = (Arc::from(cluster::own_name(state)), state.clock.wall_now());
    let rows = consumers.into_iter().filter_map(|info| {
        Some(match state.registry.find(info.conn) {
            Some(entry) => ConsumerRow::new(ConnectionRow::new(entry, &node, &state.clock), info),
            None => ConsumerRow {
                connection: None,
                vhost: vhosts.get(&info.vhost)?.clone(),
                now,
                info,
            },
        })
    });
    Ok(rows.collect())
}

pub(super) struct ConsumerRow {
    /// `None` if the consumer is connected to another node.
    connection: Option<ConnectionRow>,
    vhost: String,
    now: Millis,
    info: ConsumerInfo,
}

impl ConsumerRow {
    pub(super) fn new(connection: ConnectionRow, info: ConsumerInfo) -> Self {
        Self {
            vhost: connection.status.session.vhost.clone(),
            now: connection.wall_offset.to_wall(connection.now),
            connection: Some(connection),
            info,
        }
    }

    fn channel_details(&self) -> ChannelDetails {
        let number = self.info.channel;
        let Some(connection) = &self.connection else {
            return ChannelDetails {
                number,
                ..ChannelDetails::default()
            };
        };
        let ConnectionRow {
            entry,
            status,
            node,
            ..
        } = connection;
        ChannelDetails {
            name: connection.channel_name(number),
            number,
            connection_name: entry.name.clone(),
            node: node.to_string(),
            peer_host: entry.transport.peer.ip().to_string(),
            peer_port: entry.transport.peer.port(),
            user: status.session.user.clone(),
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
        let protocol = self
            .connection
            .as_ref()
            .map(|it| it.entry.transport.protocol);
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
