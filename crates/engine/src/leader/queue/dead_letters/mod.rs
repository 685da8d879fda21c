//! Queue state of messages being dead-lettered to an exchange.

pub(crate) mod backlog;
mod blocked;
pub(crate) mod failed_in;
pub(crate) mod final_job;
pub(crate) mod outgoing;
pub(crate) mod rules;
mod sweep;
pub(crate) mod waiter;
pub(crate) mod waiting;
