//! The integration tests of the `tanda` binary, in one binary so that they link once.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod cli;
mod clients;
mod cluster;
mod fire_client;
mod kill9;
mod large_bodies;
mod management;
mod serve;
mod web_ui;
