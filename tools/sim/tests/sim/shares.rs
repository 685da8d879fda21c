//! Runs the first seeds and the canaries of the share test.

use tanda_sim::shares::{ShareCounts, run};
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

/// Short runs that reach the minimums together.
const HINTS: [u64; 11] = [25, 5, 12, 13, 20, 24, 26, 28, 43, 47, 35];

#[test]
fn every_tenant_gets_its_share_in_the_first_seeds() {
    let mut counts = ShareCounts::default();
    let is_covered = (0..3).chain(HINTS).chain(3..100).any(|seed| {
        counts.add(&run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}")));
        counts.shortfalls().is_empty()
    });
    assert!(is_covered, "{:#?}", counts.shortfalls());
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::EqualWeights, 37, "gets its share"),
        (Canary::IgnoredCosts, 16, "gets its share"),
        (Canary::IgnoredJobTimes, 5, "goes first"),
        (Canary::IgnoredJobTimes, 16, "gets its share"),
        (Canary::LoweredCredit, 34, "free credit is used"),
        (Canary::ResetWeights, 37, "gets its share"),
        (Canary::SkippedTrials, 5, "block no good ones"),
    ] {
        let options = Options {
            canary,
            ..Options::default()
        };
        find_seed(
            &format!("{canary:?} for {invariant:?}"),
            hint,
            100,
            |seed| run(seed, &options).is_err_and(|it| it.invariant.contains(invariant)),
        );
    }
}
