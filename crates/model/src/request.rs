//! Requests from connections to the engine.

use serde::{Deserialize, Serialize};

use crate::{
    AdminRequest, Attachment, ConnId, DeliveryBatch, GetSpec, Held, KvReply, KvRequest, PoolChange,
    PublishBatch, ReplyTo, ScriptOutcome, ScriptRun, SettleBatch, SubId, SubscribeSpec, VhostId,
    WatchSpec,
};

/// Per-connection limits, set by the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConnLimits {
    /// Unsent delivery bytes ([`crate::DeliveryBatch::budget_bytes`]) at which the scheduler skips
    /// the connection. A single large message may exceed it.
    pub outbound_bytes_max: u64,
    /// Maximum active subscriptions.
    pub subscriptions_max: u32,
}

/// An input to the engine, grouped by family so that code can skip a family as a whole.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// A request about a connection.
    Conn(ConnId, ConnRequest),
    /// An operation on queued messages.
    Queue(ReplyTo, QueueRequest),
    /// A request about a subscription to a queue.
    Sub(SubId, SubRequest),
    /// A request about a key-value command, which its reply destination identifies.
    Kv(ReplyTo, KvInput),
    /// A request about a watch. Watch ids are independent of subscription ids.
    Watch(SubId, WatchRequest),
    /// An administrative request. Reply: [`crate::Event::Admin`].
    Admin {
        /// The reply destination.
        reply: ReplyTo,
        /// The request.
        request: AdminRequest,
    },
    /// Completes a script run from `Pickup::take_script_runs`. Must never be rejected for lack of
    /// capacity, because replies wait for it. No reply. It stays on its node, so encoding it fails.
    #[serde(skip)]
    ScriptDone {
        /// The run, unchanged.
        run: Box<ScriptRun>,
        /// The run's results.
        outcome: ScriptOutcome,
    },
}

/// A request about a connection. None has a reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ConnRequest {
    /// Opens the connection.
    Connect(ConnLimits),
    /// Closes the connection. Its subscriptions end; timed leases continue.
    Disconnect,
    /// Reports deliveries written to the socket: the sum of [`DeliveryBatch::budget_bytes`] since
    /// the last report.
    Drained(u64),
    /// Changes a prefetch pool shared by the connection's consumers. The session numbers its pools.
    Pool(u32, PoolChange),
    /// Makes the blocked key-value command with this token reply `Cancelled`, or the blocked `Get`
    /// reply without messages. Other requests are unaffected.
    CancelWait(u32),
    /// Reports that the messages of a [`crate::Take::Leased`] reply were not sent before the
    /// connection closed. They are requeued without counting the attempt. Report the newest first.
    /// The batch's `chunks` may be empty.
    GotUndelivered(Box<DeliveryBatch>),
    /// Opens a connection of a cluster node, and restores what it had before it was detached.
    Attach(Box<Attachment>),
    /// Restores one consumer, whose queue has come from another group.
    Adopt(Box<crate::AttachedConsumer>),
    /// Closes a connection whose node was lost. Its connection-scoped leases, its exclusive queues
    /// and the places of its consumers are kept for five seconds, for its next `Attach`.
    Detach,
}

/// An operation on queued messages. The reply is a [`crate::QueueEvent`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QueueRequest {
    /// Stores messages. Reply: `Published`.
    Publish(PublishBatch),
    /// Settles or extends leases. Reply: `Settled`.
    Settle(SettleBatch),
    /// Fetches or peeks at ready messages. Reply: `Got`.
    Get(GetSpec),
    /// Stores messages and settles leases atomically. Reply: `Committed`.
    Transaction(PublishBatch, SettleBatch),
}

/// A request about a subscription to a queue. Its events are [`crate::QueueEvent`]s.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum SubRequest {
    /// Starts the subscription. Reply: `Subscribed` or `SubscribeFailed`.
    Subscribe(SubscribeSpec),
    /// Adds credit for this many deliveries, saturating. Ignored for an unknown or unlimited
    /// subscription. No reply.
    Grant(u32),
    /// Ends the subscription; unknown ones are ignored. No reply.
    Unsubscribe(Held),
    /// Like `Subscribe` with timed leases, for a worker that names what it has received. The
    /// subscription ends with [`crate::SubscriptionEnd::Interrupted`] where another would be
    /// attached again.
    Resume(SubscribeSpec, Box<crate::Resumption>),
}

/// A request about a key-value command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum KvInput {
    /// Runs the command. The reply, [`crate::Event::Kv`], is immediate or follows a wait.
    Command(KvRequest),
    /// Reports that the command's reply was not sent before the connection closed. A popped item is
    /// restored and a lock is released. Report the newest first. No reply.
    Undelivered(VhostId, Box<KvReply>),
}

/// A request about a watch on a topic exchange. Its events are [`crate::WatchEvent`]s.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WatchRequest {
    /// Starts the watch, replacing any watch with the same id. Reply: `Started`, then `Message`
    /// events and possibly `Ended`.
    Start(Box<WatchSpec>),
    /// Ends the watch; unknown ones are ignored. No reply; events in flight still arrive.
    Stop,
    /// Reports the number of events sent or discarded since the last report; ignored for an unknown
    /// watch. Report their [`crate::WatchedMessage::budget_bytes`] with [`ConnRequest::Drained`].
    /// No reply.
    Drained(u32),
}

impl Request {
    /// The reply destination, if the request has a reply.
    #[must_use]
    #[inline]
    pub const fn reply_to(&self) -> Option<ReplyTo> {
        match self {
            Self::Queue(reply, _)
            | Self::Kv(reply, KvInput::Command(_))
            | Self::Admin { reply, .. } => Some(*reply),
            Self::Sub(sub, SubRequest::Subscribe(_) | SubRequest::Resume(..))
            | Self::Watch(sub, WatchRequest::Start(_)) => {
                let SubId { conn, token } = *sub;
                Some(ReplyTo { conn, token })
            }
            Self::Conn(..)
            | Self::Sub(_, SubRequest::Grant(_) | SubRequest::Unsubscribe(_))
            | Self::Kv(_, KvInput::Undelivered(..))
            | Self::Watch(_, WatchRequest::Stop | WatchRequest::Drained(_))
            | Self::ScriptDone { .. } => None,
        }
    }

    /// The requesting connection; `None` for script results.
    #[must_use]
    #[inline]
    pub const fn conn(&self) -> Option<ConnId> {
        match self {
            Self::Conn(conn, _) => Some(*conn),
            Self::Queue(reply, _) | Self::Kv(reply, _) | Self::Admin { reply, .. } => {
                Some(reply.conn)
            }
            Self::Sub(sub, _) | Self::Watch(sub, _) => Some(sub.conn),
            Self::ScriptDone { .. } => None,
        }
    }

    /// Approximate memory usage, used to bound the command channel.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        const BASE: usize = 64;
        BASE + match self {
            Self::Queue(_, QueueRequest::Publish(batch)) => batch.weight_bytes(),
            Self::Queue(_, QueueRequest::Settle(batch)) => batch.weight_bytes(),
            Self::Queue(_, QueueRequest::Transaction(publish, settle)) => {
                publish.weight_bytes() + settle.weight_bytes()
            }
            Self::Kv(_, KvInput::Command(request)) => request.weight_bytes(),
            Self::Watch(_, WatchRequest::Start(spec)) => spec.exchange.len() + spec.pattern.len(),
            Self::Admin { request, .. } => request.weight_bytes(),
            Self::Sub(_, SubRequest::Resume(_, it)) => size_of_val(it.held.as_slice()),
            Self::Conn(..)
            | Self::Queue(_, QueueRequest::Get(_))
            | Self::Sub(..)
            | Self::Kv(_, KvInput::Undelivered(..))
            | Self::Watch(_, WatchRequest::Stop | WatchRequest::Drained(_))
            | Self::ScriptDone { .. } => 0,
        }
    }
}
