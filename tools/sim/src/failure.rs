//! Invariant violations and failed runs.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::Options;
use crate::trace::Trace;
use crate::world::text_of;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) invariant: &'static str,
    pub(crate) detail: String,
}

/// The outcome of a check.
pub(crate) type Check = Result<(), Violation>;

/// Returns a violation with the given description unless `holds`.
pub(crate) fn ensure(
    holds: bool,
    invariant: &'static str,
    detail: impl FnOnce() -> String,
) -> Check {
    if holds {
        return Ok(());
    }
    Err(Violation {
        invariant,
        detail: detail(),
    })
}

/// Runs a test that counts its steps, and reports a violation or a panic as a failure.
pub(crate) fn run_steps<T>(
    seed: u64,
    options: &Options,
    test: impl FnOnce(&mut u64, &mut Trace) -> Result<T, Violation>,
) -> Result<T, Box<Failure>> {
    let mut trace = Trace::new(options.keeps_log);
    let mut step = 0;
    let outcome = catch_unwind(AssertUnwindSafe(|| test(&mut step, &mut trace)));
    let outcome = outcome.unwrap_or_else(|panic| {
        Err(Violation {
            invariant: "panic",
            detail: text_of(panic.as_ref()),
        })
    });
    outcome.map_err(|it| {
        Box::new(Failure {
            seed,
            step,
            invariant: it.invariant,
            detail: it.detail,
            log: trace.into_lines(),
        })
    })
}

/// A run that found a bug. Its message begins with the seed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("seed {seed}, step {step}: {invariant}: {detail}")]
pub struct Failure {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// Steps completed before the failure.
    pub step: u64,
    /// The invariant, or `panic`.
    pub invariant: &'static str,
    /// A description of the violation.
    pub detail: String,
    /// All events, if the run recorded them.
    pub log: Vec<String>,
}
