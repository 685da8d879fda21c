//! The tokio side: one task per client that owns the connection, and the handles that send it
//! commands. It handles sockets, timers, reconnection and batching; protocol state is in
//! [`crate::core`].
//!
//! ```text
//!   Producer ─┐                         ┌─ gather ─► Connection ─► output ─► socket
//!   Consumer ─┼─ commands (channel) ─► Driver
//!   Admin    ─┘                         └─ replies, deliveries ◄── events ◄── socket
//! ```
//!
//! Commands queued together go out in one write, and their sends, acks, nacks and extensions share
//! frames. Each request holds a permit (see [`handle`]), so the channel needs no bound of its own.

mod backlog;
mod batches;
mod connection;
mod gather;
pub(crate) mod handle;
pub(crate) mod job;
pub(crate) mod protocol;
mod results;
pub(crate) mod retry;
pub(crate) mod siblings;
mod subscription_errors;
pub(crate) mod subscriptions;

#[cfg(test)]
mod tests;

pub(crate) use handle::Handle;
