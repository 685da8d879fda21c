//! Checks declared queues against a naive model, with random client operations and restarts.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod history;
mod model;
mod random;
