//! A connection as one request sees it.

use std::sync::Arc;

use serde_json::Value;
use tanda_api::{
    connection::{Connection, ConnectionState},
    rates::Rate,
};
use tanda_model::Millis;
use tanda_runtime::{
    clock::Clock,
    registry::{Entry, Snapshot},
};
use tokio_rustls::rustls::ProtocolVersion;

use crate::arguments;
use crate::http::protocol::{Row, SortKey};
use crate::http::views::{clients::client_name, connection_names::Names};

#[derive(Debug)]
pub(super) struct ConnectionRow<'a> {
    pub(super) entry: Arc<Entry>,
    pub(super) status: Arc<Snapshot>,
    pub(super) name: String,
    /// The name of this node.
    pub(super) node: &'a str,
    /// The time of the request.
    pub(super) now: Millis,
    /// Unix time in milliseconds.
    pub(super) connected_at: u64,
}

impl<'a> ConnectionRow<'a> {
    pub(super) fn new(entry: Arc<Entry>, names: &'a Names, clock: &Clock) -> Self {
        Self {
            status: entry.status(),
            name: names.name(&entry.name, entry.transport.local).into_owned(),
            node: &names.node,
            now: clock.now(),
            connected_at: clock.wall_offset().to_wall(entry.connected_at).0,
            entry,
        }
    }
}

impl Row for ConnectionRow<'_> {
    type Json = Connection;

    fn name(&self) -> &str {
        &self.name
    }

    fn alias(&self) -> Option<String> {
        client_name(&self.status)
    }

    fn json(&self) -> Connection {
        let (transport, session) = (&self.entry.transport, &self.status.session);
        let mut properties = arguments::decode(&session.client_properties);
        let properties = properties.as_object_mut().map(std::mem::take);
        let client_properties = properties.unwrap_or_default();
        let given_name = client_properties.get("connection_name");
        let received = self.status.received.read(self.now);
        let sent = self.status.sent.read(self.now);
        Connection {
            name: self.name.clone(),
            user_provided_name: given_name.and_then(Value::as_str).map(str::to_owned),
            node: self.node.to_string(),
            kind: "network".to_owned(),
            state: if self.status.is_blocked {
                ConnectionState::Blocked
            } else {
                ConnectionState::Running
            },
            blocked_reason: session
                .blocked_reason
                .clone()
                .filter(|_| self.status.is_blocked),
            protocol: transport.protocol.to_owned(),
            user: session.user.clone(),
            vhost: session.vhost.clone(),
            auth_mechanism: Some(session.mechanism.to_owned()).filter(|it| !it.is_empty()),
            host: transport.local.ip().to_string(),
            port: transport.local.port(),
            peer_host: transport.peer.ip().to_string(),
            peer_port: transport.peer.port(),
            proxy_address: transport.proxy.map(|it| it.to_string()),
            ssl: transport.tls.is_some(),
            ssl_protocol: transport.tls.map(|it| tls_version(it.version).to_owned()),
            ssl_cipher: transport.tls.map(|it| format!("{:?}", it.cipher)),
            connected_at: self.connected_at,
            timeout: session.heartbeat_ms / 1000,
            frame_max: session.frame_max,
            channel_max: session.channel_max,
            channels: session.channels.len(),
            recv_oct: received.total,
            recv_oct_details: Rate {
                rate: received.rate(),
            },
            send_oct: sent.total,
            send_oct_details: Rate { rate: sent.rate() },
            client_properties,
        }
    }

    fn sort_key(&self, path: &str) -> Option<SortKey<'_>> {
        let status = &*self.status;
        Some(match path {
            "user" => status.session.user.as_str().into(),
            "vhost" => status.session.vhost.as_str().into(),
            "protocol" => self.entry.transport.protocol.into(),
            // "blocked" sorts before "running".
            "state" => u64::from(!status.is_blocked).into(),
            "connected_at" => self.connected_at.into(),
            "node" => self.node.into(),
            "channels" => (status.session.channels.len() as u64).into(),
            "recv_oct" => status.received.total().into(),
            "send_oct" => status.sent.total().into(),
            "recv_oct_details.rate" => status.received.read(self.now).rate_milli.into(),
            "send_oct_details.rate" => status.sent.read(self.now).rate_milli.into(),
            _ => return None,
        })
    }
}

/// The listeners offer no other versions.
fn tls_version(version: ProtocolVersion) -> &'static str {
    if version == ProtocolVersion::TLSv1_2 {
        "tlsv1.2"
    } else {
        "tlsv1.3"
    }
}
