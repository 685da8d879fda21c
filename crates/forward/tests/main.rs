//! Forwarders, gateways and real engines on a simulated network.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod attach;
mod cluster;
mod leader;
mod malformed;
mod moves;
mod random;
mod requests;
mod retry;
mod sessions;
mod worker;
