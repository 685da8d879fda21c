//! The engine's integration tests. They are one binary, so that they link once and run together.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod browse;
mod dead_letters;
mod declared;
mod encoding;
mod harness;
mod keyspace;
mod latency;
mod model;
mod moves;
mod paging_changes_nothing;
mod pressure;
mod random;
mod random_scripts;
mod scenarios;
mod snapshot_is_exact;
mod throttled;
mod topology;
