//! Carries *letters*, which are dead letters and redriven messages, to the queues of other groups.
//! The steps that a single node also takes are in [`crate::leader::dead_letter`].
//!
//! ```text
//! source's group           meta group               target's group
//! departures, orphans ───► letter_batch_router, relay ───► arrivals, receipts
//! ```

pub(crate) mod arrivals;
pub(crate) mod departures;
pub(crate) mod letter_batch_router;
pub(crate) mod orphans;
pub(crate) mod receipts;
pub(crate) mod relay;
