//! The invariants of the workers that name their deliveries and resume their subscriptions.
//!
//! Source: `docs/development/adr/0048-lease-owners.md`.

pub(crate) mod named_deliveries;
pub(crate) mod sends;
pub(crate) mod unreceived;
