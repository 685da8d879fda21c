//! Messages to publish, and the outcome of a publish.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use tanda_wire::firemq::{Properties, Value};

use super::core::Returned;
use super::fields::Fields;
use crate::message::whole_ms;

/// A message to publish. Cheap to clone if it has few headers.
///
/// ```
/// use std::time::Duration;
/// use tanda_client::fire::Message;
///
/// let message = Message::to("events", "order.new")
///     .content_type("application/json")
///     .header("customer", "c-7")
///     .expires_after(Duration::from_secs(60))
///     .body(r#"{"total": 12}"#);
/// assert_eq!(message.key(), "order.new");
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Message {
    pub(crate) exchange: Arc<str>,
    pub(crate) key: Arc<str>,
    pub(crate) if_unroutable: Option<Unroutable>,
    pub(crate) is_transient: bool,
    pub(crate) is_resent: bool,
    texts: Vec<(Text, String)>,
    priority: u8,
    expiration_ms: u64,
    timestamp_s: u64,
    headers: Fields,
    pub(crate) body: Bytes,
}

/// The result of a publish that reaches no queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unroutable {
    Drop,
    Return,
    Fail,
}

/// A string-valued property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Text {
    ContentType,
    ContentEncoding,
    CorrelationId,
    ReplyTo,
    MessageId,
    Kind,
    UserId,
    AppId,
}

impl Message {
    /// Creates an empty message for an exchange and routing key.
    pub fn to(exchange: impl Into<Arc<str>>, key: impl Into<Arc<str>>) -> Self {
        Self {
            exchange: exchange.into(),
            key: key.into(),
            ..Self::default()
        }
    }

    /// Creates an empty message for a queue, routed through the default exchange. If the queue is
    /// missing, a confirmed publish fails with 312.
    pub fn to_queue(queue: impl Into<Arc<str>>) -> Self {
        Self::to("", queue)
    }

    /// Marks the message persistent, which is the default: in a durable queue it is written to disk
    /// and survives a server restart.
    #[must_use]
    pub const fn persistent(mut self) -> Self {
        self.is_transient = false;
        self
    }

    /// Lets the server keep the message only in memory.
    #[must_use]
    pub const fn transient(mut self) -> Self {
        self.is_transient = true;
        self
    }

    /// Marks the message mandatory: it is returned if unroutable ([`Published::Returned`]).
    #[must_use]
    pub const fn mandatory(mut self) -> Self {
        self.if_unroutable = Some(Unroutable::Return);
        self
    }

    /// Lets the default exchange drop the message if its queue is missing, as other exchanges do.
    #[must_use]
    pub const fn allow_unroutable(mut self) -> Self {
        self.if_unroutable = Some(Unroutable::Drop);
        self
    }

    /// Republishes the message if the connection is lost before its confirm. It may then arrive
    /// twice, unless its queue deduplicates.
    #[must_use]
    pub const fn resend_after_loss(mut self) -> Self {
        self.is_resent = true;
        self
    }

    /// Sets the MIME type of the body, such as `application/json`.
    #[must_use]
    pub fn content_type(self, text: impl Into<String>) -> Self {
        self.text(Text::ContentType, text.into())
    }

    /// Sets the encoding of the body, such as `gzip`.
    #[must_use]
    pub fn content_encoding(self, text: impl Into<String>) -> Self {
        self.text(Text::ContentEncoding, text.into())
    }

    /// Sets the id that correlates a reply with its request.
    #[must_use]
    pub fn correlation_id(self, text: impl Into<String>) -> Self {
        self.text(Text::CorrelationId, text.into())
    }

    /// Sets the reply address.
    #[must_use]
    pub fn reply_to(self, text: impl Into<String>) -> Self {
        self.text(Text::ReplyTo, text.into())
    }

    /// Sets the application's message id.
    #[must_use]
    pub fn message_id(self, text: impl Into<String>) -> Self {
        self.text(Text::MessageId, text.into())
    }

    /// Sets the `type` property.
    #[must_use]
    pub fn kind(self, text: impl Into<String>) -> Self {
        self.text(Text::Kind, text.into())
    }

    /// Sets the publishing user, which must match the connection's user.
    #[must_use]
    pub fn user_id(self, text: impl Into<String>) -> Self {
        self.text(Text::UserId, text.into())
    }

    /// Sets the publishing application's id.
    #[must_use]
    pub fn app_id(self, text: impl Into<String>) -> Self {
        self.text(Text::AppId, text.into())
    }

    /// Sets the priority, for queues with `x-max-priority`.
    #[must_use]
    pub const fn priority(mut self, priority: u8) -> Self {
        self.priority = priority;
        self
    }

    /// Sets the message TTL, with millisecond precision.
    #[must_use]
    pub fn expires_after(mut self, time: Duration) -> Self {
        self.expiration_ms = whole_ms(time);
        self
    }

    /// Sets the timestamp, with second precision.
    #[must_use]
    pub fn timestamp(mut self, time: SystemTime) -> Self {
        // Times before 1970 cannot be represented.
        self.timestamp_s = time
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| since.as_secs());
        self
    }

    /// Sets a header, replacing any with the same name.
    #[must_use]
    pub fn header<'a>(mut self, name: impl Into<String>, value: impl Into<Value<'a>>) -> Self {
        self.headers.insert(name.into(), &value.into());
        self
    }

    /// Replaces all headers.
    #[must_use]
    pub fn headers(mut self, headers: Fields) -> Self {
        self.headers = headers;
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// The target exchange; empty for the default exchange.
    #[must_use]
    pub fn exchange(&self) -> &str {
        &self.exchange
    }

    /// The routing key.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    fn text(mut self, property: Text, value: String) -> Self {
        match self.texts.iter_mut().find(|(known, _)| *known == property) {
            Some((_, known)) => *known = value,
            None => self.texts.push((property, value)),
        }
        self
    }

    /// Encodes the properties; no bytes if there are none.
    pub(crate) fn encode_properties(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let is_plain = self.texts.is_empty() && self.priority == 0;
        if is_plain && self.expiration_ms == 0 && self.timestamp_s == 0 {
            return out;
        }
        let mut properties = Properties {
            priority: self.priority,
            expiration_ms: self.expiration_ms,
            timestamp_s: self.timestamp_s,
            ..Properties::default()
        };
        for (property, value) in &self.texts {
            let field = match property {
                Text::ContentType => &mut properties.content_type,
                Text::ContentEncoding => &mut properties.content_encoding,
                Text::CorrelationId => &mut properties.correlation_id,
                Text::ReplyTo => &mut properties.reply_to,
                Text::MessageId => &mut properties.message_id,
                Text::Kind => &mut properties.kind,
                Text::UserId => &mut properties.user_id,
                Text::AppId => &mut properties.app_id,
            };
            *field = value;
        }
        properties.encode(&mut out);
        out
    }

    /// Encodes the headers; no bytes if there are none.
    pub(crate) fn encode_headers(&self) -> Vec<u8> {
        self.headers.encode()
    }
}

/// The outcome of a confirmed publish.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "a mandatory message may have been returned"]
pub enum Published {
    /// The server accepted the message: on disk if it is persistent and its queue durable,
    /// otherwise in memory. Unless it is mandatory, a named exchange may have dropped it.
    Taken,
    /// The mandatory message was unroutable.
    Returned(Box<Returned>),
}

impl Published {
    /// The message, if it was returned.
    #[must_use]
    pub fn returned(&self) -> Option<&Returned> {
        match self {
            Self::Taken => None,
            Self::Returned(returned) => Some(returned),
        }
    }
}
