//! `declare_exchange` to `unbind`: creating and deleting exchanges, queues and bindings.

use super::header_struct::header_struct;
use super::value::RawMap;

header_struct! {
    /// Declares an exchange; answered by `ok`.
    #[derive(Debug, Copy, Eq)]
    pub struct DeclareExchange<'a>: DeclareExchange {
        /// The request id.
        rid: u64,
        /// The exchange name. Names starting with `amq.` are reserved.
        name: &'a str,
        /// `direct`, `fanout`, `topic` or `headers`; empty means `direct`.
        kind: &'a str = "type",
        /// Whether it survives a restart.
        durable: bool,
        /// Whether it is deleted with its last binding.
        auto_delete: bool,
        /// Whether clients cannot publish to it.
        internal: bool,
        /// Only check that it exists.
        passive: bool,
        /// Optional arguments, such as `alternate-exchange`.
        args: RawMap<'a>,
    }

    /// Removes an exchange; answered by `ok`.
    #[derive(Debug, Copy, Eq)]
    pub struct DeleteExchange<'a>: DeleteExchange {
        /// The request id.
        rid: u64,
        /// The exchange name.
        name: &'a str,
        /// Fail when it has bindings.
        if_unused: bool,
    }

    /// Declares a queue; answered by `ok` with `name`, `messages` and `consumers`.
    #[derive(Debug, Copy, Eq)]
    pub struct DeclareQueue<'a>: DeclareQueue {
        /// The request id.
        rid: u64,
        /// The queue name; if empty, the server generates one.
        name: &'a str,
        /// Whether it survives a restart.
        durable: bool,
        /// Whether the queue is restricted to this connection and deleted when it closes.
        exclusive: bool,
        /// Whether it is deleted with its last subscription.
        auto_delete: bool,
        /// Only check that it exists.
        passive: bool,
        /// Optional arguments, such as `x-message-ttl`.
        args: RawMap<'a>,
    }

    /// Removes a queue; answered by `ok` with `messages`.
    #[derive(Debug, Copy, Eq)]
    pub struct DeleteQueue<'a>: DeleteQueue {
        /// The request id.
        rid: u64,
        /// The queue name.
        name: &'a str,
        /// Fail when it has consumers.
        if_unused: bool,
        /// Fail when it has messages.
        if_empty: bool,
    }

    /// Removes the ready messages of a queue; answered by `ok` with `messages`.
    #[derive(Debug, Copy, Eq)]
    pub struct PurgeQueue<'a>: PurgeQueue {
        /// The request id.
        rid: u64,
        /// The queue name.
        name: &'a str,
    }

    /// Adds a binding; answered by `ok`. One of `queue` and `to_exchange` is set.
    #[derive(Debug, Copy, Eq)]
    pub struct Bind<'a>: Bind {
        /// The request id.
        rid: u64,
        /// The source exchange.
        exchange: &'a str,
        /// The destination queue.
        queue: &'a str,
        /// The destination exchange.
        to_exchange: &'a str,
        /// The binding key.
        key: &'a str,
        /// Optional arguments, such as `x-match`.
        args: RawMap<'a>,
    }

    /// Removes a binding; answered by `ok`. One of `queue` and `to_exchange` is set.
    #[derive(Debug, Copy, Eq)]
    pub struct Unbind<'a>: Unbind {
        /// The request id.
        rid: u64,
        /// The source exchange.
        exchange: &'a str,
        /// The destination queue.
        queue: &'a str,
        /// The destination exchange.
        to_exchange: &'a str,
        /// The binding key.
        key: &'a str,
        /// The arguments of the binding.
        args: RawMap<'a>,
    }
}
