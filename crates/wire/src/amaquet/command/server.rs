//! `server.*`: the server itself.

use super::table::commands;

commands! {
    /// Checks that the server responds.
    ServerPing = "server.ping", Nothing() {} -> {
        /// `true`.
        pong: Bool,
    }

    /// Returns server information.
    ServerInfo = "server.info", Admin() {} -> {
        /// The version of the broker.
        version: String,
        /// The uptime in milliseconds.
        uptime_ms: U64,
        /// Keys of this virtual host.
        keys: U64,
        /// Connections over all protocols except HTTP.
        connections: U64,
        /// Bytes of memory in use.
        memory_bytes: U64,
        /// Queues of this virtual host.
        queues: U64,
    }

    /// Describes all commands.
    ServerCommands = "server.commands", Nothing() {} -> {
        /// An array with one object per command, holding the information on this page.
        commands: Object,
    }
}
