//! The Amaquet connection as a sans-I/O state machine.
//!
//! Handles the greeting, login and framing, and matches responses to requests. Command semantics
//! and reconnection belong to the shell.

mod connection;
mod event;
mod greeting;

pub(crate) use connection::{Blocking, Connection, ConnectionConfig, FIRST_REQUEST_ID};
pub(crate) use event::ConnectionEvent;
pub use greeting::{Hello, Login, parse_server_key};
