//! Runs the first seeds and the canaries of the batch test.

use tanda_sim::job_batches::run;
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn batches_keep_exact_counts_and_store_each_final_job_once() {
    for seed in 0..3 {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::EarlyFinalJobs, 3, "only a finished batch"),
        (Canary::ForgottenCancellations, 3, "keeps no job"),
        (Canary::ForgottenCloses, 0, "finishes with its last job"),
        (Canary::LenientCloses, 0, "finishes with its last job"),
        (Canary::LostFinalJobs, 1, "is stored once"),
        (Canary::RepeatedFinalJobs, 1, "is stored once"),
    ] {
        let options = Options {
            canary,
            ..Options::default()
        };
        find_seed(&format!("{canary:?} in the batch test"), hint, 30, |seed| {
            run(seed, &options).is_err_and(|it| it.invariant.contains(invariant))
        });
    }
}
