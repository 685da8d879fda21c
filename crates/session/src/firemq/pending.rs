//! Engine requests that await a reply.

use crate::batch;
use crate::pending::Awaited;

/// Whether messages are to be confirmed.
pub(super) type Confirmed = bool;

/// The messages of one read.
pub(super) type Batch = batch::Batch<Confirmed>;

/// A run of messages with contiguous envelopes.
pub(super) type Segment = batch::Segment<Confirmed>;

/// A batch that awaits the engine's reply.
pub(crate) type Published = batch::Published<Confirmed>;

/// The request that a reply belongs to.
#[derive(Debug)]
pub(crate) enum Waiting {
    Publish(Published),
    /// Settlements, which the peer gets no reply to.
    Settle,
    /// A request from the peer.
    Call {
        rid: u64,
        call: Call,
    },
    /// The virtual host lookup.
    Vhost,
    /// Cleanup that must finish before `close` is answered.
    Closing,
}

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

impl Awaited for Waiting {
    fn published_bytes(&self) -> usize {
        match self {
            Self::Publish(published) => published.data.len(),
            Self::Settle | Self::Call { .. } | Self::Vhost | Self::Closing => 0,
        }
    }

    fn is_large_read(&self) -> bool {
        matches!(
            self,
            Self::Call {
                call: Call::Get { .. },
                ..
            }
        )
    }

    /// Without confirms, only a later reply tells the peer that a publish caused no error.
    fn delays_requests(&self) -> bool {
        matches!(self, Self::Publish(it) if it.segments.iter().any(|run| run.first_tag.is_none()))
    }

    fn delays_close(&self) -> bool {
        matches!(self, Self::Closing)
    }
}
