//! Engine requests that await a reply.

use tanda_model::Settlement;
use tanda_wire::amqp::MethodId;

use super::channel::Published;
use crate::pending::Awaited;
use crate::unacked::HeldMessage;

/// The request that a reply belongs to.
#[derive(Debug)]
pub(crate) enum Waiting {
    Publish(Published),
    /// Settlements, which the peer gets no reply to.
    Settle,
    /// A method whose channel is blocked until the reply.
    Call {
        channel: u16,
        method: MethodId,
        no_wait: bool,
        call: Call,
    },
    /// `connection.open`.
    Vhost,
    /// Cleanup that must finish before `connection.close-ok`.
    Closing,
}

/// How to handle the engine's reply to a method.
#[derive(Debug)]
pub(crate) enum Call {
    /// `exchange.declare`.
    DeclareExchange,
    /// `exchange.delete`.
    DeleteExchange,
    /// `exchange.bind`.
    BindExchange,
    /// `exchange.unbind`.
    UnbindExchange,
    /// `queue.declare`.
    DeclareQueue,
    /// `queue.declare` of a direct reply-to address, which only checks that it exists.
    FindReplyQueue { name: String },
    /// `queue.delete`.
    DeleteQueue,
    /// `queue.purge`.
    Purge,
    /// `queue.bind`.
    BindQueue,
    /// `queue.unbind`.
    UnbindQueue,
    /// `basic.get`.
    Get { no_ack: bool, queue: String },
    /// `basic.cancel`, whose reply follows all deliveries.
    Cancel { token: u32, tag: Box<str> },
    /// `basic.consume` of direct reply-to, while its queue is created.
    CreateReplyQueue { tag: Box<str> },
    /// `basic.publish` in a transaction, while its exchange is looked up.
    FindExchange { exchange: Vec<u8> },
    /// `tx.commit`.
    Commit {
        published: Published,
        /// The settlements, to restore if the commit fails.
        settled: Vec<(u64, HeldMessage, Settlement)>,
    },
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

    fn delays_close(&self) -> bool {
        matches!(self, Self::Closing)
    }
}
