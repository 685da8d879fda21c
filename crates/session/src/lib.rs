//! One connection as a state machine.
//!
//! Owns: what a peer may say when, which request each of its frames becomes, and how the engine's
//! events look in its protocol. One folder per protocol; the folders know nothing of each other.
//! Refuses to know: sockets, clocks, threads, and how the engine does what it is asked.
//!
//! ```text
//!  socket bytes ──► on_bytes ─► next_request ──► engine
//!  socket bytes ◄── output   ◄─ on_event     ◄── engine
//! ```

pub mod amaquet;
pub mod amqp;
mod answers;
pub mod audit;
mod batch;
mod consumer_args;
mod convert;
mod envelope;
pub mod fila;
pub mod firemq;
mod heartbeat;
mod lifecycle;
pub mod login;
mod outflow;
mod own_settlements;
mod pending;
mod permits;
mod republish;
mod requests;
pub mod secret;
mod session;
mod shortage;
#[cfg(test)]
mod test_keys;
#[cfg(test)]
mod test_random;
mod unacked;

pub use lifecycle::Lifecycle;
pub use session::Session;

/// The earlier of two deadlines, where `None` is never. It is asked after every read, and the
/// minimum of a flattened array took a fortieth of a connection's time.
pub fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}
