//! Watches: best-effort subscriptions to topic exchanges.

use bytes::Bytes;

use crate::{Content, Form, Millis, VhostId};

/// A watch's terms.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchSpec {
    /// The exchange's virtual host.
    pub vhost: VhostId,
    /// A topic exchange; a durable one is made when there is none.
    pub exchange: String,
    /// Of routing keys, as in bindings; at most 255 bytes.
    pub pattern: String,
    /// Most events under way; what comes on top is lost, and counted.
    pub buffer: u32,
}

/// A message that passed a watched exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedMessage {
    /// Headers and payload, in the layout of [`Content`]; shared by all who watch.
    pub content: Bytes,
    /// Which layout that is.
    pub form: Form,
    /// The routing key that matched.
    pub channel: Box<str>,
    /// When it passed.
    pub published_at: Millis,
    /// Messages that the watch lost since its last event.
    pub dropped: u64,
}

impl WatchedMessage {
    /// Fixed cost of an event in the outbound budget.
    pub const OVERHEAD_BYTES: u64 = 128;

    /// What it weighs against the connection's outbound budget.
    #[must_use]
    pub fn budget_bytes(&self) -> u64 {
        (self.content.len() + self.channel.len()) as u64 + Self::OVERHEAD_BYTES
    }

    /// The message.
    #[must_use]
    pub fn content(&self) -> Content<'_> {
        Content::new(self.form, &self.content)
    }
}
