//! Shares a throttle between Raft groups. The meta group has the history, and grants single-use
//! tokens to the data groups. A group that alone declares a throttle owns it, and needs none.

pub(super) mod frozen;
mod grant_turn;
pub(crate) mod grantor;
pub(crate) mod handover;
pub(super) mod history_transfer;
pub(super) mod lead;
pub(super) mod lines;
pub(super) mod remote;
mod request_parts;
pub(super) mod term;
pub(crate) mod tokens;
pub(crate) mod unsent_tokens;
