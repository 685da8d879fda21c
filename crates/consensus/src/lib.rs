//! One member of a Raft group, as a deterministic state machine around the `raft` crate.
//!
//! The crate knows entries only by index, term and size. The caller stores their bytes in its own
//! log, and attaches them to the messages that it sends.
//!
//! ```text
//!  tick, step, propose ─► Group ─► take_writes ─► the caller's log ─► on_synced ─┐
//!                           │  ▲──────────────────────────────────────────────────┘
//!                           └─► take_message
//! ```

mod config;
mod group;
mod guards;
mod index;
mod message;
mod state;
#[cfg(test)]
mod tests;

pub use config::TICK_MS;
pub use group::{Group, Step};
pub use message::{Body, EntryHead, Message, Position, ReadId};
pub use state::{Members, Recovered, Vote, Writes};
