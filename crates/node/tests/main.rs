//! The integration tests of the node. They are one binary, so that they link once and run together.
#![expect(
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod node;
mod old_data;
mod support;
