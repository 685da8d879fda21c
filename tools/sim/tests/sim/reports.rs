//! Runs the first seeds and the canaries of the report test.

use tanda_sim::reports::run;
use tanda_sim::{Canary, Options};

use crate::search::find_seed;

#[test]
fn reports_keep_exact_states_and_values() {
    for seed in 0..6 {
        run(seed, &Options::default()).unwrap_or_else(|it| panic!("{it}"));
    }
}

#[test]
fn the_canaries_are_found() {
    for (canary, hint, invariant) in [
        (Canary::LostResults, 0, "the state and value of its job"),
        (Canary::UnfinishedCompactions, 0, "a compaction erases"),
        (
            Canary::UnnamedDeliveries,
            0,
            "the state and value of its job",
        ),
    ] {
        let options = Options {
            canary,
            ..Options::default()
        };
        find_seed(
            &format!("{canary:?} in the report test"),
            hint,
            30,
            |seed| run(seed, &options).is_err_and(|it| it.invariant.contains(invariant)),
        );
    }
}
