//! Per-connection protocol state machines.
//!
//! This crate decides which frames a peer may send, converts them to engine requests, and encodes
//! the engine's events. All protocols share one [`Lifecycle`], and each has its own folder. The
//! crate knows nothing of sockets, clocks, threads or the engine's internals.
//!
//! ```text
//!  socket bytes ──► on_bytes ─► next_request ──► engine
//!  socket bytes ◄── output   ◄─ on_event     ◄── engine
//! ```

pub mod access_token;
mod actor;
pub mod amaquet;
pub mod amqp;
mod amqp_family;
mod answers;
pub mod audit;
mod batch;
mod consumer_args;
mod convert;
pub mod fila;
pub mod firemq;
mod header_keys;
mod heartbeat;
mod lease_guard;
mod lifecycle;
pub mod login;
mod outflow;
mod own_settlements;
mod pending;
mod permits;
pub mod quota;
mod reasons;
mod republish;
mod requests;
pub mod secret;
mod session;
mod shortage;
pub mod status;
#[cfg(test)]
mod test_cluster;
#[cfg(test)]
mod test_fuzz;
#[cfg(test)]
mod test_keys;
#[cfg(test)]
mod test_peer;
#[cfg(test)]
mod test_random;
#[cfg(test)]
mod test_replies;
mod unacked;

pub use actor::Actor;
pub use convert::AddedHeaders;
pub use lease_guard::LeaseGuard;
pub use lifecycle::Lifecycle;
pub use permits::Permits;
pub use session::{Buffers, Session, Work};

/// The earlier of two deadlines, where `None` is never. It runs after every read, where the minimum
/// of a flattened array costs 2.5% of a connection's time.
pub fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}
