//! Requests from connections to the engine.

use crate::{
    AdminRequest, ConnId, DeliveryBatch, GetSpec, Held, KvReply, KvRequest, PoolChange,
    PublishBatch, ReplyTo, ScriptJob, ScriptOutcome, SettleBatch, SubId, SubscribeSpec, VhostId,
    WatchSpec,
};

/// Per-connection limits, set by the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnLimits {
    /// Unsent delivery bytes ([`crate::DeliveryBatch::budget_bytes`]) at which the scheduler skips
    /// the connection. A single large message may exceed it.
    pub outbound_bytes_max: u64,
    /// Maximum active subscriptions.
    pub subscriptions_max: u32,
}

/// An input to the engine.
#[derive(Clone, Debug)]
pub enum Request {
    /// Opens a connection.
    Connect {
        /// The new connection.
        conn: ConnId,
        /// The connection's limits.
        limits: ConnLimits,
    },
    /// Closes a connection. Its subscriptions end; timed leases continue.
    Disconnect {
        /// The closed connection.
        conn: ConnId,
    },
    /// Reports deliveries written to the socket.
    Drained {
        /// The connection.
        conn: ConnId,
        /// Sum of [`crate::DeliveryBatch::budget_bytes`] since the last report.
        bytes: u64,
    },
    /// Stores messages. Reply: `Published`.
    Publish {
        /// The reply destination.
        reply: ReplyTo,
        /// The messages.
        batch: PublishBatch,
    },
    /// Settles or extends leases. Reply: `Settled`.
    Settle {
        /// The reply destination.
        reply: ReplyTo,
        /// The settlements.
        batch: SettleBatch,
    },
    /// Starts a subscription. Reply: `Subscribed` or `SubscribeFailed`.
    Subscribe {
        /// The subscription's id.
        sub: SubId,
        /// The subscription's options.
        spec: SubscribeSpec,
    },
    /// Adds credit, saturating. Ignored for an unknown or unlimited subscription.
    Grant {
        /// The subscription.
        sub: SubId,
        /// Additional deliveries.
        credit: u32,
    },
    /// Ends a subscription; unknown ones are ignored. No reply.
    Unsubscribe {
        /// The subscription.
        sub: SubId,
        /// What happens to its unacknowledged messages.
        held: Held,
    },
    /// Fetches or peeks at ready messages. Reply: `Got`.
    Get {
        /// The reply destination.
        reply: ReplyTo,
        /// The queue and fetch mode.
        spec: GetSpec,
    },
    /// Changes a prefetch pool shared by a connection's consumers. No reply.
    Pool {
        /// The connection.
        conn: ConnId,
        /// The session's id for the pool.
        pool: u32,
        /// The change.
        change: PoolChange,
    },
    /// Stores messages and settles leases atomically. Reply: `Committed`.
    Transaction {
        /// The reply destination.
        reply: ReplyTo,
        /// The messages.
        publish: PublishBatch,
        /// The settlements.
        settle: SettleBatch,
    },
    /// An administrative request. Reply: `Admin`.
    Admin {
        /// The reply destination.
        reply: ReplyTo,
        /// The request.
        request: AdminRequest,
    },
    /// A key-value command. The reply is immediate or follows a wait.
    Keys {
        /// The reply destination; also identifies a blocked command.
        reply: ReplyTo,
        /// The command.
        request: KvRequest,
    },
    /// Makes a blocked key-value command reply `Cancelled`, or a blocked `Get` reply without
    /// messages. Other requests are unaffected. No reply of its own.
    CancelWait {
        /// The blocked request's reply destination.
        reply: ReplyTo,
    },
    /// Reports that the messages of a [`crate::Take::Leased`] reply were not sent before the
    /// connection closed. They are requeued without counting the attempt. Report the newest first.
    /// No reply.
    GotUndelivered {
        /// The connection.
        conn: ConnId,
        /// The event's batch; `chunks` may be empty.
        batch: Box<DeliveryBatch>,
    },
    /// Starts watching a topic exchange, replacing any watch with the same id. Reply: `Watching`,
    /// then `Watched` events and possibly `WatchEnded`.
    Watch {
        /// The watch's id; independent of subscription ids.
        sub: SubId,
        /// The watch's options.
        spec: Box<WatchSpec>,
    },
    /// Ends a watch; unknown ones are ignored. No reply; events in flight still arrive.
    Unwatch {
        /// The watch.
        sub: SubId,
    },
    /// Reports watch events that were sent or discarded; ignored for an unknown watch. Report their
    /// [`crate::WatchedMessage::budget_bytes`] with `Drained`. No reply.
    WatchDrained {
        /// The watch.
        sub: SubId,
        /// Events since the last report.
        events: u32,
    },
    /// Reports that a key-value reply was not sent before the connection closed. A popped item is
    /// restored and a lock is released. Report the newest first. No reply.
    KeysUndelivered {
        /// The command's reply destination.
        reply: ReplyTo,
        /// The event's virtual host.
        vhost: VhostId,
        /// The undelivered result.
        answer: Box<KvReply>,
    },
    /// Completes a job from [`crate::Engine::take_script_jobs`]. Must never be rejected for lack of
    /// capacity, because replies wait for it. No reply.
    ScriptDone {
        /// The job, unchanged.
        job: Box<ScriptJob>,
        /// The job's results.
        outcome: ScriptOutcome,
    },
}

impl Request {
    /// The reply destination, if the request has a reply.
    #[must_use]
    pub const fn reply_to(&self) -> Option<ReplyTo> {
        match self {
            Self::Publish { reply, .. }
            | Self::Settle { reply, .. }
            | Self::Get { reply, .. }
            | Self::Transaction { reply, .. }
            | Self::Keys { reply, .. }
            | Self::Admin { reply, .. } => Some(*reply),
            Self::Subscribe { sub, .. } | Self::Watch { sub, .. } => Some(ReplyTo {
                conn: sub.conn,
                token: sub.token,
            }),
            Self::Connect { .. }
            | Self::Disconnect { .. }
            | Self::Drained { .. }
            | Self::Grant { .. }
            | Self::Unsubscribe { .. }
            | Self::Pool { .. }
            | Self::CancelWait { .. }
            | Self::KeysUndelivered { .. }
            | Self::GotUndelivered { .. }
            | Self::Unwatch { .. }
            | Self::WatchDrained { .. }
            | Self::ScriptDone { .. } => None,
        }
    }

    /// The requesting connection; `None` for script results.
    #[must_use]
    pub const fn conn(&self) -> Option<ConnId> {
        match self {
            Self::Connect { conn, .. }
            | Self::Disconnect { conn }
            | Self::Drained { conn, .. }
            | Self::GotUndelivered { conn, .. }
            | Self::Pool { conn, .. } => Some(*conn),
            Self::Publish { reply, .. }
            | Self::Settle { reply, .. }
            | Self::Get { reply, .. }
            | Self::Transaction { reply, .. }
            | Self::Admin { reply, .. }
            | Self::Keys { reply, .. }
            | Self::CancelWait { reply }
            | Self::KeysUndelivered { reply, .. } => Some(reply.conn),
            Self::Subscribe { sub, .. }
            | Self::Watch { sub, .. }
            | Self::Unwatch { sub }
            | Self::WatchDrained { sub, .. }
            | Self::Grant { sub, .. }
            | Self::Unsubscribe { sub, .. } => Some(sub.conn),
            Self::ScriptDone { .. } => None,
        }
    }

    /// Approximate memory usage, used to bound the command channel.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        const BASE: usize = 64;
        match self {
            Self::Publish { batch, .. } => BASE + batch.weight_bytes(),
            Self::Settle { batch, .. } => BASE + batch.weight_bytes(),
            Self::Transaction {
                publish, settle, ..
            } => BASE + publish.weight_bytes() + settle.weight_bytes(),
            Self::Keys { request, .. } => BASE + request.weight_bytes(),
            Self::Watch { spec, .. } => BASE + spec.exchange.len() + spec.pattern.len(),
            Self::Connect { .. }
            | Self::CancelWait { .. }
            | Self::GotUndelivered { .. }
            | Self::Unwatch { .. }
            | Self::WatchDrained { .. }
            | Self::KeysUndelivered { .. }
            | Self::Disconnect { .. }
            | Self::Drained { .. }
            | Self::Subscribe { .. }
            | Self::Grant { .. }
            | Self::Unsubscribe { .. }
            | Self::Get { .. }
            | Self::Pool { .. }
            | Self::ScriptDone { .. } => BASE,
            Self::Admin { request, .. } => BASE + request.weight_bytes(),
        }
    }
}
