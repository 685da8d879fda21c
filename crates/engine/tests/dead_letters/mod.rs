//! Black-box tests of queues with a dead-letter exchange.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod at_least_once;
mod copies;
mod delays;
mod groups;
mod hops;
mod letters;
mod limits;
mod network;
mod order;
mod random;
mod restored;
mod sizes;
mod turns;
pub(crate) mod world;
