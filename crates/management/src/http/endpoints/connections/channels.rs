//! Lists AMQP channels.

use std::sync::Arc;

use axum::{
    extract::{Path, RawQuery},
    response::Response,
};
use serde::{Deserialize, Serialize};
use tanda_api::{
    connection::{Channel, ChannelState, ConnectionDetails},
    rates::MessageStats,
    topology::Listing,
};
use tanda_model::manage::consumers::ConsumersOfConnection;
use tanda_runtime::registry::ChannelMeters;
use tanda_session::status::ChannelStatus;

use super::{
    COLUMNS,
    find::find,
    list::{ListKind, ListRows, Listed},
    respond_with_item,
    row::ConnectionRow,
    visible_in,
};
use crate::http::auth::AuthContext;
use crate::http::peers::{Call, Nodes};
use crate::http::protocol::{LIST_OPTIONS, Problem, Row, SortKey};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::{
    clients::Client,
    connection_names::{Names, channel_name},
    connection_selection::Selection,
    consumers::ConsumerRow,
};

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/channels", "/api/vhosts/{name}/channels"] {
        let route = routes.get(path, "List channels", list);
        route.query(LIST_OPTIONS).returns::<Listing<Channel>>();
    }
    let path = "/api/connections/{name}/channels";
    let route = routes.get(path, "List a connection's channels", list_of_connection);
    route.query(LIST_OPTIONS).returns::<Listing<Channel>>();
    let route = routes.get("/api/channels/{name}", "Show a channel", show);
    route.query(COLUMNS).returns::<Channel>();
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Listed {
    let selection = visible_in(&state, &auth, vhost).await?;
    let list = ListRows::new(ListKind::Channels, selection, query);
    list.respond(&state, &auth.principal, Nodes::All).await
}

async fn list_of_connection(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let found = find(&state, &auth, &name).await?;
    let list = ListRows::new(ListKind::Channels, found.selection, query);
    let (missing, response) = list.respond(&state, &auth.principal, found.node).await?;
    missing.check(&format!("the channels of {name:?} are unknown"))?;
    Ok(response)
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let (connection, number) = name.rsplit_once(" (").unwrap_or_default();
    let found = find(&state, &auth, connection).await?;
    let not_found = || Problem::not_found(format!("there is no channel {name:?}"));
    let number = number.strip_suffix(')').and_then(|it| it.parse().ok());
    let call = ShowChannel {
        connection: found.selection,
        number: number.ok_or_else(not_found)?,
    };
    let replies = found.node.ask(&state, call).await?;
    let channel = replies.found(&format!("the channel {name:?}"))?;
    respond_with_item(&query, &channel.ok_or_else(not_found)?)
}

/// The engine tells a connection's consumers only to the node that has the connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ShowChannel {
    connection: Selection,
    number: u16,
}

impl Call for ShowChannel {
    const METHOD: &str = "connections.channel";
    type Reply = Option<Channel>;

    async fn answer(self, state: &ApiState) -> Result<Option<Channel>, Problem> {
        let Some(entry) = self.connection.entries(&state.registry).pop() else {
            return Ok(None);
        };
        let request = ConsumersOfConnection {
            conn: entry.conn,
            channel: Some(self.number),
        };
        let consumers = state.client.ask(request).await?.into_iter();
        let (names, now) = (Names::of(state), state.clock.wall_now());
        let client = Arc::new(Client::new(&entry, &names));
        let consumers = consumers.map(|it| ConsumerRow::new(&client, it, now).json());
        let connection = ConnectionRow::new(entry, &names, &state.clock);
        let row = channels_of(&connection).find(|it| it.status().0.number == self.number);
        Ok(row.map(|it| Channel {
            consumer_details: Some(consumers.collect()),
            ..it.json()
        }))
    }
}

pub(super) struct ChannelRow<'a> {
    connection: &'a ConnectionRow<'a>,
    /// The channel's position in the connection's status.
    index: usize,
    name: String,
}

pub(super) fn channels_of<'a>(
    connection: &'a ConnectionRow<'a>,
) -> impl Iterator<Item = ChannelRow<'a>> {
    let channels = connection.status.session.channels.iter().enumerate();
    channels.map(|(index, channel)| ChannelRow {
        connection,
        index,
        name: channel_name(&connection.name, channel.number),
    })
}

impl ChannelRow<'_> {
    pub(super) const fn connected_at(&self) -> u64 {
        self.connection.connected_at
    }

    fn status(&self) -> (ChannelStatus, ChannelMeters) {
        let status = &self.connection.status;
        let channel = status.session.channels.get(self.index).copied();
        let meters = status.channel_meters.get(self.index).copied();
        channel.zip(meters).unwrap_or_default()
    }
}

impl Row for ChannelRow<'_> {
    type Json = Channel;

    fn name(&self) -> &str {
        &self.name
    }

    fn json(&self) -> Channel {
        let ConnectionRow {
            entry,
            status,
            node,
            now,
            ..
        } = self.connection;
        let (channel, meters) = self.status();
        Channel {
            name: self.name.clone(),
            number: channel.number,
            node: node.to_string(),
            user: status.session.user.clone(),
            vhost: status.session.vhost.clone(),
            state: if channel.is_closing {
                ChannelState::Closing
            } else {
                ChannelState::Running
            },
            connection_details: ConnectionDetails {
                name: self.connection.name.clone(),
                peer_host: entry.transport.peer.ip().to_string(),
                peer_port: entry.transport.peer.port(),
            },
            confirm: channel.confirm,
            transactional: channel.transactional,
            prefetch_count: channel.prefetch,
            global_prefetch_count: channel.shared_prefetch,
            consumer_count: channel.consumers,
            messages_unacknowledged: channel.unacked,
            messages_unconfirmed: channel.unconfirmed,
            messages_uncommitted: channel.uncommitted,
            acks_uncommitted: channel.acks_uncommitted,
            message_stats: MessageStats::default()
                .publish(meters.published.read(*now))
                .confirm(meters.confirmed.read(*now))
                .deliver_get(meters.delivered.read(*now))
                .ack(meters.acked.read(*now)),
            consumer_details: None,
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let ConnectionRow { status, now, .. } = self.connection;
        let (channel, meters) = self.status();
        let number = match path {
            "node" => return Some(self.connection.node.into()),
            "user" => return Some(status.session.user.as_str().into()),
            "vhost" => return Some(status.session.vhost.as_str().into()),
            "consumer_count" => channel.consumers as u64,
            "messages_unacknowledged" => channel.unacked as u64,
            "messages_unconfirmed" => channel.unconfirmed,
            "message_stats.publish_details.rate" => meters.published.read(*now).rate_milli,
            "message_stats.deliver_get_details.rate" => meters.delivered.read(*now).rate_milli,
            "message_stats.ack_details.rate" => meters.acked.read(*now).rate_milli,
            _ => return None,
        };
        Some(number.into())
    }
}
