//! Runs the first seeds and the canaries of the share test.

use tanda_sim::shares::{ShareCounts, run};
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn every_tenant_gets_its_share_in_the_first_seeds() {
    let mut counts = ShareCounts::default();
    let is_covered = (0..100).any(|seed| {
        counts.add(&run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}")));
        seed >= 15 && counts.shortfalls().is_empty()
    });
    assert!(is_covered, "{:#?}", counts.shortfalls());
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::EqualWeights, 0, "gets its share"),
        (Canary::EqualWeights, 0, "goes first"),
        (Canary::IgnoredJobTimes, 0, "gets its share"),
        (Canary::LoweredCredit, 0, "free credit is used"),
        (Canary::SkippedTrials, 0, "block no good ones"),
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
