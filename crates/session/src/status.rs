//! What an open connection shows to operators.

use bytes::Bytes;
use tanda_model::Caller;
use tanda_wire::amqp::{Table, Value};

use crate::Actor;

/// Maximum size of the client properties that a connection keeps, as an encoded field table.
const CLIENT_PROPERTIES_BYTES_MAX: usize = 2048;

/// The part of a connection's status that is cheap enough to read after every call. When it
/// changes, the [`Status`] has changed in more than its counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Whether a resource alarm or a limit blocks the client.
    pub is_blocked: bool,
    /// Open channels.
    pub channels: u32,
    /// Channels opened so far; wraps.
    pub channels_opened: u32,
    /// Counts the requests that configure a channel or name the connection; wraps.
    pub revision: u32,
}

/// An open connection's settings and counters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The user's name, the API key's id, or `anonymous`.
    pub user: String,
    /// The name comes from a token, and so is not that of a stored user.
    pub is_token: bool,
    /// The virtual host's name.
    pub vhost: String,
    /// The login mechanism's name in its protocol; empty without a login.
    pub mechanism: &'static str,
    /// The negotiated heartbeat interval; 0 = none.
    pub heartbeat_ms: u64,
    /// The largest frame, in bytes.
    pub frame_max: u32,
    /// The negotiated channel limit; 0 in protocols without channels.
    pub channel_max: u16,
    /// The entries of an AMQP field table, with no nesting but one table of capabilities.
    pub client_properties: Bytes,
    /// Why publishes must wait, if they must.
    pub blocked_reason: Option<String>,
    /// The channels, by number.
    pub channels: Vec<ChannelStatus>,
}

/// An AMQP channel's settings and counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChannelStatus {
    /// The channel number.
    pub number: u16,
    /// Distinguishes the channels that reuse a number.
    pub epoch: u32,
    /// The broker has closed the channel and waits for the client's confirmation.
    pub is_closing: bool,
    /// Whether publisher confirms are on.
    pub confirm: bool,
    /// Whether transactions are on.
    pub transactional: bool,
    /// The prefetch count of each new consumer; 0 = unlimited.
    pub prefetch: u16,
    /// The prefetch count that all consumers share; 0 = unlimited.
    pub shared_prefetch: u16,
    /// The number of consumers.
    pub consumers: usize,
    /// Deliveries that the client has not settled.
    pub unacked: usize,
    /// Publishes that wait for their confirm.
    pub unconfirmed: u64,
    /// Publishes in the open transaction.
    pub uncommitted: usize,
    /// Settlements in the open transaction.
    pub acks_uncommitted: usize,
    /// Messages published so far.
    pub published: u64,
    /// Publishes answered with an ack or a nack so far.
    pub confirmed: u64,
    /// Messages delivered or fetched so far.
    pub delivered: u64,
    /// Messages acknowledged so far.
    pub acked: u64,
}

impl Status {
    /// The status of a connection that authenticates with an API key, if at all.
    pub(crate) fn of_caller(caller: Option<&Actor>, vhost: &str) -> Self {
        let (user, mechanism) = match caller {
            Some(Actor::User(identity, _)) => (identity.name().to_owned(), "HTTP"),
            Some(Actor::Token(identity, ..)) => (identity.name().to_owned(), "token"),
            Some(Actor::Caller(Caller::Key(key))) => (key.id.to_string(), "API key"),
            Some(Actor::Caller(Caller::Anyone)) | None => ("anonymous".to_owned(), ""),
        };
        Self {
            user,
            is_token: caller.and_then(Actor::token).is_some(),
            vhost: vhost.to_owned(),
            mechanism,
            ..Self::default()
        }
    }
}

/// Keeps the client properties that fit the size limit, in order.
///
/// Tools decode the well-known properties as texts and flags, so a property of another type is
/// dropped: one client could otherwise make the whole list of connections unreadable.
pub(crate) fn client_properties(table: Table<'_>) -> Bytes {
    let is_flags = |flags: Table<'_>| {
        let mut entries = flags.iter();
        entries.all(|it| it.is_ok_and(|it| matches!(it.value, Value::Bool(_))))
    };
    let mut kept = Vec::new();
    for entry in table.iter().map_while(Result::ok) {
        let is_valid = match (entry.key.as_bytes(), entry.value) {
            (b"capabilities", value) => matches!(value, Value::Table(it) if is_flags(it)),
            (b"connection_name" | b"platform" | b"product" | b"version", value) => {
                matches!(value, Value::LongString(_))
            }
            (_, value) => !matches!(value, Value::Table(_) | Value::Array(_)),
        };
        if is_valid && kept.len() + entry.raw.len() <= CLIENT_PROPERTIES_BYTES_MAX {
            kept.extend_from_slice(entry.raw);
        }
    }
    kept.into_boxed_slice().into()
}
