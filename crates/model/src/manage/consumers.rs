//! Consumers of all protocols.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{ConnId, LeaseMode, MessageId, Millis, QueueNotFound, VhostId};

family! { Consumers:
    /// Describes one slice of all consumers, by queue and then in subscription order.
    ListConsumers {
        /// Restricts the list to one virtual host.
        vhost: Option<VhostId>,
        /// The default for the first slice, and then [`ConsumerSlice::next`].
        from: Cursor,
    } -> ConsumerSlice;
    /// Describes a queue's first consumers, in subscription order.
    ConsumersOfQueue {
        /// The queue's virtual host.
        vhost: VhostId,
        /// The queue's name.
        queue: String,
        /// Maximum number of consumers; at most [`CONSUMERS_MAX`] are returned.
        max: usize,
    } -> Result<QueueConsumers, QueueNotFound>;
    /// Describes a connection's first [`CONSUMERS_MAX`] consumers, in subscription order.
    ConsumersOfConnection {
        /// The connection.
        conn: ConnId,
        /// Restricts the list to one AMQP channel.
        channel: Option<u16>,
    } -> Vec<ConsumerInfo>;
}

/// Maximum number of consumers in one reply.
pub const CONSUMERS_MAX: usize = 1024;

/// A position in the list of all consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The index of a queue.
    pub queue: u32,
    /// The lowest consumer number that is still to be listed in that queue.
    pub number: u64,
}

/// The reply to [`ListConsumers`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerSlice {
    /// May be empty although more follow.
    pub consumers: Vec<ConsumerInfo>,
    /// `None` after the last slice.
    pub next: Option<Cursor>,
}

/// The reply to [`ConsumersOfQueue`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueConsumers {
    /// The first consumers.
    pub consumers: Vec<ConsumerInfo>,
    /// The number of all consumers of the queue.
    pub total: usize,
}

/// A consumer and its unacknowledged messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerInfo {
    /// The broker's id for the consumer; never reused.
    pub number: u64,
    /// The consumer tag; `c<number>` in protocols that have none.
    pub tag: Arc<str>,
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: Arc<str>,
    /// The consumer's connection.
    pub conn: ConnId,
    /// The AMQP channel; 0 in other protocols.
    pub channel: u16,
    /// The acknowledgement mode.
    pub lease: LeaseMode,
    /// The prefetch count or initial credit that the client set.
    pub prefetch: Option<u32>,
    /// The limit of unacknowledged messages that the consumers of an AMQP channel or a FireMQ
    /// connection share.
    pub shared_prefetch: Option<u32>,
    /// Higher priorities are served first.
    pub priority: i32,
    /// Whether it is the queue's exclusive consumer.
    pub exclusive: bool,
    /// Whether it is the queue's single active consumer.
    pub is_single_active: bool,
    /// The consumer is cancelled if a delivery stays unacknowledged this long.
    pub ack_timeout_ms: Option<u64>,
    /// Whether it can take a message, and if not, why.
    pub status: ConsumerStatus,
    /// Messages delivered and not yet settled.
    pub unacked: u32,
    /// The unacknowledged message that was delivered first.
    pub oldest_unacked: Option<OldestUnacked>,
    /// The queue has too many leases to visit them all, so `unacked` is a lower bound and an older
    /// message may exist.
    pub is_partial: bool,
}

/// Whether a consumer can take a message. The first reason that applies is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConsumerStatus {
    /// It can.
    Ready,
    /// It was cancelled, and its connection still holds its unacknowledged messages.
    Cancelled,
    /// It is no subscription: it holds the messages that its connection fetched with `basic.get`.
    Fetching,
    /// Another consumer is the single active one, or the previous one still holds messages.
    Standby,
    /// It has reached its prefetch count or used up its credit.
    AtPrefetch,
    /// Its channel or connection has reached [`ConsumerInfo::shared_prefetch`].
    AtSharedPrefetch,
    /// The client has not read the earlier deliveries from its socket.
    NotReading,
    /// Its queue holds its share of the memory for unacknowledged messages.
    AtUnackedShare,
    /// The next message is large, and deliveries that clients have not read use the memory for it.
    WaitsForMemory,
}

/// A consumer's oldest unacknowledged message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldestUnacked {
    /// The message.
    pub id: MessageId,
    /// When it was delivered.
    pub since: Millis,
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let consumers = match self {
            Self::ListConsumers(slice) => slice.consumers.len(),
            Self::ConsumersOfQueue(found) => found.as_ref().map_or(0, |it| it.consumers.len()),
            Self::ConsumersOfConnection(consumers) => consumers.len(),
        };
        consumers * size_of::<ConsumerInfo>()
    }
}
