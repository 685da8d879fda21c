//! Engine requests that await a reply.

use tanda_model::Settlement;

use super::channel::Published;
use crate::unacked::HeldMessage;

pub(super) type Waiting = crate::amqp_family::Waiting<super::Amqp>;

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
