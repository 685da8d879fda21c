//! Black-box tests of hooks: inputs, results, isolation and limits.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "helpers of tests are not inside test functions"
)]

mod escapes;
mod returns;
mod states;
mod stopped;
mod support;
