//! Throttles: named delivery rate limits, declared by subscribers and counted in buckets ([ADR
//! 6](../../../../docs/development/adr/0006-throttles.md)).
//!
//! This module has the declarations, buckets and histories. Waiting messages are tracked per queue
//! (`leader::queue::throttled`).
//!
//! ```text
//!  pick ── admit ──► charge ──► permit ── delivery is sent ──► history
//!            │                     └───── delivery is unsent ─► refund
//!            └─► ticket; block the message, lane or queue ◄── wake ◄── capacity
//! ```

pub(crate) mod allotments;
pub(crate) mod availability;
pub(crate) mod backup;
pub(crate) mod buckets;
pub(crate) mod capacity;
pub(crate) mod declarations;
pub(crate) mod entry;
pub(crate) mod history;
mod invariants;
pub(crate) mod lead;
pub(crate) mod lines;
pub(crate) mod log;
pub(crate) mod overrides;
pub(crate) mod permits;
pub(crate) mod recent_tenants;
pub(crate) mod registry;
pub(crate) mod replay;
mod request_parts;
mod reviews;
pub(crate) mod rules;
pub(crate) mod term;
pub(crate) mod tickets;
pub(crate) mod tokens;
pub(crate) mod transfer;
pub(crate) mod unsent;
pub(crate) mod values;
