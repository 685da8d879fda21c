//! Describes consumers with their connections.

use std::{collections::BTreeMap, sync::Arc};

use tanda_api::connection::{
    ActivityStatus, ChannelDetails, ConsumedQueue, Consumer, ConsumerState, OldestUnacknowledged,
    QueueConsumers,
};
use tanda_model::{
    LeaseMode, Millis, QueueNotFound, VhostId,
    manage::consumers::{ConsumerInfo, ConsumerStatus, ConsumersOfQueue},
};

use super::{
    clients::{Client, Clients},
    connection_names::channel_name,
};
use crate::http::peers::Missing;
use crate::http::protocol::{Problem, Row, SortKey};
use crate::http::state::ApiState;
use crate::{collections::CollectTree, listing};

/// A queue's first `max` consumers. The caller checks that the principal may see the queue.
pub(crate) async fn of_queue(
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

/// If all nodes answer, a connection that none has is closing, and its consumers are omitted.
pub(crate) async fn with_clients(
    state: &ApiState,
    consumers: Vec<ConsumerInfo>,
) -> Result<(Vec<ConsumerRow>, Missing), Problem> {
    let (clients, missing) = Clients::of(state, &consumers).await?;
    let vhosts = match missing.is_empty() {
        true => Vec::new(),
        false => listing::vhosts(&state.client).await?,
    };
    let vhosts: BTreeMap<_, _> = vhosts.into_iter().map(|it| (it.id, it.name)).collect_tree();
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

pub(crate) struct ConsumerRow {
    /// `None` if the consumer's node did not answer.
    pub(crate) client: Option<Arc<Client>>,
    pub(crate) vhost: String,
    now: Millis,
    info: ConsumerInfo,
}

impl ConsumerRow {
    pub(crate) fn new(client: &Arc<Client>, info: ConsumerInfo, now: Millis) -> Self {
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
            arguments: priority.into_iter().collect_tree(),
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
