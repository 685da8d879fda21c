//! The longest single step of the engine on queues of a million messages. Every other queue of the
//! shard waits during a step.
//!
//! ```sh
//! cargo test --release -p tanda-bench --test stalls -- --ignored --nocapture --test-threads=1
//! ```
//!
//! Prints a table row per case: the longest step and the total in milliseconds of CPU time, and the
//! number of steps. Only results are asserted, not durations.

#![expect(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a measurement stops at what it does not expect, and prints what it measured"
)]

mod administration;
mod backlogs;
mod growth;
mod lab;
mod scripts;
mod throttled;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
