//! Hands *letters*, which are dead letters and redriven messages, to other queues (ADR 26).
//!
//! ```text
//! Outgoing ─ Letter ─► router ─ Arrival ─► receiver ─ Outcome ─► source
//! ```
//!
//! A letter stays in its queue, outside the schedule, until no target is left to wait for. On a
//! single node, [`sender`] takes these steps in one atomic record. With groups, each arrow is a
//! call (in `leader/groups/dead_letters`). A move to an automatic dead-letter queue keeps the
//! stored message instead ([`paired`]).

pub(crate) mod departures;
pub(crate) mod final_jobs;
pub(crate) mod paired;
pub(crate) mod receiver;
mod refused;
pub(crate) mod router;
pub(crate) mod sender;
pub(crate) mod source;
