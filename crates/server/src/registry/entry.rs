//! One connection in the registry.

use std::{
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tanda_engine::{ConnId, Meter, Millis};
use tanda_session::status::{ChannelStatus, Status};

use crate::{listen::TlsDetails, shard::Mailbox};

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) conn: ConnId,
    /// `client address -> broker address`, as in RabbitMQ.
    pub(crate) name: String,
    pub(crate) transport: Transport,
    pub(crate) connected_at: Millis,
    snapshot: Mutex<Arc<Snapshot>>,
    /// Set when an operator closes the connection.
    close_reason: OnceLock<String>,
    mailbox: Arc<Mailbox>,
}

/// How a client is connected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transport {
    /// The protocol's name for operators, such as `AMQP 0-9-1`.
    pub(crate) protocol: &'static str,
    pub(crate) peer: SocketAddr,
    pub(crate) local: SocketAddr,
    pub(crate) tls: Option<TlsDetails>,
}

/// A connection's state at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) session: Status,
    /// Whether `session.user` names a user, and not an API key or an anonymous client.
    pub(crate) is_user: bool,
    /// Whether a resource alarm blocks the client.
    pub(crate) is_blocked: bool,
    /// Bytes of the protocol, without TLS or WebSocket framing.
    pub(crate) received: Meter,
    pub(crate) sent: Meter,
    /// One for each of `session.channels`.
    pub(crate) channel_meters: Vec<ChannelMeters>,
}

/// A channel's message counters with their rates.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChannelMeters {
    pub(crate) published: Meter,
    pub(crate) confirmed: Meter,
    pub(crate) delivered: Meter,
    pub(crate) acked: Meter,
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
    pub(crate) fn status(&self) -> Arc<Snapshot> {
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
    pub(crate) fn connection_name(&self) -> String {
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
