//! Throttles: named limits on deliveries, declared by subscribers, counted in buckets
//! ([ADR 6](../../../../docs/adr/0006-throttles.md)).
//!
//! Owns what a declaration must look like, who declares what, the buckets with their histories,
//! and when room comes back. What waits for a bucket is the queue's
//! ([`crate::queue::throttled`]); who goes next is the scheduler's.
//!
//! ```text
//!  pick ── admit ──► charge ──► permit ── the delivery leaves ──► history, in its windows
//!            │                     └───── it comes back ────────► as if it never was
//!            └─► park, block a lane, close the queue ◄── wake ◄── room
//! ```

pub(crate) mod buckets;
pub(crate) mod history;
pub(crate) mod log;
pub(crate) mod permits;
pub(crate) mod registry;
pub(crate) mod replay;
pub(crate) mod rules;
pub(crate) mod values;
