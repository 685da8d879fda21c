//! Class `exchange` (§1.6), with RabbitMQ's bindings between exchanges.

use super::methods::methods;
use super::strings::ShortStr;
use super::table::Table;

methods! {
    /// A method of the class `exchange`.
    class Exchange<'a> = 40, "exchange";

    /// From the client: creates an exchange, or checks one.
    Declare<'a> = 10, "declare" {
        reserved { u16 }
        fields {
            /// The exchange name.
            exchange: ShortStr<'a>,
            /// The exchange type, such as `direct`.
            exchange_type: ShortStr<'a>,
        }
        bits {
            /// Only check that the exchange exists.
            passive,
            /// The exchange survives a restart.
            durable,
            /// Delete the exchange when its last binding is removed.
            auto_delete,
            /// Clients may not publish to the exchange.
            internal,
            /// Do not send a reply.
            no_wait,
        }
        then {
            /// Optional arguments.
            arguments: Table<'a>,
        }
    }

    /// From the server: answers `declare`.
    DeclareOk = 11, "declare-ok" {}

    /// From the client: deletes an exchange.
    Delete<'a> = 20, "delete" {
        reserved { u16 }
        fields {
            /// The exchange name.
            exchange: ShortStr<'a>,
        }
        bits {
            /// Delete only if the exchange has no bindings.
            if_unused,
            /// Do not send a reply.
            no_wait,
        }
    }

    /// From the server: answers `delete`.
    DeleteOk = 21, "delete-ok" {}

    /// From the client: binds an exchange to another.
    Bind<'a> = 30, "bind" {
        reserved { u16 }
        fields {
            /// The destination exchange.
            destination: ShortStr<'a>,
            /// The source exchange.
            source: ShortStr<'a>,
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
    BindOk = 31, "bind-ok" {}

    /// From the client: undoes `bind`.
    Unbind<'a> = 40, "unbind" {
        reserved { u16 }
        fields {
            /// The destination exchange.
            destination: ShortStr<'a>,
            /// The source exchange.
            source: ShortStr<'a>,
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

    /// From the server: answers `unbind`. Its number is 51, not 41.
    UnbindOk = 51, "unbind-ok" {}
}
