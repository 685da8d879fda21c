//! Runs the first seeds, the written scenarios and the canaries of the cost test.

use tanda_sim::costs::{run, written};
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn the_first_seeds_hold_every_invariant() {
    // A single node takes a fraction of the time of the other layouts.
    for seed in (0..5).chain((5..30).step_by(5)) {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

macro_rules! scenarios {
    ($($name:ident,)*) => {
        $(#[test]
        fn $name() {
            written::$name().unwrap_or_else(|it| panic!("{it}"));
        })*
    };
}

scenarios! {
    a_job_above_the_limit_takes_no_window_of_a_tenant_in_another_group,
    a_costly_job_gets_its_tenants_bucket_while_its_queue_waits_for_a_common_one,
    queues_in_different_groups_share_a_tenants_bucket,
    a_job_with_two_buckets_is_served_while_a_different_rival_fills_each,
    a_tenant_with_two_accounts_leaves_deliveries_for_the_others,
    a_tenant_is_served_in_a_queue_with_busy_workers,
    a_second_throttle_of_one_queue_stops_no_other_queue,
    a_job_whose_first_reservation_has_lapsed_keeps_its_second,
    a_queues_limit_applies_to_the_others_while_it_moves,
    a_queues_limit_applies_to_the_others_under_a_new_meta_leader,
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::BlockingPauses, 3, "no job starves"),
        (Canary::CheapJobsFirst, 1, "no job starves"),
        (Canary::ForgottenBucketLimits, 16, "no window exceeds"),
        (Canary::ForgottenBucketLimits, 8, "limit is used"),
        (Canary::HalvedLimits, 0, "limit is used"),
        (Canary::IgnoredCosts, 0, "no window exceeds"),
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
