//! Class `queue` (§1.7).

use super::methods::methods;
use super::strings::ShortStr;
use super::table::Table;

methods! {
    /// A method of the class `queue`.
    class Queue<'a> = 50, "queue";

    /// From the client: creates a queue, or checks one.
    Declare<'a> = 10, "declare" {
        reserved { u16 }
        fields {
            /// The queue name; empty: the server generates one.
            queue: ShortStr<'a>,
        }
        bits {
            /// Only check that the queue exists.
            passive,
            /// The queue survives a restart.
            durable,
            /// Restrict the queue to this connection, and delete it when the connection closes.
            exclusive,
            /// Delete the queue when its last consumer is cancelled.
            auto_delete,
            /// Do not send a reply.
            no_wait,
        }
        then {
            /// Optional arguments.
            arguments: Table<'a>,
        }
    }

    /// From the server: answers `declare`.
    DeclareOk<'a> = 11, "declare-ok" {
        fields {
            /// The queue's name.
            queue: ShortStr<'a>,
            /// The number of ready messages.
            message_count: u32,
            /// The number of active consumers.
            consumer_count: u32,
        }
    }

    /// From the client: binds a queue to an exchange.
    Bind<'a> = 20, "bind" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
            /// The exchange.
            exchange: ShortStr<'a>,
            /// The key of the binding.
            routing_key: ShortStr<'a>,
        }
        bits {
            /// Do not send a reply.
            no_wait,
        }
        then {
            /// The arguments of the binding.
            arguments: Table<'a>,
        }
    }

    /// From the server: answers `bind`.
    BindOk = 21, "bind-ok" {}

    /// From the client: removes all messages that are ready.
    Purge<'a> = 30, "purge" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
        }
        bits {
            /// Do not send a reply.
            no_wait,
        }
    }

    /// From the server: answers `purge`.
    PurgeOk = 31, "purge-ok" {
        fields {
            /// Messages removed.
            message_count: u32,
        }
    }

    /// From the client: deletes a queue.
    Delete<'a> = 40, "delete" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
        }
        bits {
            /// Delete only if the queue has no consumers.
            if_unused,
            /// Delete only if the queue has no messages.
            if_empty,
            /// Do not send a reply.
            no_wait,
        }
    }

    /// From the server: answers `delete`.
    DeleteOk = 41, "delete-ok" {
        fields {
            /// The number of messages deleted.
            message_count: u32,
        }
    }

    /// From the client: undoes `bind`. It has no `no-wait`.
    Unbind<'a> = 50, "unbind" {
        reserved { u16 }
        fields {
            /// The queue; empty: the last declared on this channel.
            queue: ShortStr<'a>,
            /// The exchange.
            exchange: ShortStr<'a>,
            /// The key of the binding.
            routing_key: ShortStr<'a>,
            /// The arguments of the binding.
            arguments: Table<'a>,
        }
    }

    /// From the server: answers `unbind`.
    UnbindOk = 51, "unbind-ok" {}
}
