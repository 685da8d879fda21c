//! Lists AMQP channels.

use axum::{
    extract::{Path, RawQuery, State},
    response::Response,
};
use tanda_api::{
    connection::{Channel, ChannelState, ConnectionDetails},
    rates::MessageStats,
    topology::Listing,
};
use tanda_engine::manage::consumers::ConsumersOfConnection;
use tanda_session::status::ChannelStatus;

use super::{
    Api, COLUMNS, consumers::ConsumerRow, find, respond_with_item, respond_with_list,
    row::ConnectionRow, visible_in,
};
use crate::{
    http::{
        auth::AuthContext,
        pagination::{LIST_OPTIONS, Row, SortKey},
        problem::Problem,
        routes::Routes,
    },
    registry::ChannelMeters,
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
    State(state): Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let connections = visible_in(&state, &auth, vhost).await?;
    let rows = move || connections.iter().flat_map(channels_of).collect();
    respond_with_list(&query, rows).await
}

async fn list_of_connection(
    State(state): Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let connection = find(&state, &auth, &name)?;
    respond_with_list(&query, move || channels_of(&connection).collect()).await
}

async fn show(
    State(state): Api,
    auth: AuthContext,
    Path(name): Path<String>,
    query: RawQuery,
) -> Result<Response, Problem> {
    let (connection, _) = name.rsplit_once(" (").unwrap_or_default();
    let connection = find(&state, &auth, connection)?;
    let row = channels_of(&connection).find(|it| it.name == name);
    let row = row.ok_or_else(|| Problem::not_found(format!("there is no channel {name:?}")))?;
    let mut channel = row.json();
    let request = ConsumersOfConnection {
        conn: connection.entry.conn,
        channel: Some(channel.number),
    };
    let consumers = state.admin.ask(request).await?.into_iter();
    let consumers = consumers.map(|it| ConsumerRow::new(connection.clone(), it).json());
    channel.consumer_details = Some(consumers.collect());
    respond_with_item(&query, &channel)
}

struct ChannelRow {
    connection: ConnectionRow,
    /// The channel's position in the connection's status.
    index: usize,
    name: String,
}

fn channels_of(connection: &ConnectionRow) -> impl Iterator<Item = ChannelRow> {
    let channels = connection.status.session.channels.iter().enumerate();
    channels.map(|(index, channel)| ChannelRow {
        connection: connection.clone(),
        index,
        name: connection.channel_name(channel.number),
    })
}

impl ChannelRow {
    fn status(&self) -> (ChannelStatus, ChannelMeters) {
        let status = &self.connection.status;
        let channel = status.session.channels.get(self.index).copied();
        let meters = status.channel_meters.get(self.index).copied();
        channel.zip(meters).unwrap_or_default()
    }
}

impl Row for ChannelRow {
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
        } = &self.connection;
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
                name: entry.name.clone(),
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
        let ConnectionRow { status, now, .. } = &self.connection;
        let (channel, meters) = self.status();
        let number = match path {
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
