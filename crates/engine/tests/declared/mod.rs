//! Declared queues against a naive model: random histories of all that clients can do with them,
//! with restarts, give what the model gives.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a test stops at what it does not expect"
)]

mod history;
mod model;
mod random;
