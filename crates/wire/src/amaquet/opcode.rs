//! The opcodes (`Opcodes`).

use core::fmt;

use crate::code_table::code_table;

code_table! {
    /// The operation of a frame.
    pub enum Opcode: u16 else "unknown" {
        /// Runs a command.
        Command = 1, "COMMAND";
        /// Returns server information and signs a nonce.
        Hello = 2, "HELLO";
        /// Authenticates an API key.
        Auth = 3, "AUTH";
        /// Subscribes to a channel. Events also carry this opcode.
        Subscribe = 4, "SUBSCRIBE";
        /// Ends a subscription.
        Unsubscribe = 5, "UNSUBSCRIBE";
        /// Cancels a command by its request id.
        Cancel = 6, "CANCEL";
    }
}

impl fmt::Display for Opcode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.to_wire())
    }
}
