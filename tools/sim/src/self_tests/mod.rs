//! Scenarios for the simulator's own models and checks. They need its private types, so their
//! bodies are here, and `tests/sim/self_tests.rs` runs each as a test.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test may panic"
)]

pub mod amqp;
pub mod checks;
pub mod linearizable;
