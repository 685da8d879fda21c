//! Invariant violations and failed runs.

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
