//! Fila's part of the connection task ([`crate::driver`]): batching, retries and redirects.
//!
//! Commands queued together go out in one write, and their sends, acks, nacks and extensions share
//! frames.

mod batches;
pub(crate) mod client_state;
pub(crate) mod connection;
pub(crate) mod control;
mod gather;
pub(crate) mod job;
pub(crate) mod linger;
pub(crate) mod protocol;
mod results;
pub(crate) mod resume;
pub(crate) mod retry;
pub(crate) mod route_hints;
pub(crate) mod send_order;
pub(crate) mod siblings;
pub(crate) mod subscriber;
mod subscribers;
mod subscription_errors;

#[cfg(test)]
mod tests;

pub(crate) use protocol::Fila;
