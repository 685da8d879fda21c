//! The key-value store: single commands, blocking commands, restarts, and random histories checked
//! against a naive model.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod blobs;
mod claims;
mod collections;
mod limits;
mod model;
mod random;
mod restarts;
mod scans;
mod snapshots;
mod values;
mod waits;
mod world;
