//! FireMQ's part of the connection task ([`crate::driver`]): flow control, settlement and topology
//! recovery.

mod client_state;
mod connection;
pub(super) mod job;
mod locks;
pub(super) mod protocol;
mod restore;
mod restorer;
pub(super) mod subscriber;
pub(super) mod web_socket;

#[cfg(test)]
mod tests;
