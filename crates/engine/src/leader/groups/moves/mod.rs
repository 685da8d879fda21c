//! Moves a queue to another group.
//!
//! The meta group's [`coordinator`] passes chunks from the source to the target. Their sides are
//! in [`copy`].

pub(crate) mod balance;
pub(crate) mod coordinator;
pub(crate) mod copy;
pub(crate) mod discard;
pub(crate) mod frozen;
pub(crate) mod import;
mod running_move;
pub(crate) mod table;
