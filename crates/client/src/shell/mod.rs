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
pub(crate) mod budget;
mod connection;
pub(crate) mod connector;
pub(crate) mod dial;
pub(crate) mod driver;
pub(crate) mod endpoint;
mod gather;
pub(crate) mod handle;
pub(crate) mod job;
pub(crate) mod link;
pub(crate) mod nodes;
#[cfg(test)]
pub(crate) mod pipe;
mod results;
pub(crate) mod retry;
pub(crate) mod siblings;
mod subscription_errors;
pub(crate) mod subscriptions;
mod task;

#[cfg(test)]
mod tests;

pub(crate) use handle::Handle;
pub(crate) use task::{TaskConfig, start, start_in_background};
