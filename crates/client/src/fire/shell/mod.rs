//! The tokio side of the FireMQ client: request order, flow control, settlement and topology
//! recovery. The task loop, streams and reconnection are shared with Fila ([`crate::shell`]);
//! protocol state is in [`super::core`].

mod connection;
pub(super) mod handle;
pub(super) mod job;
pub(super) mod protocol;
mod restore;
pub(super) mod subscriptions;
pub(super) mod web_socket;

#[cfg(test)]
mod tests;
