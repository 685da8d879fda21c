//! Subscription and fetch requests.

use serde::{Deserialize, Serialize};

use crate::{DeliveryBatch, Form, ThrottleSpec, TopologyError, VhostId};

/// A subscription's options.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscribeSpec {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: String,
    /// Deliveries allowed before more is granted; `None` = unlimited.
    pub credit: Option<u32>,
    /// A prefetch pool shared with the connection's other consumers ([`crate::ConnRequest::Pool`]).
    pub pool: Option<u32>,
    /// How leases end.
    pub lease: LeaseMode,
    /// The subscription is cancelled if a delivery stays unacknowledged this long.
    pub ack_timeout_ms: Option<u64>,
    /// The consumer's `x-consumer-timeout`, which overrides `ack_timeout_ms` and the queue's.
    pub own_ack_timeout_ms: Option<u64>,
    /// Consumers of higher priority are served first while they can take a message.
    pub priority: i32,
    /// Requests to be the queue's only consumer.
    pub exclusive: bool,
    /// The largest message the consumer can receive.
    pub frame_limit: FrameLimit,
    /// The consumer tag shown to operators.
    pub tag: String,
    /// The AMQP channel shown to operators; 0 in other protocols.
    pub channel: u16,
    /// `credit` is the broker's limit, because the client set none.
    pub has_default_credit: bool,
    /// Only the node that leads the queue may serve the subscription.
    pub needs_leader: bool,
    /// Throttles that apply to all of the queue's messages while the subscription exists.
    pub throttles: Vec<ThrottleSpec>,
}

/// The largest message a consumer's connection can carry. A message reported as
/// [`crate::Settlement::Oversized`] is offered only to consumers with larger frames or another
/// protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrameLimit {
    /// Every message fits.
    #[default]
    None,
    /// Properties and headers must fit one AMQP frame of this size.
    Amqp(u32),
    /// The entire message must fit one FireMQ frame of this size.
    Fire(u32),
    /// The entire message must fit one Amaquet response, whose limit is global.
    Amaquet,
}

impl FrameLimit {
    /// The limit for an AMQP frame size, rounded down to its four highest bits.
    #[must_use]
    pub const fn amqp(frame_bytes: u32) -> Self {
        Self::Amqp(rounded(frame_bytes))
    }

    /// The limit for a FireMQ frame size, rounded like [`Self::amqp`].
    #[must_use]
    pub const fn fire(frame_bytes: u32) -> Self {
        Self::Fire(rounded(frame_bytes))
    }

    /// Whether a content might exceed the limit. Protocol conversion grows it at most tenfold: a
    /// one-byte integer becomes nine bytes.
    #[inline]
    pub fn may_be_exceeded(self, form: Form, content_bytes: u32) -> bool {
        /// Allowance for names and other fields added on delivery.
        const ADDED_BYTES: u64 = 1024;
        let (limit, own) = match self {
            Self::None => return false,
            Self::Amaquet => return true,
            Self::Amqp(bytes) => (bytes, Form::Amqp),
            Self::Fire(bytes) => (bytes, Form::Fire),
        };
        let growth = if form == own { 1 } else { 10 };
        u64::from(content_bytes) * growth + ADDED_BYTES > u64::from(limit)
    }
}

/// Keeps the four highest bits.
const fn rounded(bytes: u32) -> u32 {
    match bytes.checked_ilog2() {
        Some(log @ 4..) => (bytes >> (log - 3)) << (log - 3),
        Some(_) | None => bytes,
    }
}

/// How an unsettled lease ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseMode {
    /// After the queue's visibility timeout, as a failed attempt; outlives the connection.
    #[default]
    Timed,
    /// When the connection closes, as a requeue at the original position; no timeout.
    Connection,
    /// No lease: the message is removed on delivery. One that the broker may withhold is still
    /// held as for [`Self::Connection`], and the session acknowledges it once sent
    /// ([`crate::DeliveryItem::is_leased`]).
    NoAck,
}

/// What happens to a cancelled subscription's connection-scoped leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Held {
    /// The messages are requeued at their original positions.
    Requeue,
    /// The connection keeps the messages until it settles them or closes.
    Keep,
}

/// A change to a prefetch pool shared by a connection's consumers. A pool is unlimited until set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolChange {
    /// Removes the limit.
    Unlimited,
    /// Sets the limit.
    Set {
        /// The limit shown to operators.
        limit: u32,
        /// The remaining credit; may be negative.
        left: i64,
    },
    /// Adjusts the remaining credit.
    Add(i64),
}

/// A request for messages without a subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetSpec {
    /// The queue's virtual host.
    pub vhost: VhostId,
    /// The queue's name.
    pub queue: String,
    /// The largest message the reply can carry.
    pub frame_limit: FrameLimit,
    /// The fetch mode.
    pub take: Take,
}

/// The fetch mode of a [`GetSpec`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Take {
    /// One message, removed on delivery; see [`LeaseMode::NoAck`].
    NoAck,
    /// One message, held until the connection settles it or closes.
    Held {
        /// The acknowledgement timeout.
        ack_timeout_ms: Option<u64>,
    },
    /// Messages with a timed lease ([`LeaseMode::Timed`]). Blocked requests are served in arrival
    /// order; [`crate::SubRequest::Unsubscribe`] with the request's token ends the wait without a
    /// reply.
    Leased {
        /// Maximum number of messages; the reply does not wait to reach it.
        max: u32,
        /// How long the leases last; `None` = the queue's visibility timeout.
        lease_ms: Option<u64>,
        /// How long to wait for the first message.
        wait_ms: u64,
    },
    /// Peeks at the messages that would be delivered next.
    PeekNext {
        /// Maximum number of messages; fewer are returned if the rest are paged out.
        max: u32,
    },
    /// Peeks at the oldest deliverable message. Fairness and priorities may deliver a newer one
    /// first.
    Oldest,
}

impl Default for Take {
    fn default() -> Self {
        Self::Held {
            ack_timeout_ms: None,
        }
    }
}

/// The reply to a [`GetSpec`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Got {
    /// The messages; `None` when none is ready.
    pub batch: Option<DeliveryBatch>,
    /// Messages remaining in the queue.
    pub remaining: u64,
}

/// Why a fetch failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GetError {
    /// The queue does not exist.
    NotFound,
    /// The queue is exclusive to another connection.
    Topology(TopologyError),
}

/// Why a subscription was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubscribeError {
    /// The queue does not exist.
    QueueNotFound,
    /// The connection already has a live subscription with this token.
    TokenInUse,
    /// This other node leads the queue; see [`SubscribeSpec::needs_leader`].
    NotLeader(crate::NodeId),
    /// The connection has its maximum number of subscriptions.
    TooMany {
        /// `limits.subscriptions_max`.
        max: u32,
    },
    /// A throttle declaration is invalid.
    InvalidThrottle {
        /// The throttle's name.
        name: String,
        /// What is wrong and what is allowed.
        problem: String,
    },
    /// Other subscribers declare this throttle with another key, or it counts cost.
    ThrottleConflict {
        /// The throttle's name.
        name: String,
    },
    /// The queue is exclusive to another connection. The text matches RabbitMQ's.
    ResourceLocked(String),
    /// The queue has an exclusive consumer, or exclusivity was requested and it has others. The
    /// text matches RabbitMQ's.
    AccessRefused(String),
}
