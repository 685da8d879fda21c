//! One connection in the registry.

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tanda_model::{ConnId, Meter, Millis};
use tanda_session::status::{ChannelStatus, Status};

use crate::{listen::TlsDetails, shard::Mailbox};

/// An open connection and its latest status.
#[derive(Debug)]
pub struct Entry {
    /// The connection's ID in the engine.
    pub conn: ConnId,
    /// `client address -> broker address`, as in RabbitMQ.
    pub name: String,
    /// Its protocol and addresses.
    pub transport: Transport,
    /// When the client connected.
    pub connected_at: Millis,
    snapshot: Mutex<Arc<Snapshot>>,
    /// Set when an operator closes the connection.
    close_reason: OnceLock<String>,
    mailbox: Arc<Mailbox>,
}

/// How a client is connected.
#[derive(Clone, Copy, Debug)]
pub struct Transport {
    /// The protocol's name for operators, such as `AMQP 0-9-1`.
    pub protocol: &'static str,
    /// The client's address.
    pub peer: SocketAddr,
    /// The proxy that reported `peer`.
    pub proxy: Option<SocketAddr>,
    /// The broker's address.
    pub local: SocketAddr,
    /// `None` without TLS.
    pub tls: Option<TlsDetails>,
}

/// A connection's state at one time.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// What the session reports.
    pub session: Status,
    /// Whether `session.user` names a user, and not an API key or an anonymous client.
    pub is_user: bool,
    /// Whether a resource alarm blocks the client.
    pub is_blocked: bool,
    /// Bytes of the protocol, without TLS or WebSocket framing.
    pub received: Meter,
    /// Counted like `received`.
    pub sent: Meter,
    /// One for each of `session.channels`.
    pub channel_meters: Vec<ChannelMeters>,
}

/// A channel's message counters with their rates.
#[derive(Clone, Copy, Debug, Default)]
pub struct ChannelMeters {
    /// Messages from the client.
    pub published: Meter,
    /// Publishes that the broker has confirmed.
    pub confirmed: Meter,
    /// Messages to the client.
    pub delivered: Meter,
    /// Deliveries that the client has acknowledged.
    pub acked: Meter,
}

impl Entry {
    pub(super) fn new(
        conn: ConnId,
        transport: Transport,
        connected_at: Millis,
        mailbox: Arc<Mailbox>,
    ) -> Self {
        Self {
            conn,
            name: transport.connection_name(),
            transport,
            connected_at,
            snapshot: Mutex::default(),
            close_reason: OnceLock::new(),
            mailbox,
        }
    }

    /// The latest published state. Its counters are at most a second old.
    pub fn status(&self) -> Arc<Snapshot> {
        Arc::clone(&self.snapshot.lock())
    }

    pub(super) fn publish(&self, snapshot: Snapshot) {
        *self.snapshot.lock() = Arc::new(snapshot);
    }

    pub(super) fn request_close(&self, reason: &str) {
        self.close_reason.get_or_init(|| reason.to_owned());
        self.mailbox.call();
    }

    pub(super) fn close_reason(&self) -> Option<&str> {
        self.close_reason.get().map(String::as_str)
    }
}

impl Transport {
    /// See [`Entry::name`].
    pub fn connection_name(&self) -> String {
        format!("{} -> {}", self.peer, self.local)
    }
}

impl Snapshot {
    /// The meters of `channel` at `now`, continuing those of this earlier snapshot.
    pub(super) fn advance_channel(&self, now: Millis, channel: &ChannelStatus) -> ChannelMeters {
        let channels = &self.session.channels;
        let index = channels
            .binary_search_by_key(&(channel.number, channel.epoch), |it| (it.number, it.epoch));
        let before = index.ok().and_then(|it| self.channel_meters.get(it));
        let before = before.copied().unwrap_or_default();
        ChannelMeters {
            published: advance(before.published, now, channel.published),
            confirmed: advance(before.confirmed, now, channel.confirmed),
            delivered: advance(before.delivered, now, channel.delivered),
            acked: advance(before.acked, now, channel.acked),
        }
    }
}

/// Raises a meter to `total`.
pub(super) fn advance(mut meter: Meter, now: Millis, total: u64) -> Meter {
    meter.add(now, total.saturating_sub(meter.total()));
    meter
}
