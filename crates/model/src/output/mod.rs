//! Events that the engine sends to connections.

mod wall_time;

use core::fmt;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::messaging::settle::holder_of;
use crate::{
    AdminReply, ConnId, Content, Form, GetError, Got, KvError, KvReply, Lsn, MessageId, Millis,
    PublishResult, QueueId, Reasons, SettleResult, Span, SubscribeError, TopologyError, VhostId,
    WatchedMessage,
};

/// An effect. It may be released only when the log is durable up to `after`.
#[derive(Clone, Debug)]
pub struct Output {
    /// The destination connection.
    pub conn: ConnId,
    /// The log position to wait for.
    pub after: Lsn,
    /// The event.
    pub event: Event,
}

/// An event for a session, grouped by family so that code can skip a family as a whole. A token
/// is the one that the session chose for the request, subscription or watch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// An event about queued messages or a subscription.
    Queue(u32, QueueEvent),
    /// Reply to a key-value command.
    Kv {
        /// The request's token.
        token: u32,
        /// The virtual host.
        vhost: VhostId,
        /// The command's result.
        result: Result<KvReply, KvError>,
    },
    /// An event of a watch.
    Watch(u32, WatchEvent),
    /// Reply to `Admin`.
    Admin {
        /// The request's token.
        token: u32,
        /// The reply.
        reply: Box<AdminReply>,
    },
    /// The connection must stop publishing, for this reason, or may publish again (`None`).
    Blocked(Option<String>),
    /// The log failed, so nothing more can be confirmed. The outcome of the token's request, if
    /// any, is unknown.
    StorageFailed {
        /// The request's token.
        token: u32,
    },
    /// The cluster could not answer the token's request. The connection stays open.
    Unavailable {
        /// The request's token.
        token: u32,
        /// Whether the request may have taken effect.
        outcome: Outcome,
    },
}

/// What became of a request that the cluster could not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The request had no effect, so the client may repeat it.
    NotExecuted,
    /// The request may have taken effect.
    Unknown,
    /// The request had no effect, because its queue is in another group. Sessions never see this.
    Elsewhere,
    /// One group refused its part of a transaction, and others may have committed theirs.
    Partial,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotExecuted | Self::Elsewhere => {
                "no leader was available in time; the request was not executed"
            }
            Self::Unknown => "this node lost its leader; the outcome of the request is unknown",
            Self::Partial => {
                "a queue refused a message or a late acknowledgement, and queues in other groups \
                 may have committed their part; the outcome of the request is unknown"
            }
        })
    }
}

/// An event caused by a [`crate::QueueRequest`] or a subscription. A list of results has one entry
/// per item, in request order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QueueEvent {
    /// Reply to `Publish`.
    Published(Vec<PublishResult>),
    /// Precedes a `Published` or `Committed` whose rejected messages have a text.
    Reasons(Reasons),
    /// Precedes a `Published` or `Committed` of the meta group: the queues in other groups that
    /// must get each item. Sessions never see this.
    Routed(Vec<(u32, QueueId)>),
    /// Precedes a `Published`, or the `Subscribed` of a `Resume` that any node may serve: the
    /// groups of the queues that the request names.
    Placed(Vec<(Arc<str>, crate::GroupId)>),
    /// The queue of the consumer with this number is in another group. Sessions never see this.
    Left(u64),
    /// Reply to `Settle`.
    Settled(Vec<SettleResult>),
    /// Reply to `Transaction`. If any result is an error, nothing took effect.
    Committed(Vec<PublishResult>, Vec<SettleResult>),
    /// Reply to `Get`.
    Got(Result<Got, GetError>),
    /// Reply to `Subscribe`, with the consumer's number and its queue; precedes its deliveries.
    Subscribed(u64, QueueId),
    /// Reply to a rejected `Subscribe`.
    SubscribeFailed(SubscribeError),
    /// Messages for a subscription.
    Delivery(DeliveryBatch),
    /// The broker ended a subscription.
    SubscriptionEnded(SubscriptionEnd),
    /// A cancellation has removed a message that this [worker](crate::SubRequest::Resume) holds.
    Cancelled(MessageId),
}

/// An event of a watch on a topic exchange.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WatchEvent {
    /// Reply to `Start`; precedes the first `Message`.
    Started(Result<(), TopologyError>),
    /// A message for the watch.
    Message(Box<WatchedMessage>),
    /// The watch ended because its exchange was deleted.
    Ended,
}

/// Why the broker ended a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubscriptionEnd {
    /// The queue was deleted.
    QueueDeleted,
    /// This other node leads the queue now; see [`crate::SubscribeSpec::needs_leader`].
    NotLeader(crate::NodeId),
    /// A delivery stayed unacknowledged for too long; all the consumer's messages were requeued.
    AckTimedOut {
        /// [`crate::SubscribeSpec::ack_timeout_ms`]
        timeout_ms: u64,
    },
    /// Deliveries may have been lost, so the worker must [resume](crate::SubRequest::Resume) again.
    Interrupted,
}

/// Messages delivered together to one subscription, leased in the same instant.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DeliveryBatch {
    /// The broker's number for the consumer that holds the leases.
    pub consumer: u64,
    /// The queue.
    pub queue_id: QueueId,
    /// The queue's name.
    pub queue: Arc<str>,
    /// When the messages were leased.
    pub leased_at: Millis,
    /// When the leases end; `Millis(u64::MAX)` if they last as long as the connection.
    pub lease_expires_at: Millis,
    /// Converts the batch's times for the client. The client's node sets it.
    #[serde(skip)]
    pub wall_offset: crate::WallOffset,
    /// The messages, in delivery order.
    pub items: Vec<DeliveryItem>,
    /// The items' fairness keys, concatenated, after [`Self::NEEDS_MARKER`] if that applies.
    #[serde(with = "tanda_base::as_bytes")]
    pub keys: Vec<u8>,
    /// The batch is charged to throttles: call `Engine::released` when it is sent.
    pub throttled: bool,
    /// The queue counts job types: call `Conditions::on_contents` once the contents are read.
    #[serde(skip)]
    pub has_types: bool,
    /// What consumers receive as `x-delivery-count`.
    pub delivery_count: DeliveryCount,
    /// Buffers holding the contents. The node adds those stored in the log.
    pub chunks: Vec<Bytes>,
}

/// What `x-delivery-count` counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeliveryCount {
    /// Consumers do not receive the header.
    #[default]
    Off,
    /// All earlier deliveries.
    Requeues,
    /// The failed deliveries.
    Failures,
}

impl DeliveryBatch {
    /// The first byte of [`Self::keys`] if deliveries get a [`crate::content::delivery_marker`]. No
    /// UTF-8 text has this byte, and nodes of every release pass it on.
    pub const NEEDS_MARKER: u8 = 0xff;

    /// The [`Self::consumer`] of a peek, which matches no lease.
    pub const PEEK: u64 = u64::MAX;

    /// Whether the deliveries get a [`crate::content::delivery_marker`].
    #[must_use]
    #[inline]
    pub fn needs_marker(&self) -> bool {
        self.keys.first() == Some(&Self::NEEDS_MARKER)
    }

    /// When a message was enqueued, in wall time.
    #[must_use]
    #[inline]
    pub const fn enqueued_at(&self, item: &DeliveryItem) -> Millis {
        self.wall_offset.to_wall(item.id.enqueued_at())
    }

    /// The consumer id to use when settling these messages.
    #[must_use]
    pub fn holder(&self) -> u32 {
        holder_of(self.consumer)
    }

    /// The content (headers and payload) of an item, once the node has resolved it.
    #[must_use]
    pub fn content(&self, item: &DeliveryItem) -> &[u8] {
        let content = self.stored_content(item);
        if item.has_attributes {
            Content::new(item.form, content).without_attributes()
        } else {
            content
        }
    }

    /// [`Self::content`] with the attributes, which consumers must not receive.
    #[inline]
    #[must_use]
    pub fn stored_content(&self, item: &DeliveryItem) -> &[u8] {
        let start = item.start as usize;
        self.chunks
            .get(item.chunk as usize)
            .and_then(|chunk| chunk.get(start..start.checked_add(item.len as usize)?))
            .unwrap_or_default()
    }

    /// A handle to `part` of an item's content, if the item is too large to copy.
    ///
    /// # Panics
    /// If `part` is not a slice of [`Self::content`].
    #[inline]
    #[must_use]
    pub fn shared(&self, item: &DeliveryItem, part: &[u8]) -> Option<Bytes> {
        let chunk = item
            .is_shared()
            .then(|| self.chunks.get(item.chunk as usize))??;
        Some(chunk.slice_ref(part))
    }

    /// The fairness key of an item; empty for the unkeyed group.
    #[must_use]
    pub fn fairness_key(&self, item: &DeliveryItem) -> &str {
        item.fairness_key.text(&self.keys)
    }

    /// An item's `x-delivery-count`; 0 if it has none.
    #[inline]
    #[must_use]
    pub const fn returns(&self, item: &DeliveryItem) -> u32 {
        match self.delivery_count {
            DeliveryCount::Off => 0,
            DeliveryCount::Requeues => item.deliveries.saturating_sub(1),
            DeliveryCount::Failures => item.attempts.saturating_sub(1),
        }
    }

    /// Bytes charged to the connection's outbound budget.
    #[must_use]
    #[inline]
    pub fn budget_bytes(&self) -> u64 {
        self.items.iter().map(DeliveryItem::budget_bytes).sum()
    }
}

/// One delivered message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryItem {
    /// The message id.
    pub id: MessageId,
    /// The content's log position; [`DeliveryItem::RESOLVED`] if `chunk` is already set.
    pub at: Lsn,
    /// Length of the content, including script attributes.
    pub len: u32,
    /// The content layout.
    pub form: Form,
    /// The content has script attributes ([`Content::attributes`]).
    pub has_attributes: bool,
    /// False if the message was removed on delivery or only peeked at.
    pub is_leased: bool,
    /// The headers that its throttles need were corrupt. The node sends no such item, also if it
    /// can read the content by then.
    #[serde(skip)]
    pub is_unchecked: bool,
    /// Index into [`DeliveryBatch::chunks`].
    pub chunk: u32,
    /// First byte of the content inside that chunk.
    pub start: u32,
    /// Range in [`DeliveryBatch::keys`].
    pub fairness_key: Span,
    /// The message's weight.
    pub weight: u32,
    /// Failed deliveries plus one.
    pub attempts: u32,
    /// Deliveries including this one, failed or not. Reset by a redrive, and by a restart on a fast
    /// queue.
    pub deliveries: u32,
    /// Number of redrives.
    pub redrives: u32,
    /// The engine's throttle permit; 0 if there is none or the item was sent.
    pub permit: u32,
}

impl DeliveryItem {
    /// The `at` of a content that is not in the log.
    pub const RESOLVED: Lsn = Lsn(u64::MAX);

    /// Fixed per-item charge to the outbound budget, approximating its wire metadata.
    pub const OVERHEAD_BYTES: u64 = 96;
    /// From this size on, all deliveries of a content use one buffer, which no session copies.
    pub const SHARED_BYTES_MIN: u32 = 1 << 20;
    /// A session encodes about this much of a shared content at a time.
    pub const PIECE_BYTES: usize = 64 << 10;

    /// Whether the content has [`Self::SHARED_BYTES_MIN`] or more.
    #[inline]
    #[must_use]
    pub const fn is_shared(&self) -> bool {
        self.len >= Self::SHARED_BYTES_MIN
    }

    /// Bytes charged to the connection's outbound budget.
    #[must_use]
    #[inline]
    pub fn budget_bytes(&self) -> u64 {
        u64::from(self.len) + Self::OVERHEAD_BYTES
    }
}
