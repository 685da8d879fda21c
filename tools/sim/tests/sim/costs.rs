//! Runs the first seeds and the canaries of the cost test.

use tanda_sim::costs::run;
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn the_first_seeds_hold_every_invariant() {
    // A single node takes a fraction of the time of the other layouts.
    for seed in (0..5).chain((5..30).step_by(5)) {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn a_tenant_behind_its_groups_claimant_keeps_its_window() {
    for seed in [2_700_322, 3_200_538] {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn a_job_with_two_buckets_is_not_starved_by_another_queue_or_group() {
    let seeds = [
        910_140, 920_089, 930_002, 3_100_021, 3_100_505, 3_200_071, 3_200_158, 5_000_537,
    ];
    for seed in seeds {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::BlockingPauses, 1, "no job starves"),
        (Canary::CheapJobsFirst, 1, "no job starves"),
        (Canary::ForgottenBucketLimits, 16, "no window exceeds"),
        (Canary::ForgottenBucketLimits, 10, "limit is used"),
        (Canary::HalvedLimits, 1, "limit is used"),
        (Canary::IgnoredCosts, 1, "no window exceeds"),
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
