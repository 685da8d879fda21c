//! Code that the tests of several crates and the benchmarks share.
//!
//! [`BrokerProcess`] runs the `tanda` binary, and [`TestServer`] runs a broker in the test's own
//! process. Each protocol has a scripted peer, which sends exactly what the test tells it to.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    clippy::missing_errors_doc,
    reason = "a helper fails its test at the first unexpected result"
)]
#![expect(
    missing_docs,
    reason = "opcodes and frame fields have their protocol's names"
)]

pub mod amaquet;
pub mod amqp;
pub mod certificates;
pub mod cloud;
pub mod fila;
pub mod firemq;
pub mod http;
pub mod jobs;
mod process;
mod server;
mod socket;
mod temp_dir;
mod wait;

pub use process::{BrokerProcess, on_free_ports};
pub use server::{TestServer, config, start_error};
pub use socket::{dial, read_until};
pub use temp_dir::{TempDir, temp_path};
pub use wait::{PATIENCE, wait_for, wait_until, with_growing_timeout};

/// The plaintext listeners, in the order in which a broker announces them.
pub const LISTENERS: [&str; 5] = ["fila", "amqp", "firemq", "amaquet", "http"];

/// The highest `script.time_limit`. On a loaded machine, a finite script can exceed the default,
/// because page faults count as CPU time.
pub const SCRIPT_TIME_LIMIT: &str = "1s";

const FREE_PORT: &str = "127.0.0.1:0";
