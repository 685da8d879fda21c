//! Throttles: named delivery rate limits, declared by subscribers and counted in buckets
//! (`docs/development/internals/throttles.md`).
//!
//! This module has the declarations, buckets and histories. Waiting messages are tracked per queue
//! (`leader::queue::throttled`).
//!
//! ```text
//!  pick ── admit ──► charge ──► permit ── delivery is sent ──► history
//!            │                     └───── delivery is unsent ─► refund
//!            └─► ticket; block the message, lane or queue ◄── wake ◄── capacity
//! ```

pub(crate) mod availability;
pub(crate) mod backup;
pub(crate) mod buckets;
pub(crate) mod budget;
pub(crate) mod capacity;
pub(crate) mod declarations;
pub(crate) mod entry;
pub(crate) mod groups;
pub(crate) mod history;
mod invariants;
pub(crate) mod log;
pub(crate) mod overrides;
pub(crate) mod permits;
pub(crate) mod registry;
pub(crate) mod replay;
mod reviews;
pub(crate) mod rules;
pub(crate) mod tickets;
pub(crate) mod values;
