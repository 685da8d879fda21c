//! The state with which a cluster node attaches a connection to a leader.

use serde::{Deserialize, Serialize};

use crate::{ConnId, ConnLimits, MessageId, NodeId, PoolChange, QueueId, SubscribeSpec, WatchSpec};

/// Identifies a connection in the whole cluster, under every leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The node that the client is connected to.
    pub node: NodeId,
    /// Differs at each start of that node.
    pub incarnation: u64,
    /// The connection's ID on that node.
    pub conn: ConnId,
}

/// What a connection had under the previous leader, or before its node lost the link.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Attachment {
    /// The connection. It regains its exclusive queues.
    pub origin: Origin,
    /// See [`crate::ConnRequest::Connect`].
    pub limits: ConnLimits,
    /// The budget bytes that [`crate::ConnRequest::Drained`] has yet to report.
    pub outbound_bytes: u64,
    /// The limited prefetch pools.
    pub pools: Vec<(u32, PoolChange)>,
    /// The subscriptions, and the other consumers that hold messages.
    pub consumers: Vec<AttachedConsumer>,
    /// The watches.
    pub watches: Vec<AttachedWatch>,
}

/// The kind of a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConsumerState {
    /// An active subscription.
    Live,
    /// A cancelled subscription with unacknowledged messages.
    Kept,
    /// Holds the unacknowledged messages that a connection fetched with `Get`.
    Getter,
}

/// A consumer of an [`Attachment`]. A subscription that cannot continue ends with
/// [`crate::SubscriptionEnd::QueueDeleted`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AttachedConsumer {
    /// The broker's number for the consumer, which it keeps.
    pub number: u64,
    /// The token of the consumer's events.
    pub token: u32,
    /// The kind of the consumer.
    pub state: ConsumerState,
    /// The queue. Another one may have the name in `spec` by now.
    pub queue: Option<QueueId>,
    /// The options with which the consumer started.
    pub spec: SubscribeSpec,
    /// The remaining credit; `None` = unlimited.
    pub credit: Option<u32>,
    /// The leases that end with the connection. Those that have ended meanwhile are ignored.
    pub held: Vec<HeldLease>,
}

/// One delivery of a message.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct HeldLease {
    /// The message.
    pub id: MessageId,
    /// [`crate::DeliveryItem::deliveries`]
    pub deliveries: u32,
    /// [`crate::DeliveryItem::redrives`]
    pub redrives: u32,
}

/// A watch of an [`Attachment`]. If its exchange is gone, it ends with
/// [`crate::WatchEvent::Ended`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AttachedWatch {
    /// The token of the watch's events.
    pub token: u32,
    /// The options with which the watch started.
    pub spec: WatchSpec,
    /// The events that [`crate::WatchRequest::Drained`] has yet to report.
    pub in_flight: u32,
}

/// What remains of the graces in progress, in milliseconds. A planned move passes it to the next
/// engine, which would otherwise start them again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemainingGraces {
    /// The queues that wait for detached consumers.
    pub queues: Vec<(QueueId, RemainingGrace)>,
    /// The owners of exclusive queues.
    pub owners: Vec<(Origin, u64)>,
}

/// One queue of [`RemainingGraces`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemainingGrace {
    /// The messages that stay leased to detached consumers.
    pub leases: Vec<(MessageId, u64)>,
    /// `None` unless the queue waits for all its subscriptions.
    pub subscriptions_ms: Option<u64>,
    /// `None` unless the queue waits for its exclusive or single active consumer.
    pub sole_ms: Option<u64>,
}

impl RemainingGraces {
    /// Whether no grace is in progress.
    pub const fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.owners.is_empty()
    }

    /// An upper bound of the encoded size.
    pub fn weight_bytes(&self) -> usize {
        let of_queues = self.queues.iter().map(|(_, queue)| 1 + queue.leases.len());
        32 * (of_queues.sum::<usize>() + self.owners.len())
    }
}
