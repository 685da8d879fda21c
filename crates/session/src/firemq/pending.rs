//! Engine requests that await a reply.

use crate::batch;

/// Whether messages are to be confirmed.
pub(super) type Confirmed = bool;

/// The messages of one read.
pub(super) type Batch = batch::Batch<Confirmed>;

/// A run of messages with contiguous envelopes.
pub(super) type Segment = batch::Segment<Confirmed>;

/// A batch that awaits the engine's reply.
pub(crate) type Published = batch::Published<Confirmed>;

pub(super) type Waiting = crate::amqp_family::Waiting<super::Fire>;

/// How to handle the engine's reply to a request.
#[derive(Debug)]
pub(crate) enum Call {
    /// `declare_exchange`, `bind`.
    Create,
    /// `declare_queue`.
    DeclareQueue,
    /// `delete_exchange`.
    DeleteExchange,
    /// `delete_queue`.
    DeleteQueue,
    /// `unbind`.
    Unbind,
    /// `purge_queue`.
    Purge,
    /// `get`.
    Get { no_ack: bool, queue: String },
    /// `unsubscribe`, whose reply follows all deliveries.
    Unsubscribe { token: u32 },
}
