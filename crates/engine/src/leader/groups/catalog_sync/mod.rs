//! Keeps virtual hosts, policies, quotas and the queues' settings equal in all groups.
//!
//! The meta group sends its catalog ([`sharing`]) and waits until it is applied
//! ([`confirmations`]). A data group applies it ([`orders`]) and sends its settings ([`reports`]).

pub(crate) mod confirmations;
mod copies;
pub(crate) mod orders;
pub(crate) mod reports;
pub(crate) mod sharing;
