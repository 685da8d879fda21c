//! Settlement requests and their results.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_wire::fila::RETRY_PREFIX;

use crate::{DeliveryBatch, DeliveryItem, FrameLimit, MessageId, Millis, QueueId, Span, VhostId};

/// Settlements that arrived together and share one reply. Spans point into `data`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SettleBatch {
    /// The virtual host of the queue names.
    pub vhost: VhostId,
    /// The received bytes.
    pub data: Bytes,
    /// In request order.
    pub items: Vec<SettleItem>,
}

impl SettleBatch {
    /// Whether two items refer to one queue, both by name or both by id.
    #[inline]
    pub fn is_same_queue(&self, a: SettleQueue, b: SettleQueue) -> bool {
        match a.name().zip(b.name()) {
            Some((a, b)) => a.of(&self.data) == b.of(&self.data),
            None => a.id() == b.id(),
        }
    }

    /// Approximate memory usage.
    pub fn weight_bytes(&self) -> usize {
        self.data.len() + size_of_val(self.items.as_slice())
    }
}

/// One message's settlement.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SettleItem {
    /// The queue the message was delivered from.
    pub queue: SettleQueue,
    /// The message id.
    pub id: MessageId,
    /// The outcome.
    pub settlement: Settlement,
}

/// How a settlement identifies its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettleQueue {
    /// By name.
    Name(Span),
    /// By [`crate::DeliveryBatch::queue_id`].
    Id(QueueId),
    /// By id, only if this consumer still holds the message; it may have been requeued and leased
    /// to another.
    Held {
        /// The queue.
        queue: QueueId,
        /// [`crate::DeliveryBatch::holder`]
        holder: u32,
    },
    /// Like `Held`, but only for this delivery. A cluster node repeats a settlement in this form,
    /// because the first attempt may have requeued the message for the same consumer.
    Delivered {
        /// The queue.
        queue: QueueId,
        /// [`crate::DeliveryBatch::holder`]
        holder: u32,
        /// [`crate::DeliveryItem::deliveries`]
        deliveries: u32,
    },
    /// Like `Name`, from a connection that has received the message. Its cluster node says so,
    /// because the delivery may have come from another leader.
    Received {
        /// The queue.
        name: Span,
        /// The connection's last delivery of the message; see [`Self::delivery`].
        delivery: u32,
    },
    /// Like `Name`, but only for the delivery that the client names.
    Owned {
        /// The queue.
        name: Span,
        /// [`crate::LeaseOwner::tag`]
        owner: u32,
        /// [`Self::delivery`] of the attempt and the redrives.
        attempt: u32,
    },
}

impl SettleQueue {
    /// Tells a message's deliveries apart by their counts.
    #[inline]
    pub const fn delivery(deliveries: u32, redrives: u32) -> u32 {
        deliveries ^ redrives.reverse_bits()
    }

    /// The queue's name, unless it is given by id.
    #[inline]
    pub const fn name(self) -> Option<Span> {
        match self {
            Self::Name(name) | Self::Received { name, .. } | Self::Owned { name, .. } => Some(name),
            Self::Id(_) | Self::Held { .. } | Self::Delivered { .. } => None,
        }
    }

    /// The queue's id, unless it is given by name.
    #[inline]
    pub const fn id(self) -> Option<QueueId> {
        match self {
            Self::Name(_) | Self::Received { .. } | Self::Owned { .. } => None,
            Self::Id(queue) | Self::Held { queue, .. } | Self::Delivered { queue, .. } => {
                Some(queue)
            }
        }
    }

    /// Turns `Held` into `Delivered`.
    pub const fn restrict(&mut self, deliveries: u32) {
        if let Self::Held { queue, holder } = *self {
            *self = Self::Delivered {
                queue,
                holder,
                deliveries,
            };
        }
    }

    /// Whether a lease of `consumer` matches. `count` gives the message's delivery count.
    pub fn matches_lease(self, consumer: u64, count: impl FnOnce() -> u32) -> bool {
        match self {
            Self::Name(_) | Self::Received { .. } | Self::Owned { .. } | Self::Id(_) => true,
            Self::Held { holder, .. } => holder == holder_of(consumer),
            Self::Delivered {
                holder, deliveries, ..
            } => holder == holder_of(consumer) && deliveries == count(),
        }
    }
}

/// The low 32 bits of a consumer's number, enough to distinguish concurrent consumers.
#[must_use]
#[inline]
pub fn holder_of(consumer: u64) -> u32 {
    u32::try_from(consumer & u64::from(u32::MAX)).unwrap_or(0)
}

/// The outcome for a leased message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Settlement {
    /// Processed successfully: remove the message.
    Ack,
    /// A failed attempt: retry or dead-letter by the queue's policy.
    Fail {
        /// The consumer's error text.
        error: Span,
        /// Overrides the retry delay; 0 = immediately.
        retry_after_ms: Option<u64>,
    },
    /// Requeue at the original position. This is a failure only for delayed retry and the
    /// delivery limit.
    Requeue,
    /// Like `Requeue`, but the delivery does not count towards a declared queue's delivery limit.
    Release,
    /// Requeue a delivery that was never sent. Fails with `MessageNotFound` unless this exact lease
    /// is still active, since the id alone could match a later lease.
    Unsent {
        /// [`crate::DeliveryBatch::consumer`]
        consumer: u64,
        /// [`crate::DeliveryItem::deliveries`]
        deliveries: u32,
        /// [`crate::DeliveryItem::redrives`]; needed because a redrive resets the delivery count.
        redrives: u32,
    },
    /// The message exceeds this consumer's frame size. The lease ends as for [`Self::Unsent`], the
    /// delivery is not counted, and the message is offered only to consumers with larger frames.
    Oversized {
        /// [`crate::DeliveryBatch::consumer`]
        consumer: u64,
        /// [`crate::DeliveryItem::deliveries`]
        deliveries: u32,
        /// [`crate::DeliveryItem::redrives`]
        redrives: u32,
        /// The limit that the message exceeded.
        frame_limit: FrameLimit,
    },
    /// Dead-letter immediately, or drop if the queue has no dead-letter destination.
    Reject,
    /// An AMQP or FireMQ nack. On a queue declared by those protocols, a requeue or a rejection. On
    /// a Fila queue, a failed attempt that is due immediately, or a rejection.
    Nack {
        /// Whether to redeliver the message.
        requeue: bool,
    },
    /// Set the lease to end this long from now.
    Extend {
        /// Milliseconds from now; may shorten the lease.
        by_ms: u64,
    },
    /// Already rejected by the session; kept so that results stay in request order.
    Refused(SettleError),
    /// AMQP's `basic.reject` with requeue: a `Nack` that delayed retry treats as a failure.
    RejectAndRequeue,
    /// Like `Reject`, with the consumer's error.
    Abandon {
        /// The error text.
        error: Span,
    },
    /// The message waits, and its delivery does not count.
    Postpone {
        /// The consumer's reason.
        error: Span,
        /// Above 0.
        delay_ms: u64,
        /// The message's fairness key starts no delivery meanwhile.
        cools_key: bool,
    },
    /// An `Ack` with a result.
    Complete {
        /// The result.
        value: Span,
        /// The value is a text that says why the job has no result.
        is_missing: bool,
    },
    /// An `Extend` with a progress.
    Progress {
        /// See [`Self::Extend`].
        by_ms: u64,
        /// The progress.
        value: Span,
    },
}

/// The result for one item: the new lease end for `Extend`, otherwise zero.
pub type SettleResult = Result<Millis, SettleError>;

/// Why an item was not settled. Affects only that item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettleError {
    /// The queue does not exist or the message is not leased.
    MessageNotFound,
    /// The client lacks permission.
    Forbidden,
    /// The queue is in another group. Sessions never see this.
    Elsewhere,
    /// A node's forwarder reports this for a settlement that it has restricted to one delivery, so
    /// that the restriction follows the queue. To a session it means `MessageNotFound`.
    Restricted {
        /// See [`SettleQueue::Delivered`].
        deliveries: u32,
        /// The error was `Elsewhere`, and not `MessageNotFound`.
        is_elsewhere: bool,
    },
    /// The connection's lease has ended, and another connection holds the message. To a client it
    /// means `MessageNotFound`. In a transaction, it is any lost lease, and nothing was committed.
    Superseded,
}

impl Settlement {
    /// The settlement without its result or progress.
    #[inline]
    #[must_use]
    pub const fn without_value(self) -> Self {
        if let Self::Complete { .. } = self {
            Self::Ack
        } else if let Self::Progress { by_ms, .. } = self {
            Self::Extend { by_ms }
        } else {
            self
        }
    }

    /// Whether the client returns the message to its queue, as the end of its lease would.
    #[inline]
    pub const fn is_requeue(self) -> bool {
        matches!(
            self,
            Self::Requeue | Self::RejectAndRequeue | Self::Nack { requeue: true }
        )
    }

    /// The consumer's error; empty if there is none.
    #[inline]
    pub fn error(self, data: &[u8]) -> &[u8] {
        if let Self::Fail { error, .. } | Self::Abandon { error } | Self::Postpone { error, .. } =
            self
        {
            let text = error.of(data);
            text.strip_prefix(RETRY_PREFIX.as_bytes()).unwrap_or(text)
        } else {
            &[]
        }
    }

    /// Whether this is a failure whose consumer limits the attempts itself. The mark stays in the
    /// text, so that every cluster version can forward the settlement.
    pub fn has_own_limit(self, data: &[u8]) -> bool {
        let mark = RETRY_PREFIX.as_bytes();
        matches!(self, Self::Fail { error, .. } if error.of(data).starts_with(mark))
    }

    /// The exact lease named by the settlement, if any: consumer, deliveries, redrives.
    #[inline]
    pub const fn of_lease(self) -> Option<(u64, u32, u32)> {
        match self {
            Self::Unsent {
                consumer,
                deliveries,
                redrives,
            }
            | Self::Oversized {
                consumer,
                deliveries,
                redrives,
                frame_limit: _,
            } => Some((consumer, deliveries, redrives)),
            Self::Ack
            | Self::Fail { .. }
            | Self::Requeue
            | Self::Release
            | Self::Reject
            | Self::Abandon { .. }
            | Self::Postpone { .. }
            | Self::RejectAndRequeue
            | Self::Nack { .. }
            | Self::Extend { .. }
            | Self::Complete { .. }
            | Self::Progress { .. }
            | Self::Refused(_) => None,
        }
    }
}

impl SettleItem {
    /// The settlement for a delivery that never reached its client.
    #[must_use]
    pub const fn unsent(batch: &DeliveryBatch, item: &DeliveryItem) -> Self {
        Self {
            queue: SettleQueue::Id(batch.queue_id),
            id: item.id,
            settlement: Settlement::Unsent {
                consumer: batch.consumer,
                deliveries: item.deliveries,
                redrives: item.redrives,
            },
        }
    }
}
