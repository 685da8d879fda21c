//! Watches: best-effort subscriptions to topic exchanges.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Content, DeliveryItem, Form, Millis, VhostId};

/// A watch's options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchSpec {
    /// The exchange's virtual host.
    pub vhost: VhostId,
    /// A topic exchange; created as durable if it does not exist.
    pub exchange: String,
    /// A routing key pattern, as in bindings; at most 255 bytes.
    pub pattern: String,
    /// The pattern has no wildcards, and the exchange must exist.
    pub is_literal: bool,
    /// Maximum events in flight; further messages are dropped and counted.
    pub buffer: u32,
}

/// A message routed through a watched exchange.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchedMessage {
    /// Headers and payload in the layout of [`Content`], shared by all watches.
    pub content: Bytes,
    /// The content layout.
    pub form: Form,
    /// The routing key that matched.
    pub channel: Box<str>,
    /// When the message was published.
    pub published_at: Millis,
    /// Messages dropped for this watch since its previous event.
    pub dropped: u64,
}

impl WatchedMessage {
    /// Fixed cost of an event in the outbound budget.
    pub const OVERHEAD_BYTES: u64 = 128;

    /// Bytes charged to the connection's outbound budget.
    #[must_use]
    pub fn budget_bytes(&self) -> u64 {
        (self.content.len() + self.channel.len()) as u64 + Self::OVERHEAD_BYTES
    }

    /// See [`crate::DeliveryBatch::shared`].
    #[must_use]
    pub fn shared(&self, part: &[u8]) -> Option<Bytes> {
        let is_shared = self.content.len() >= DeliveryItem::SHARED_BYTES_MIN as usize;
        is_shared.then(|| self.content.slice_ref(part))
    }

    /// A view of the content.
    #[must_use]
    pub fn content(&self) -> Content<'_> {
        Content::new(self.form, &self.content)
    }
}
